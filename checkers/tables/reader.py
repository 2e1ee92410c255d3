"""Loading of a `history.jsonl` file with the parser in C.

Only a file that needs no repair, warning or error is loaded. For any other file, and if the C code is
unavailable, the functions return None and leave the file to the general reader.
"""

from __future__ import annotations

import ctypes
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, BinaryIO, Final

import msgspec
import numpy as np

from ...harness import native
from ...harness.api.checker import CheckContext
from ...harness.api.errors import UserError
from ...harness.api.history.columnar_history import ColumnarHistory
from ...harness.api.history.columns import (
    INFO,
    OK,
    InternTable,
    columns_from_events,
    has_key_mismatch,
    is_event_order_valid_per_process,
    pair_event_indices,
)
from ...harness.api.history.history import History, parse_line
from ...harness.api.history.integers import (
    Flags,
    Ints,
    ids_by_first_appearance,
    sort_and_deduplicate,
)
from ...harness.api.history.limits import MAX_ELEMENTS, MAX_LINE_BYTES, check_value_limits
from ...harness.api.history.ops import NEMESIS, Op
from ...harness.api.history.tables import (
    GROUP,
    NULL,
    TOKEN,
    Groups,
    Table,
    TableHistory,
    build_mask_of_inline_integers,
    decode_scalars_to_python_values,
    mask_referenced,
)
from ...harness.histories.coverage.names import is_always_skippable
from ...harness.histories.mapping.vocabulary import CHECKER_FIELDS, NORMALIZED_FIELDS
from ...harness.histories.normalize.outcomes import describe_failure_sign

SOURCE: Final = Path(__file__).with_name("parser.c")
CHUNK_BYTES: Final = 1 << 22
_MIN_LINE_BYTES: Final = len('{"index":0,"time":0,"process":0,"type":"ok","f":0}')
_MAX_SKIPPED_FIELDS: Final = 300
_COLUMNS: Final = ("index", "time", "process", "type", "f", "key", "value", "error", "offset")
_BUFFERS: Final = ("text", "token_ends", "elements", "names", "group_ends", "group_kinds", "slots", "skipped")


class _Unsupported(Exception):
    """Raised if the fast C parser cannot handle a history file, so that the slower Python reader must load
    it.
    """


_DECLINED: Final = (
    _Unsupported,
    UserError,
    OSError,
    MemoryError,
    msgspec.MsgspecError,
    UnicodeDecodeError,
    RecursionError,
)


class _Buffer(ctypes.Structure):
    _fields_ = (("data", ctypes.c_void_p), ("size", ctypes.c_int64), ("capacity", ctypes.c_int64))


class _Parser(ctypes.Structure):
    _fields_ = (
        *((name, _Buffer) for name in _BUFFERS),
        ("rows", ctypes.c_int64),
        ("skippable", ctypes.POINTER(ctypes.c_char_p)),
    )


@dataclass(frozen=True, slots=True)
class _Events:
    """The parsed lines of a history file. `cells` holds the client events, as one array of integer-encoded
    values for each field in `_COLUMNS`.
    """

    cells: dict[str, Ints]
    tokens: list[Any]
    groups: Groups
    faults: list[Op]
    end_ns: int


def read_integer_arrays(
    path: Path, context: CheckContext, checked_fields: Collection[str] = ()
) -> History | None:
    """Load an imported history file as integer arrays (a `TableHistory`). Return None if the fast C parser
    cannot be used for the file, or if it has one of the `checked_fields`, which a table cannot hold.
    """
    if not context.foreign:
        return None
    skippable = {*(context.skippable_fields or ())} - {*checked_fields, *NORMALIZED_FIELDS}
    try:
        return _build_table(path, _parse_history_file_in_c(path, skippable, split_groups=True))
    except _DECLINED:
        return None


def read_columnar_history(
    path: Path, *, strict: bool = False, skippable: Collection[str] = ()
) -> History | None:
    """Load a history file with the fast C parser, giving the same result as `read_history_file_as_columns`.

    Return None if the file is unsupported. With `strict`, this includes an `ok` event that has an error and a
    completion whose key differs from its invocation's.
    """
    try:
        events = _parse_history_file_in_c(path, skippable, split_groups=False)
        cells, tokens = events.cells, events.tokens
        f, fs = _intern_column(cells["f"], tokens, (str,))
        process, processes = _intern_column(cells["process"], tokens, (int, str))
        _raise_unsupported_unless(
            is_event_order_valid_per_process(cells["type"], process) and NEMESIS not in processes
        )
        key, keys = _deduplicate_column_values(cells["key"], tokens)
        if strict:
            _raise_unsupported_unless(not ((cells["type"] == OK) & (cells["error"] != NULL)).any())
            _raise_unsupported_unless(not has_key_mismatch(cells["type"], process, key, keys))
        value, values = _deduplicate_column_values(np.append(cells["value"], NULL), tokens)
    except _DECLINED:
        return None
    encoded = [cells["type"], f, key, process, value[:-1], cells["index"], cells["time"]]
    columns = columns_from_events(
        encoded, int(value[-1]), fs=fs, keys=keys, processes=processes, values=values
    )
    return ColumnarHistory(path, columns, events.faults, events.end_ns, (), (cells["index"], cells["offset"]))


def _raise_unsupported_unless(condition: Any) -> None:
    if not condition:
        raise _Unsupported


def _parse_history_file_in_c(path: Path, skippable: Collection[str], *, split_groups: bool) -> _Events:
    library = native.library(SOURCE)
    if library is None:
        raise _Unsupported
    parse = library.chaos_parse_events
    parser = _Parser()
    parse.restype = ctypes.c_int64
    parse.argtypes = (
        ctypes.c_void_p,
        ctypes.c_char_p,
        *[ctypes.c_int64] * 4,
        ctypes.c_void_p,
        ctypes.c_int64,
    )

    def move_c_buffer_to_array(name: str, kind: Any) -> Any:
        buffer = getattr(parser, name)
        found = np.empty(buffer.size, dtype=np.uint8)
        ctypes.memmove(found.ctypes.data, buffer.data, buffer.size)
        library.chaos_free_buffer(ctypes.byref(buffer))
        return found.view(kind)

    faults: list[tuple[int, Op]] = []
    skipped = {*skippable}
    parser.skippable = _quote_names(skipped)
    try:
        with path.open("rb") as file:
            capacity = path.stat().st_size // _MIN_LINE_BYTES + 1
            # Pages that are never written take no memory.
            columns = [np.empty(capacity, dtype=np.int64) for _ in _COLUMNS]
            addresses = (ctypes.c_void_p * len(columns))(*(column.ctypes.data for column in columns))
            for offset, text in _iter_file_chunks_of_whole_lines(file):
                start, size = 0, len(text)
                while (
                    start := parse(
                        ctypes.byref(parser), text, start, size, offset, split_groups, addresses, capacity
                    )
                ) < size:
                    line = text[start : text.index(b"\n", start) + 1]
                    event = None if line.isspace() else parse_line(line, 0)
                    late = set() if event is None else event.extra.keys() - skipped
                    if late and skippable and all(map(is_always_skippable, late)):
                        skipped |= late
                        parser.skippable = _quote_names(skipped)
                        continue
                    start += len(line)
                    if event is not None:
                        _raise_unsupported_unless(not late)
                        faults.append((parser.rows, _require_fault(event)))
                _validate_skipped_values(move_c_buffer_to_array("skipped", np.uint8).tobytes())
        tokens = msgspec.json.decode(b"[%b]" % move_c_buffer_to_array("text", np.uint8)[:-1].tobytes())
        _raise_unsupported_unless(parser.rows and len(tokens) == parser.token_ends.size // 8)
        groups = Groups(
            bounds=np.append(0, move_c_buffer_to_array("group_ends", np.int64)),
            is_map=move_c_buffer_to_array("group_kinds", np.bool_),
            elements=move_c_buffer_to_array("elements", np.int64),
            names=move_c_buffer_to_array("names", np.int32),
        )
    finally:
        for name in _BUFFERS:
            library.chaos_free_buffer(ctypes.byref(getattr(parser, name)))
    cells = {name: column[: parser.rows] for name, column in zip(_COLUMNS, columns, strict=True)}
    rows = [row for row, _ in faults]
    index = np.insert(cells["index"], rows, [op.index for _, op in faults])
    time = np.insert(cells["time"], rows, [op.time for _, op in faults])
    _raise_unsupported_unless(
        index[0] >= 0 and (index[1:] > index[:-1]).all() and (time[1:] >= time[:-1]).all()
    )
    return _Events(cells, tokens, groups, [op for _, op in faults], int(time[-1]))


def _iter_file_chunks_of_whole_lines(file: BinaryIO) -> Iterator[tuple[int, bytes]]:
    """Yield the byte offset and the text of each chunk of the file. A chunk consists of whole lines and
    ends with a newline.
    """
    offset = 0
    while text := file.read(CHUNK_BYTES):
        text += file.readline(MAX_LINE_BYTES - CHUNK_BYTES)
        if not text.endswith(b"\n"):
            _raise_unsupported_unless(not file.read(1))
            text += b"\n"
        yield offset, text
        offset += len(text)


def _quote_names(names: Collection[str]) -> Any:
    """Return the names as a C array of JSON strings that ends with NULL."""
    _raise_unsupported_unless(len(names) <= _MAX_SKIPPED_FIELDS)
    # The fields that the file really has are rarely among those that checkers read, and are tried first.
    ordered = sorted(names, key=lambda name: (name in CHECKER_FIELDS, name))
    return (ctypes.c_char_p * (len(names) + 1))(*map(msgspec.json.encode, ordered))


def _validate_skipped_values(text: bytes) -> None:
    """Raise an exception unless the text is valid JSON values in UTF-8, each followed by a comma."""
    msgspec.json.decode(f"[{text.decode()}0]", type=msgspec.Raw)


def _require_fault(op: Op) -> Op:
    _raise_unsupported_unless(op.is_fault and abs(op.index) < GROUP and abs(op.time) < GROUP)
    check_value_limits([op.key, op.value, op.error])
    return op


def _assign_ids_to_distinct_values(cells: Ints) -> tuple[Ints, Ints]:
    """Give each distinct integer-encoded value an id, in order of first appearance. Return the id of each
    entry of `cells`, and the distinct values.
    """
    # Closing the gaps between null, the integers and the tokens lets a lookup table replace sorting.
    integers = build_mask_of_inline_integers(cells)
    lowest = int(cells.min(where=integers, initial=TOKEN)) if integers.any() else 0
    highest = int(cells.max(where=integers, initial=lowest))
    compact = np.maximum(cells, lowest - 1)
    np.subtract(compact, TOKEN - highest - 1, out=compact, where=cells >= TOKEN)
    codes, distinct = ids_by_first_appearance(compact)
    return codes, np.where(distinct < lowest, NULL, distinct + (distinct > highest) * (TOKEN - highest - 1))


def _intern_column(cells: Ints, tokens: list[Any], kinds: tuple[type, ...]) -> tuple[Ints, tuple[Any, ...]]:
    """Return an id for each entry of an integer-encoded column, and the distinct decoded values in order
    of first appearance. Each value's type must be one of `kinds`.
    """
    codes, distinct = _assign_ids_to_distinct_values(cells)
    names = decode_scalars_to_python_values(distinct, tokens)
    _raise_unsupported_unless(set(map(type, names)) <= set(kinds) and len(set(names)) == len(names))
    return codes, tuple(names)


def _deduplicate_column_values(cells: Ints, tokens: list[Any]) -> tuple[Ints, tuple[Any, ...]]:
    """Deduplicate the values of an integer-encoded column as `InternTable` would. Return an id for each
    entry, and the distinct decoded values.
    """
    codes, distinct = _assign_ids_to_distinct_values(cells)
    values = decode_scalars_to_python_values(distinct, tokens)
    if distinct.max() < TOKEN:
        return codes, tuple(values)
    table = InternTable()
    return np.array(table.intern_values(values), dtype=np.int64)[codes], tuple(table.things)


def _build_table(path: Path, events: _Events) -> TableHistory:
    cells = events.cells
    tokens = events.tokens
    groups = events.groups
    del cells["time"]
    kind = cells["type"]
    value = cells["value"]
    index = cells["index"]
    f, fs = _intern_column(cells.pop("f"), tokens, (str,))
    process, processes = _intern_column(cells.pop("process"), tokens, (int, str))
    _raise_unsupported_unless(
        all(name == name.strip() for name in fs) and {"", NEMESIS, f":{NEMESIS}"}.isdisjoint(processes)
    )
    _raise_unsupported_unless(
        is_event_order_valid_per_process(kind, process)
        and not ((kind == OK) & (cells.pop("error") != NULL)).any()
    )
    _raise_unsupported_unless(np.diff(groups.bounds).max(initial=0) <= MAX_ELEMENTS)
    used = mask_referenced((value, groups.elements), len(tokens))
    used[groups.names[groups.names >= 0]] = True
    _require_distinct(used, tokens)
    invoke, completion = pair_event_indices(kind, process)
    del process
    ended = completion >= 0
    key_cells = cells.pop("key")
    for of_event in (f, key_cells):
        _raise_unsupported_unless((of_event[invoke] == of_event[completion])[ended].all())
    key, keys = _intern_column(key_cells[invoke], tokens, (int, str, type(None)))
    # Anomalies are grouped by the key's text.
    _raise_unsupported_unless(len(set(map(str, keys))) == len(keys))
    table = Table(
        f=f[invoke],
        key=key,
        asked=value[invoke],
        answered=np.where(ended, value[completion], NULL),
        outcome=np.where(ended, kind[completion], INFO),
        start=index[invoke],
        end=np.where(ended, index[completion], -1),
        fs=fs,
        keys=keys,
        tokens=tokens,
        groups=groups,
    )
    _require_no_error_text(table)
    return TableHistory(path, table, events.faults, events.end_ns, (index, cells["offset"]))


def _require_distinct(used: Flags, tokens: list[Any]) -> None:
    """Raise `_Unsupported` unless the parsed values selected by `used` are all distinct and are strings or
    large integers.
    """
    values = [tokens[place] for place in np.flatnonzero(used).tolist()]
    _raise_unsupported_unless(set(map(type, values)) <= {int, str})
    distinct = set(values)
    _raise_unsupported_unless(
        len(distinct) == len(values) and 0 not in distinct
    )  # -0 is the only small integer that is a token.


def _require_no_error_text(table: Table) -> None:
    """Raise `_Unsupported` if an `ok` operation returned a failure word such as `timeout`. The slower
    Python reader then reports the error.
    """
    texts = (
        (table.outcome == OK)
        & (table.answered >= TOKEN)
        & (table.answered < GROUP)
        & (table.answered != table.asked)
    )
    for code, f in enumerate(table.fs):
        if describe_failure_sign(f.lower(), {}, "error", None):
            results = decode_scalars_to_python_values(
                sort_and_deduplicate(table.answered[texts & (table.f == code)]), table.tokens
            )
            _raise_unsupported_unless(
                not any(describe_failure_sign(f.lower(), {}, result, None) for result in results)
            )
