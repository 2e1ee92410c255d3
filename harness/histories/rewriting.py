"""Rewrites a large file of JSON events as a native `history.jsonl`, which the checkers' fast loaders read.

The mapping comes from the first records. `rewriting.c` applies it, and stops at any event for which the
general reader might infer another mapping, repair the history in another way, or report an error.
"""

from __future__ import annotations

import codecs
import ctypes
from collections.abc import Collection
from pathlib import Path
from typing import Any, BinaryIO, Final, NamedTuple

import msgspec

from .. import native
from ..api.history.history import is_truncated_line
from ..api.history.limits import MAX_LINE_BYTES, MEGABYTE
from ..api.history.strict_lines import NeedsGeneralReader
from ..api.history.successors import describe_successors
from .formats.decoding import Truncation
from .formats.temporary import open_copy
from .mapping.alternatives import MAX_CLOCK_LAG_NS
from .mapping.model import NANOSECONDS
from .mapping.report import MappingReport
from .sampling import Sample
from .shapes import Role, Shapes

SOURCE: Final = Path(__file__).with_name("rewriting.c")
CHUNK_BYTES: Final = MEGABYTE // 4
_TYPES: Final = ("invoke", "ok", "fail", "info")
_DONE, _NEW_SHAPE, _SYNTAX, _NO_MEMORY = range(4)
_PROBLEMS: Final = {
    _SYNTAX: "it is not a plain JSON object",
    _NO_MEMORY: "it does not fit in memory",
    4: "a field occurs twice",
    5: "'{index}' is not an integer above the previous one",
    6: "'{time}' is missing, negative or in an unusual form",
    7: "'{time}' is earlier than in a previous event",
    8: "'{process}' is missing or in an unusual form",
    9: "the invocations and completions of its '{process}' do not alternate",
    10: "'{key}' differs from that of the invocation",
    11: "a failure has the result false in '{result}'",
}


class Rewritten(NamedTuple):
    path: Path
    """A temporary file, which is deleted when this object is."""
    report: MappingReport
    warnings: list[str]
    constant_fields: frozenset[str]


class _Buffer(ctypes.Structure):
    _fields_ = (("data", ctypes.c_void_p), ("size", ctypes.c_int64), ("capacity", ctypes.c_int64))

    def to_bytes(self) -> bytes:
        return ctypes.string_at(self.data, self.size)


class _State(ctypes.Structure):
    _NUMBERS = (
        *("is_lines", "has_index", "time_unit", "max_lag", "position", "line", "events", "index", "time"),
        *("lag", "switches", "processes", "continued", "first_line", "first_event"),
    )
    _fields_ = (
        *((name, ctypes.c_int64) for name in _NUMBERS),
        ("first_client", ctypes.c_char_p),
        ("output", _Buffer),
        ("shape", _Buffer),
    )


def rewrite_events(path: Path, sample: Sample, checked: Collection[str]) -> Rewritten:
    """Rewrite the file that begins with `sample`, or raise `NeedsGeneralReader` with the line and the field.
    `checked` are the fields that the checker reads by name.
    """
    library = native.library(SOURCE)
    if library is None:
        raise NeedsGeneralReader("the C code is unavailable (see `chaos doctor`)")
    library.chaos_create_rewriter.restype = ctypes.POINTER(_State)
    pointer = library.chaos_create_rewriter()
    if not pointer:
        raise MemoryError
    try:
        rewriter = _Rewriter(library, pointer, sample, checked)
        with open_copy() as (copy, target), path.open("rb") as source:
            rewriter.rewrite(source, target)
            return rewriter.finish(copy)
    finally:
        library.chaos_free_rewriter(pointer)


def _is_torn(rest: bytes) -> bool:
    """Return True if the end of a file is one line that the general reader leaves out."""
    # That reader removes comments and trailing commas, which may complete the line.
    may_be_complete = b"}" in rest or b"/" in rest
    return not may_be_complete and rest.isascii() and rest.decode().isprintable() and is_truncated_line(rest)


class _Rewriter:
    def __init__(self, library: ctypes.CDLL, pointer: Any, sample: Sample, checked: Collection[str]) -> None:
        self._library = library
        self._pointer = pointer
        self._sample = sample
        self._shapes = Shapes(sample, checked, self._set_role)
        self._warnings: list[str] = []
        self._state = state = pointer.contents
        mapping = sample.mapping
        state.line, state.index = 1, -1
        state.is_lines = sample.source.records.word == "line"
        state.has_index = bool(mapping.fields.get("index"))
        state.time_unit = NANOSECONDS[mapping.units["time"]] if mapping.fields.get("time") else 0
        # These are the cases in which the general reader takes the order of the file without a doubt.
        state.max_lag = 2**62 if sample.stated.order else MAX_CLOCK_LAG_NS - 1 if state.has_index else 0

    def rewrite(self, source: BinaryIO, target: BinaryIO) -> None:
        state = self._state
        rest = source.read(CHUNK_BYTES).removeprefix(codecs.BOM_UTF8)
        if not state.is_lines and rest.lstrip().startswith(b"["):
            rest = rest.replace(b"[", b" ", 1)
        rest = self._rewrite_text(rest, target)
        while len(rest) < MAX_LINE_BYTES and (more := source.read(max(CHUNK_BYTES, len(rest)))):
            rest = self._rewrite_text(rest + more, target)
        if source.read(1):
            raise self._decline(_PROBLEMS[_SYNTAX])
        if state.is_lines and _is_torn(rest):
            self._warnings.append(Truncation.for_incomplete_last_line(state.line, len(rest)))
            return
        if self._rewrite_text(rest + b"\n", target).strip() not in (b"", b"" if state.is_lines else b"]"):
            raise self._decline(_PROBLEMS[_SYNTAX])

    def finish(self, copy: Path) -> Rewritten:
        state = self._state
        if state.lag and state.switches == state.processes and not self._sample.stated.order:
            raise NeedsGeneralReader("its events are grouped by client, and not ordered by time")
        if state.continued:
            place = f"line {state.first_line}" if state.is_lines else f"operation {state.first_event}"
            self._warnings.append(describe_successors(place, state.first_client.decode(), state.continued))
        report = self._shapes.build_report(order="file" if state.lag else None)
        return Rewritten(copy, report, self._warnings, frozenset(self._shapes.constants))

    def _rewrite_text(self, text: bytes, target: BinaryIO) -> bytes:
        """Write the events at the start of `text`, and return the rest."""
        state = self._state
        if not text.isascii():
            try:
                codecs.utf_8_decode(text)  # accepts half of a character at the end
            except UnicodeDecodeError as error:
                line = state.line + text.count(b"\n", 0, error.start)
                raise NeedsGeneralReader(f"line {line} is not UTF-8") from None
        state.position = state.output.size = 0
        size = ctypes.c_int64(len(text))
        while (status := self._library.chaos_rewrite(self._pointer, text, size)) == _NEW_SHAPE:
            self._define_shape()
        if status not in (_DONE, _SYNTAX):
            raise self._decline(_PROBLEMS[status].format_map(self._sample.mapping.fields))
        target.write(state.output.to_bytes())
        return text[state.position :]

    def _define_shape(self) -> None:
        try:
            event = self._shapes.convert(msgspec.json.decode(b"{%b}" % self._state.shape.to_bytes()[1:]))
        except (NeedsGeneralReader, msgspec.DecodeError) as error:
            raise self._decline(str(error)) from None
        fields = msgspec.json.encode(event)[1:-1]
        if not self._library.chaos_define_shape(self._pointer, fields, _TYPES.index(event["type"])):
            raise MemoryError

    def _set_role(self, name: str, role: Role) -> None:
        if not self._library.chaos_set_role(self._pointer, msgspec.json.encode(name), int(role)):
            raise MemoryError

    def _decline(self, problem: str) -> NeedsGeneralReader:
        state = self._state
        event = "" if state.is_lines else f", event {state.events + 1}"
        return NeedsGeneralReader(f"in line {state.line}{event}, {problem}")
