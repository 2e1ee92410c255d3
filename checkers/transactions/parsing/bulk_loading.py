"""The fast loader for transaction histories in the standard format. It parses chunks of the file on all cores
and joins them into columns.

Files with unusual content or errors are left to the general loader, which produces the same columns and
reports errors properly.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, BinaryIO, Final, Literal

import msgspec

from ....harness.api.errors import UserError
from ....harness.api.history.history import is_truncated_line, parse_line
from ....harness.api.history.limits import MAX_LINE_BYTES
from ....harness.api.history.ops import NEMESIS, Op, OpType, Process
from ....harness.api.history.strict_lines import (
    NeedsGeneralReader,
    make_strict_json_line_decoder,
    reject_ok_with_error,
)
from ..micro_operations import Model, Transactions
from .native_parser import (
    ChunkParser,
    FileRange,
    TransactionJoiner,
    UnsupportedInputError,
    load_parser_libraries,
    parse_chunks_in_parallel,
)

CHUNK_BYTES: Final = 1 << 22
"""The approximate size of the chunks that are parsed in parallel."""
FALLBACK_ERRORS: Final = (
    UnsupportedInputError,
    UserError,
    msgspec.MsgspecError,
    UnicodeDecodeError,
    RecursionError,
)
"""Exceptions that make the fast loader give up, so that the general loader can handle the file or report
the error.
"""


@dataclass
class LoadedHistory:
    """The transactions of a history file, with its fault events, warnings and end time."""

    transactions: Transactions
    faults: list[Op] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    end_ns: int = 0


class EventLine(msgspec.Struct):
    """The fields of an event that the fast loader needs. The value is left undecoded."""

    index: int
    time: int
    process: Process
    type: OpType
    f: str
    value: msgspec.Raw = msgspec.Raw(b"null")


class _ImportedLine(EventLine):
    """An event of another tool, whose serializer may write a zero value for the key."""

    key: Literal["", 0] | None = None


def make_event_decoder(skippable: Collection[str] | None) -> Callable[[bytes], EventLine]:
    """Return a function that decodes one JSON line into an event. It raises `msgspec.ValidationError` for
    a nonstandard field that is not listed in `skippable`.
    """
    decode = make_strict_json_line_decoder(
        EventLine if skippable is None else _ImportedLine, skippable
    ).decode

    def decode_strict_line(line: bytes) -> EventLine:
        event: Any = decode(line)
        if event.error is not None:
            reject_ok_with_error([event])
        if event.process in ("", f":{NEMESIS}"):
            raise msgspec.ValidationError(f"'process' is {event.process!r}")
        return event  # type: ignore[no-any-return]

    return decode if skippable is None else decode_strict_line


def read_history_file_with_c_parser(
    path: Path, model: Model, skippable: Collection[str] | None = None, *, explain: bool = False
) -> LoadedHistory | None:
    """Load the file with the C parser. Return None if its format is unusual or the C code is unavailable.
    With `explain`, an unusual format raises `NeedsGeneralReader` instead. Raises `OSError`.
    """
    kernels = load_parser_libraries()
    if kernels is None or model == "kafka":
        return None
    parser, joiner = kernels
    lists = model == "list-append"
    unusual = partial(_parse_nonstandard_line, make_event_decoder(skippable))
    with path.open("rb") as file, TransactionJoiner(joiner, lists) as joining:
        try:
            return _parse_and_join_chunks(
                path, file, lambda: ChunkParser(parser, lists, skippable), joining, unusual
            )
        except FALLBACK_ERRORS as error:
            if explain:
                raise NeedsGeneralReader(str(error) or "a transaction has an unusual form") from None
            return None


def _parse_and_join_chunks(
    path: Path,
    file: BinaryIO,
    new: Callable[[], ChunkParser],
    joining: TransactionJoiner,
    unusual: Callable[[bytes], Op | bytes | None],
) -> LoadedHistory:
    lines = _FileChunks(path, file)
    for piece in parse_chunks_in_parallel(new, lines, unusual, small=lines.size <= CHUNK_BYTES):
        joining.append_events_of_parsed_chunk(piece, lines.size)
    warnings: list[str] = []
    if is_truncated_line(lines.rest):
        warnings.append(f"line {joining.state.line + 1} is torn ({len(lines.rest)} bytes) and was left out")
    elif lines.rest:
        joining.append_events_of_parsed_chunk(new().parse_chunk(lines.rest + b"\n", unusual), lines.size)
    transactions = joining.build_transactions(lambda position: f"{path}: line {position + 1}")
    faults = [fault for _, fault in joining.faults]
    return LoadedHistory(
        transactions, faults, warnings, max([joining.state.time, *(fault.time for fault in faults)])
    )


class _FileChunks:
    """An iterator over the chunks of a file, each of which ends at a line boundary."""

    def __init__(self, path: Path, file: BinaryIO) -> None:
        self._path, self._file = path, file
        self.size = os.fstat(file.fileno()).st_size
        self.rest = b""
        """The bytes after the file's last newline."""

    def __iter__(self) -> Iterator[bytes | FileRange]:
        begun = 0
        while (end := self._find_end_of_line(begun + CHUNK_BYTES)) < self.size:
            yield FileRange(self._path, begun, end - begun)
            begun = end
        self._file.seek(begun)
        text = self._file.read(end - begun)
        lines = text.rfind(b"\n") + 1
        self.rest = text[lines:]
        if lines:
            yield text[:lines]

    def _find_end_of_line(self, place: int) -> int:
        """Return the offset of the first line boundary at or after byte offset `place`."""
        self._file.seek(place - 1)
        rest = self._file.readline(MAX_LINE_BYTES)
        if len(rest) == MAX_LINE_BYTES:
            raise UnsupportedInputError
        return place - 1 + len(rest)


def _parse_nonstandard_line(decode: Callable[[bytes], EventLine], line: bytes) -> Op | bytes | None:
    """Decode in Python a line of the history file that the C parser rejected.

    Return an `Op` for a fault event, None for a blank line, or the line re-encoded in the standard layout.
    """
    if line.isspace():
        return None
    event = decode(line)
    if event.process == NEMESIS:
        return parse_line(line, 0)
    if event.f != "txn":
        raise UnsupportedInputError(f"the operation with index {event.index} is {event.f!r:.60}, not 'txn'")
    return msgspec.json.encode({name: getattr(event, name) for name in EventLine.__struct_fields__}) + b"\n"
