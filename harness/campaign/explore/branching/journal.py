"""The journal from which an interrupted branching search resumes. Each finished job appends a line of JSON."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import msgspec

from ....api.errors import UserError
from .jobs import Branch

LINE_START = b'{"search":'


class JobRecord(msgspec.Struct, frozen=True):
    """A finished job. It holds no settings, which may be secret: `variant` is enough to derive them."""

    search: str
    """The hash of the search's options. Lines of other searches are ignored."""
    number: int
    variant: int
    branches: tuple[Branch, ...]
    cpu_seconds: float


class SearchJournal:
    """Reads and appends the records of one search. Without a path, it stores nothing."""

    def __init__(self, path: Path | None, search: str) -> None:
        self._path, self.search = path, search

    def read_records(self) -> Iterator[JobRecord]:
        """Yield this search's records, skipping incomplete lines. Raises `UserError` for any other file."""
        if self._path is None:
            return
        try:
            self._path.parent.mkdir(parents=True, exist_ok=True)
            with self._path.open("a+b") as file:
                file.seek(0)
                if not LINE_START.startswith(file.read(len(LINE_START))):
                    raise UserError(
                        f"--journal {self._path} is not a journal of a branching search: name a new file"
                    )
                file.seek(0)
                line = b"\n"
                for line in file:
                    record = _decode_record(line)
                    if record is not None and record.search == self.search:
                        yield record
                if not line.endswith(b"\n"):
                    file.write(b"\n")
        except OSError as error:
            raise UserError(f"cannot use --journal {self._path}: {error.strerror}") from None

    def append(self, record: JobRecord) -> None:
        if self._path is None:
            return
        try:
            with self._path.open("ab") as file:
                file.write(msgspec.json.encode(record) + b"\n")
        except OSError as error:
            raise UserError(f"cannot write {self._path}: {error.strerror}") from None


def _decode_record(line: bytes) -> JobRecord | None:
    try:
        return msgspec.json.decode(line, type=JobRecord)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return None
