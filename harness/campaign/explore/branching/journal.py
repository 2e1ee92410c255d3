"""The journal from which an interrupted branching or enumerating search resumes. Each finished job appends a line of JSON."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import TypeVar

import msgspec

from ....api.errors import UserError
from .jobs import Branch

Record = TypeVar("Record", bound=msgspec.Struct)

LINE_START = b'{"search":'


class JobRecord(msgspec.Struct, frozen=True):
    """A finished job. It holds no settings, which may be secret: `variant` is enough to derive them."""

    search: str
    """The hash of the search's options. Lines of other searches are ignored."""
    number: int
    variant: int
    branches: tuple[Branch, ...]
    cpu_seconds: float
    probabilities: dict[str, float] = {}
    """The workload's probabilities and shares that the search has changed in the variant."""


class SearchJournal:
    """Reads and appends the records of one search. Without a path, it stores nothing."""

    def __init__(self, path: Path | None, search: str) -> None:
        self._path, self.search = path, search

    def read_records(self) -> Iterator[JobRecord]:
        return self.read_records_of(JobRecord)

    def read_records_of(self, type: type[Record]) -> Iterator[Record]:
        """Yield this search's records, skipping incomplete lines. Raises `UserError` for any other file."""
        if self._path is None:
            return
        try:
            self._path.parent.mkdir(parents=True, exist_ok=True)
            with self._path.open("a+b") as file:
                file.seek(0)
                if not LINE_START.startswith(file.read(len(LINE_START))):
                    raise UserError(
                        f"--journal {self._path} is not a journal of a branching search or an enumerating one: name a new file"
                    )
                file.seek(0)
                line = b"\n"
                for line in file:
                    record = _decode_record(line, type)
                    if record is not None and getattr(record, "search", None) == self.search:
                        yield record
                if not line.endswith(b"\n"):
                    file.write(b"\n")
        except OSError as error:
            raise UserError(f"cannot use --journal {self._path}: {error.strerror}") from None

    def append(self, record: msgspec.Struct) -> None:
        if self._path is None:
            return
        try:
            with self._path.open("ab") as file:
                file.write(msgspec.json.encode(record) + b"\n")
        except OSError as error:
            raise UserError(f"cannot write {self._path}: {error.strerror}") from None


def _decode_record(line: bytes, type: type[Record]) -> Record | None:
    try:
        return msgspec.json.decode(line, type=type)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return None
