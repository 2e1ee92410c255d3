"""Reads a history file straight into columns, without an object for each event."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from functools import cached_property
from pathlib import Path
from typing import Any, BinaryIO, Final

import msgspec

from ..errors import UserError
from .columns import ColumnBuilder, Columns, count_outcomes_by_name
from .file_history import FileHistory
from .history import History, is_truncated_line, read_history
from .integers import Ints
from .limits import MAX_LINE_BYTES, check_line_length
from .ops import Op, OpType, Process
from .strict_lines import make_strict_json_line_decoder, reject_ok_with_error

_CHUNK: Final = 1 << 24


class ColumnarHistory(FileHistory):
    """A history that was loaded from a file into parallel NumPy arrays (columns) instead of one object per
    event.
    """

    def __init__(
        self,
        path: Path,
        columns: Columns,
        faults: list[Op],
        end_ns: int,
        warnings: Sequence[str],
        lines: tuple[Ints, Ints] | None = None,
    ) -> None:
        super().__init__(path, faults, end_ns, warnings, lines=lines)
        self._columns = columns

    def get_contacted_nodes(self, events: Collection[int]) -> dict[int, str]:
        if self._lines is None:
            return super().get_contacted_nodes(events)
        return self._get_nodes_of_completions(
            events, self._columns.invoke_index, self._columns.complete_index
        )

    @cached_property
    def columns(self) -> Columns:
        return self._columns

    @property
    def has_values(self) -> bool:
        return any(value not in (None, "") for value in self._columns.values)

    @cached_property
    def outcome_counts(self) -> Counter[tuple[str, str]]:
        return count_outcomes_by_name(self._columns.f, self._columns.outcome, self._columns.fs)


class _Line(msgspec.Struct, gc=False, frozen=True):
    index: int
    time: int
    process: Process
    type: OpType
    f: str
    key: Any = None
    value: Any = None


def read_history_file_as_columns(path: Path, skippable: Collection[str] | None = None) -> History:
    """Read a `history.jsonl` file in chunks, so that memory use depends on the number of operations and not
    on the file size.

    A truncated last line produces a warning. Any other problem raises `UserError` with the file and line. If
    the file has a field that `skippable` rules out, all events are returned with their fields.
    """
    events = ColumnBuilder()
    decoder = make_strict_json_line_decoder(_Line, skippable)
    count, warnings = 0, []

    try:
        with path.open("rb") as file:
            for lines, complete in _read_line_chunks(file):
                # Only the first line can be longer than a chunk.
                check_line_length(path, count + 1, lines.find(b"\n") if complete else len(lines))
                if complete or not is_truncated_line(lines):
                    decoded = decoder.decode_lines(lines)
                    reject_ok_with_error(() if skippable is None else decoded)
                    events.add(decoded)
                    del decoded
                    count += lines.count(b"\n")
                else:
                    warnings.append(f"line {count + 1} is torn ({len(lines)} bytes) and was left out")
        columns = events.build_columns()
        is_valid = events.is_order_valid(same_keys=skippable is not None)
    except OSError as error:
        raise UserError(f"{path}: {error.strerror}") from None
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError):
        is_valid = False

    if not is_valid:
        # Fall back to the line-by-line reader, which reports the exact line and problem.
        return read_history(path)
    return ColumnarHistory(path, columns, events.faults, events.end_ns, warnings)


def _read_line_chunks(file: BinaryIO) -> Iterator[tuple[bytes, bool]]:
    """Read the file in chunks of complete lines, yielding `(chunk, True)` for each. Finally yield
    `(remainder, False)` for the bytes after the last newline.
    """
    rest = b""
    while piece := file.read(_CHUNK):
        cut = piece.rfind(b"\n") + 1
        if cut:
            yield rest + piece[:cut], True
            rest = piece[cut:]
        else:
            rest += piece
            if len(rest) > MAX_LINE_BYTES:
                break
    yield rest, False
