"""The ctypes bindings of the C history parser, which turns a chunk of text into events, and of the C
joiner, which assembles events into transactions.
"""

from __future__ import annotations

import ctypes
import os
from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from ctypes import CDLL
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import numpy as np

from ....harness.api.history.ops import Op
from ....harness.native import library
from ..micro_operations import Transactions

PARSER: Final = Path(__file__).with_name("parser.c")
JOINER: Final = Path(__file__).with_name("joining.c")
INDEX: Final = 1
"""The bit in the joiner's `fields` mask that is set if the events have an `index` field."""
MAX_PARSER_THREADS: Final = 4
"""The maximum number of parser threads. More would not help, because joining uses one thread and takes a
third as long as parsing.
"""
_TEXT: Final = 1 << 62
_LONG_NAME: Final = _TEXT | 1 << 61
_SHORTEST_EVENT: Final = len("{:process 0 :type :ok :f :txn}")
_SHORTEST_MICRO: Final = len("[:r 0 0]")
_INT8_COLUMNS: Final = frozenset({"type", "kind", "outcome", "names"})
"""The columns that hold 8-bit integers. All others hold 64-bit integers."""


class UnsupportedInputError(Exception):
    """Raised when the fast loader cannot handle the input and the general loader must be used."""


def load_parser_libraries() -> tuple[CDLL, CDLL] | None:
    """Return the two C libraries that parse history events and assemble them into transactions, or None if
    they cannot be built.
    """
    parser, joiner = library(PARSER), library(JOINER)
    if parser is None or joiner is None:
        return None
    parser.chaos_parse_events.restype = ctypes.c_int64
    parser.chaos_parse_events.argtypes = [ctypes.c_void_p, ctypes.c_int64, ctypes.c_void_p]
    return parser, joiner


def _declare_int64_fields(*names: str) -> list[tuple[str, Any]]:
    return [(name, ctypes.c_int64) for name in names]


def _declare_pointer_fields(*names: str) -> list[tuple[str, Any]]:
    return [(name, ctypes.c_void_p) for name in names]


class _Events(ctypes.Structure):
    """The ctypes mirror of the C struct that holds the parsed events of one chunk."""

    OF_EVENTS = ("index", "time", "process", "first", "count", "position")
    OF_MICROS = ("key", "value", "start", "length")
    _fields_ = (
        *_declare_int64_fields(
            *("events", "micros", "elements", "line", "everywhere", "somewhere", "lists", "edn", "foreign"),
            "seen",
        ),
        *_declare_pointer_fields(*OF_EVENTS, *OF_MICROS, "element", "type", "kind"),
        ("skippable", ctypes.c_char_p),
        ("names", ctypes.c_void_p),
        *_declare_int64_fields("names_size", "names_count"),
        *_declare_pointer_fields("end", "known", "known_names"),
    )


class _NameTable(ctypes.Structure):
    _fields_ = (
        *_declare_int64_fields("slots", "count"),
        ("slot", ctypes.c_void_p),
        ("name", ctypes.POINTER(ctypes.c_int64)),
    )

    def decode_names(self, long_names: list[bytes]) -> list[int | str]:
        return [_decode_name(code, long_names) for code in self.name[: self.count]]


class _JoinerState(ctypes.Structure):
    """The ctypes mirror of the C struct that assembles parsed events into transactions. It holds the
    progress so far and the output arrays.
    """

    OF_TXNS = (
        *(
            "process",
            "invoked",
            "completed",
            "invoke_index",
            "complete_index",
            "invoke_time",
            "complete_time",
        ),
        *("first", "count"),
    )
    OF_MICROS = ("txn", "key", "value", "start", "length")
    _fields_ = (
        *_declare_int64_fields("txns", "micros", "elements", "line", "waiting", "index", "time", "fields"),
        *_declare_pointer_fields(*OF_TXNS, *OF_MICROS, "element", "outcome", "kind"),
        *(
            ("keys", _NameTable),
            ("processes", _NameTable),
            ("asked", ctypes.c_void_p),
            ("room", ctypes.c_int64),
        ),
        *(("longest", ctypes.c_void_p), *_declare_int64_fields("keys_read", "shared")),
    )


@dataclass(frozen=True, slots=True)
class FileRange:
    """A byte range of a file, which is read by the thread that parses it."""

    path: Path
    begun: int
    size: int

    def read_into_buffer(self, text: bytearray) -> None:
        """Read the range into `text`, reusing its memory because allocation is slower than the read.
        Raises `OSError`.
        """
        text.extend(bytes(max(0, self.size - len(text))))
        del text[self.size :]
        with self.path.open("rb", buffering=0) as file:
            file.seek(self.begun)
            if file.readinto(text) != self.size:
                raise UnsupportedInputError


class ChunkParser:
    """A parser for one chunk of a file at a time. It holds the parsed events and reuses its buffers for
    the next chunk.
    """

    def __init__(
        self, parser: CDLL, lists: bool, skippable: Collection[str] | None = None, **form: bool
    ) -> None:
        """Create the parser. `form` accepts the flags `edn` (EDN syntax) and `foreign` (an imported
        history). For `skippable`, see `CheckContext.skippable_fields`.
        """
        names = (
            None
            if skippable is None
            else "".join(f"{name}\n" for name in skippable if name.isprintable()).encode()
        )
        self._parse = parser.chaos_parse_events
        self._given: dict[str, Any] = {"everywhere": -1, "lists": lists, "skippable": names, **form}
        self._room: dict[str, Any] = {}
        self._size = 0
        self._of_part = bytearray()
        self.text: bytes | bytearray = b""
        self.events = _Events()
        self.faults: list[tuple[int, Op]] = []
        """The fault events of this chunk, each with its position among the chunk's events."""

    def parse_chunk(
        self, given: bytes | FileRange, unusual: Callable[[bytes], Op | bytes | None]
    ) -> ChunkParser:
        """Parse one chunk and return this parser.

        `unusual` is called for each line that the C parser rejects. It returns a fault event, the line in the
        standard layout, or None for a blank line. Its exceptions propagate.
        """
        if isinstance(given, FileRange):
            given.read_into_buffer(self._of_part)
        self.text = text = self._of_part if isinstance(given, FileRange) else given
        self.faults = []
        self._grow_buffers_if_needed(len(text))
        addresses = {name: column.ctypes.data for name, column in self._room.items()}
        self.events = _Events(**self._given, **addresses)
        begun = 0
        while (begun := begun + self._run_c_parser(text, begun)) < len(text):
            end = text.find(b"\n", begun) + 1 or len(text)
            found = unusual(bytes(text[begun:end]))
            if isinstance(found, bytes):
                if not self._run_c_parser(found, 0):
                    event = found.decode(errors="replace").strip()
                    raise UnsupportedInputError(
                        f"this event has other values than integers, or other names than ASCII: {event:.200}"
                    )
            else:
                if found is not None:
                    self.faults.append((self.events.line, found))
                self.events.line += 1
            begun = end
        return self

    def renumber_long_names(self, numbers: dict[bytes, int]) -> None:
        """Replace this chunk's numbers of long names with those of the whole file, which `numbers` holds."""
        if names := self._room["names"][: self.events.names_size].tobytes().splitlines():
            codes = np.array([numbers.setdefault(name, len(numbers)) for name in names]) + _LONG_NAME
            for column in (
                self._room["process"][: self.events.events],
                self._room["key"][: self.events.micros],
            ):
                is_long = column >= _LONG_NAME
                column[is_long] = codes[column[is_long] - _LONG_NAME]

    def _grow_buffers_if_needed(self, size: int) -> None:
        if size <= self._size:
            return
        self._size = size
        rooms = {
            **dict.fromkeys((*_Events.OF_EVENTS, "type"), size // _SHORTEST_EVENT + 2),
            **dict.fromkeys((*_Events.OF_MICROS, "kind"), size // _SHORTEST_MICRO + 2),
            "element": size // 2 + 2,
            "names": size,
        }
        self._room = {name: _allocate_column_array(name, room) for name, room in rooms.items()}

    def _run_c_parser(self, text: bytes | bytearray, begun: int) -> int:
        """Parse `text` from offset `begun` up to the first nonstandard line, and return the number of
        bytes consumed.
        """
        if isinstance(text, bytes):
            address = ctypes.cast(ctypes.c_char_p(text), ctypes.c_void_p).value or 0
        else:
            address = ctypes.addressof(ctypes.c_char.from_buffer(text))
        return int(self._parse(address + begun, len(text) - begun, ctypes.byref(self.events)))


def parse_chunks_in_parallel(
    new: Callable[[], ChunkParser],
    texts: Iterable[bytes | FileRange],
    unusual: Callable[[bytes], Op | bytes | None],
    *,
    small: bool,
) -> Iterator[ChunkParser]:
    """Parse the chunks on a thread pool and yield their parsers in order. If `small` is True, parse in the
    calling thread.

    A yielded parser is reused as soon as the next one is requested.
    """
    if small:
        piece = new()
        for text in texts:
            yield piece.parse_chunk(text, unusual)
        return
    cores = min(os.cpu_count() or 1, MAX_PARSER_THREADS)
    free, parsed = [new() for _ in range(cores + 1)], deque[Future[ChunkParser]]()
    with ThreadPoolExecutor(cores) as threads:
        for text in texts:
            if not free:
                piece = parsed.popleft().result()
                yield piece
                free.append(piece)
            parsed.append(threads.submit(free.pop().parse_chunk, text, unusual))
        for future in parsed:
            yield future.result()


class TransactionJoiner:
    """An accumulator that assembles the events of successive parsed chunks into transaction columns."""

    def __init__(self, joiner: CDLL, lists: bool) -> None:
        self._joiner, self._lists = joiner, lists
        self.state = _JoinerState(index=-1)
        self.faults: list[tuple[int, Op]] = []
        self._columns: dict[str, Any] = {}
        self._long_names: dict[bytes, int] = {}
        self._read = 0

    def append_events_of_parsed_chunk(self, piece: ChunkParser, size: int) -> None:
        """Append the events of a parsed chunk. `size` is the approximate size of the whole input, used to
        preallocate the columns.
        """
        self._read += len(piece.text)
        piece.renumber_long_names(self._long_names)
        self._grow_columns_if_needed(piece.events, size)
        self.faults += [(self.state.line + place, fault) for place, fault in piece.faults]
        if not self._joiner.chaos_join(ctypes.byref(piece.events), ctypes.byref(self.state)):
            raise UnsupportedInputError(
                f"the event with index {self.state.index} or the next does not match the events before it"
            )

    def _grow_columns_if_needed(self, more: _Events, size: int) -> None:
        state = self.state
        for names, used, needed in (
            ((*_JoinerState.OF_TXNS, "outcome"), state.txns, state.txns + more.events),
            ((*_JoinerState.OF_MICROS, "kind"), state.micros, state.micros + more.micros + state.waiting),
            (("element",), state.elements, state.elements + state.shared + more.seen),
        ):
            if names[0] in self._columns and needed <= len(self._columns[names[0]]):
                continue
            # Over-allocation is cheap, because untouched pages use no memory.
            room = max(needed, int(needed * 1.1 * size / max(self._read, 1)))
            for name in names:
                column = _allocate_column_array(name, room)
                if used:
                    column[:used] = self._columns[name][:used]
                self._columns[name] = column
                setattr(state, name, column.ctypes.data)

    def build_transactions(self, where: Callable[[int], str]) -> Transactions:
        """Return the transactions of all chunks. Raise `UnsupportedInputError` if there are none."""
        state = self.state
        self._grow_columns_if_needed(_Events(), self._read)
        if not state.txns or not self._joiner.chaos_finish(ctypes.byref(state), self._lists):
            raise UnsupportedInputError
        columns = self._columns
        return Transactions(
            **{name: columns[name][: state.txns] for name in (*_JoinerState.OF_TXNS, "outcome")},
            **{name: columns[name][: state.micros] for name in (*_JoinerState.OF_MICROS, "kind")},
            elements=columns["element"][: state.elements],
            keys=state.keys.decode_names([*self._long_names]),
            others=[],
            processes=state.processes.decode_names([*self._long_names]),
            where=where,
        )

    def __enter__(self) -> TransactionJoiner:
        return self

    def __exit__(self, *_: object) -> None:
        self._joiner.chaos_release(ctypes.byref(self.state))


def _allocate_column_array(name: str, size: int) -> Any:
    return np.empty(size, np.int8 if name in _INT8_COLUMNS else np.int64)


def _decode_name(code: int, long_names: list[bytes]) -> int | str:
    if code >= _LONG_NAME:
        return long_names[code - _LONG_NAME].decode("ascii")
    if code < _TEXT:
        return code
    return (code - _TEXT).to_bytes(7, "big").lstrip(b"\0").decode("ascii")
