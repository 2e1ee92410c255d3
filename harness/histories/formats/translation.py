"""Translates a large EDN or CSV file of standard events to JSON lines, which the checkers' fast loaders read.

C code translates the common lines, and the format's Python parser the others. A file with anything that JSON
cannot express, such as a decimal cell or a nested set, is left to the general reader.
"""

from __future__ import annotations

import csv
import ctypes
import os
import re
import tempfile
import weakref
from collections.abc import Callable, Collection
from pathlib import Path, PosixPath
from typing import Any, BinaryIO, Final

import msgspec

from ... import native
from ...api.errors import UserError
from ...api.history.history import FIELDS
from ...api.history.limits import MAX_FILE_BYTES, MAX_LINE_BYTES, MEGABYTE
from ...api.history.ops import NEMESIS
from ...api.history.pairs import convert_set_to_sorted_list
from ..coverage.names import is_always_skippable
from . import edn, table

SOURCE: Final = Path(__file__).with_name("translation.c")
MIN_FILE_BYTES = MEGABYTE
"""The general reader is fast enough for smaller files."""
CHUNK_BYTES: Final = MEGABYTE
_KEPT_FIELDS: Final = FIELDS | {"node"}
_MAX_FIELDS: Final = 300
_GROWTH: Final = 8
"""The room for the translation of a chunk, as a multiple of its size. Lines that do not fit go to Python."""
_SET_VALUE: Final = re.compile(rb':value #\{((?:[^"{}]++|"[^"]*+")*+)\}')


class _Untranslatable(Exception):
    """Raised if only the general reader can read the file."""


class _TemporaryPath(PosixPath):
    """A path that supports weak references, so that its file can be deleted with it."""


def is_worth_translating(path: Path) -> bool:
    return path.is_file() and MIN_FILE_BYTES <= path.stat().st_size <= MAX_FILE_BYTES


def translate_to_json_lines(
    path: Path, format: str, *, sets: bool = False, dropped: Collection[str] = ()
) -> Path | None:
    """Return a temporary file with the events of an `edn` or `csv` file, or None if they cannot be
    translated. The file is deleted when the returned object is. With `sets`, a value that is a set becomes a
    sorted list. The `dropped` fields are omitted.
    """
    try:
        descriptor, name = tempfile.mkstemp(prefix="chaos-history-", suffix=".jsonl")
        translated = _TemporaryPath(name)
        weakref.finalize(translated, Path(name).unlink, missing_ok=True)
        with os.fdopen(descriptor, "wb") as target, path.open("rb") as source:
            columns = _read_header(source, dropped) if format == "csv" else None
            _translate_file(source, target, columns, {*dropped}, sets=sets)
    except (_Untranslatable, OSError, UserError, ValueError, TypeError, OverflowError, csv.Error):
        return None
    return translated


def _read_header(source: BinaryIO, dropped: Collection[str]) -> list[str]:
    """Return the names of the columns, with an empty name for each one to drop."""
    names = source.readline(MAX_LINE_BYTES).decode().removesuffix("\n").removesuffix("\r").split(",")
    kept = [name for name in names if name.strip().lower() not in dropped]
    if not _KEPT_FIELDS.issuperset(kept) or len(set(names)) < len(names):
        raise _Untranslatable
    return [name if name in kept else "" for name in names]


def _to_c_array(names: Collection[str]) -> Any:
    if len(names) > _MAX_FIELDS:
        raise _Untranslatable
    return (ctypes.c_char_p * (len(names) + 1))(*(name.encode() for name in names))


def _translate_file(
    source: BinaryIO, target: BinaryIO, columns: list[str] | None, dropped: set[str], *, sets: bool
) -> None:
    library = native.library(SOURCE)
    if library is None:
        raise _Untranslatable
    translate = library.chaos_translate_lines
    size = ctypes.c_int64
    pointer = ctypes.c_void_p
    translate.restype = size
    translate.argtypes = (ctypes.c_char_p, size, size, pointer, pointer, pointer, size, pointer)
    names = columns and _to_c_array(columns)
    keywords = _to_c_array(_list_keywords(dropped))
    output = ctypes.create_string_buffer(0)
    written = size()
    while text := source.read(CHUNK_BYTES) + source.readline(MAX_LINE_BYTES):
        if not text.endswith(b"\n"):
            if source.read(1):
                raise _Untranslatable
            text += b"\n"
        if not text.isascii():
            text.decode()  # The C code does not validate the encoding of what it drops.
        if len(output) < _GROWTH * CHUNK_BYTES + len(text):
            output = ctypes.create_string_buffer(_GROWTH * CHUNK_BYTES + 2 * len(text))
        start = 0
        while start < len(text):
            start = translate(
                text, start, len(text), names, keywords, output, len(output), ctypes.byref(written)
            )
            target.write(memoryview(output)[: written.value])
            if start < len(text):
                line = text[start : text.index(b"\n", start) + 1]
                start += len(line)
                event = _translate_set_line(line, translate, keywords) if sets and columns is None else None
                count = len(dropped)
                target.write(event or _translate_uncommon_line(line.decode(), columns, dropped))
                if len(dropped) > count:
                    keywords = _to_c_array(_list_keywords(dropped))


def _list_keywords(names: Collection[str]) -> list[str]:
    """Return the names that the C code can match. The others are dropped by the Python parser."""
    return sorted(name for name in names if name and name.isprintable())


def _translate_set_line(line: bytes, translate: Callable[..., int], keywords: Any) -> bytes | None:
    """Translate an EDN event whose value is a set. The C code reads it as a vector, which is then sorted."""
    match = _SET_VALUE.search(line)
    if match is None or line.count(b":value") > 1:
        return None
    line = b"".join((line[: match.start()], b":value [", match[1], b"]", line[match.end() :]))
    output = ctypes.create_string_buffer(_GROWTH * len(line))
    written = ctypes.c_int64()
    if translate(line, 0, len(line), None, keywords, output, len(output), ctypes.byref(written)) < len(line):
        return None
    event = msgspec.json.decode(memoryview(output)[: written.value])
    if "value" not in event:
        return None
    return msgspec.json.encode(event | {"value": list(convert_set_to_sorted_list(event["value"]))}) + b"\n"


def _translate_uncommon_line(line: str, columns: list[str] | None, dropped: set[str]) -> bytes:
    """Translate a line in Python, and add its further fields that cannot matter to `dropped`."""
    line = line.removesuffix("\n").removesuffix("\r")
    if not line.strip():
        return b""
    if not line.isprintable():
        raise _Untranslatable
    event = _parse_edn_event(line) if columns is None else _parse_csv_row(line, columns)
    if dropped:
        dropped.update(name for name in map(str, event) if is_always_skippable(name))
        dropped -= _KEPT_FIELDS
    event = {name: value for name, value in event.items() if name not in dropped}
    if not _KEPT_FIELDS.issuperset(event):
        raise _Untranslatable
    encoded = msgspec.json.encode(event)
    # No checker distinguishes a set from a list in a fault's value.
    is_fault = columns is None and event.get("process") == NEMESIS
    if not is_fault and not _is_identical(event, msgspec.json.decode(encoded)):
        raise _Untranslatable
    return encoded + b"\n"


def _parse_edn_event(line: str) -> dict[str, Any]:
    match edn.parse_all_edn_values(line):
        case [dict() as event]:
            return event
    raise _Untranslatable


def _parse_csv_row(line: str, columns: list[str]) -> dict[str, Any]:
    (row,) = csv.reader([line], strict=True)
    cells = zip(columns, row, strict=True)
    return {name: table.parse_cell_preserving_decimals(cell) for name, cell in cells if name and cell.strip()}


def _is_identical(first: Any, second: Any) -> bool:
    """Return True if two values are equal, and have the same types at every level."""
    if type(first) is not type(second):
        return False
    if type(first) is dict:
        return first.keys() == second.keys() and all(_is_identical(first[key], second[key]) for key in first)
    if type(first) is list:
        return len(first) == len(second) and all(map(_is_identical, first, second))
    return bool(first == second)
