"""A reader for events embedded in an application's log.

An event is a JSON object or Python dictionary at the end of a line, or fields such as `process=0 type=invoke
f=write value=1`. In a structured JSON log, an event is a separate record or the message of a record.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any, Final

import msgspec

from ...api.errors import UserError
from ...api.history.python_values import parse_python_collection_literal
from ..mapping.vocabulary import LOG_TIME
from ..normalize.events import Found
from ..normalize.field_aliases import FUNCTIONS, is_time_field
from ..normalize.spans import has_start_and_end_fields
from ..normalize.timestamps import DATE
from .decoding import Truncation
from .table import parse_cell_preserving_decimals

_START: Final = re.compile(r"\{\s*[\"']")
_FIELD: Final = re.compile(r'(?<![^\s])([A-Za-z_][\w.-]*)=("(?:[^"\\]|\\.)*"|\S*)')
_LOOKED_AT: Final = 65_536
_LEVELS: Final = frozenset({"level", "levelname", "severity", "lvl", "loglevel"})
_TEXTS: Final = ("msg", "message")
_EVENT_FIELDS: Final = frozenset(
    {*FUNCTIONS, "type", "event", "kind", "phase", "stage", "state", "process", "key", "value", "ops", "txn"}
    - {"name"}
)
"""Fields that identify a record as an event. `name` is excluded because it may be the program's name."""
_SLASHED_DATE: Final = re.compile(r"(\d{4})/(\d\d)/(\d\d)")
_COLOUR: Final = re.compile(r"\x1b\[[\d;]*m")


def does_log_contain_history_events(text: str) -> bool:
    """Return True if a line near the start of an application log contains a history event."""
    return any(_parse_event_in_log_line(line) is not None for line in text[:_LOOKED_AT].split("\n"))


def has_client_operations(text: str) -> bool:
    """Return True if a line near the start of an application log contains a history event with an
    operation name or an event type.
    """
    events = filter(None, map(_parse_event_in_log_line, text[:_LOOKED_AT].split("\n")))
    return any(not {"type", "ops", *FUNCTIONS}.isdisjoint(event) for event in events)


def read(text: str, names: Sequence[str] = ()) -> tuple[list[Found], list[str]]:
    """Return the events in a log, skipping other lines, and any warnings. Raise `UserError` for a
    malformed event.

    A line of `name=value` fields is an event if it has a type and an operation, or at least two of `names`.
    """
    found: list[Found] = []
    others = 0
    lines = text.split("\n")
    for number, line in enumerate(lines, start=1):
        if (event := _parse_event_in_log_line(line, names)) is not None:
            found.append((number, event))
        elif _START.search(line) is None:
            others += bool(line.strip())
        elif number == len(lines) and found:
            return found, [Truncation.for_incomplete_last_line(number, len(line.encode()))]
        else:
            raise UserError(
                f"line {number}: the text from '{{' to the end of the line is not valid JSON: log nothing after the event's JSON object"
            )
    return found, _warn_about_skipped_lines(others)


def extract_json_log_events(found: list[Found]) -> tuple[list[Found], list[str]]:
    """Return the events in a structured JSON log and any warnings. Raise `UserError` if a message contains
    a malformed event.
    """
    events: list[Found] = []
    for number, form in found:
        if (text := _get_log_message(form)) is None:
            events.append((number, form))
        elif (event := _parse_event_in_log_line(text)) is not None:
            clock = next(filter(is_time_field, form), None)
            events.append((number, event if clock is None else {**event, LOG_TIME: form[clock]}))
        elif _START.search(text) is not None:
            raise UserError(
                f"line {number}: the text from '{{' to the end of the message is not valid JSON: log nothing after the event's JSON object"
            )
    others = len(found) - len(events)
    return (events, _warn_about_skipped_lines(others)) if events else (found, [])


def _get_log_message(form: Any) -> str | None:
    """Return the message text of a structured JSON log record, or None if the value is not an ordinary log
    record.
    """
    if not isinstance(form, dict) or not any(name in form for name in _TEXTS):
        return None
    text = next(form[name] for name in _TEXTS if name in form)
    names = {name.lower() for name in form}
    if names.isdisjoint(_LEVELS) or not names.isdisjoint(_EVENT_FIELDS) or has_start_and_end_fields(form):
        return None
    return text if isinstance(text, str) else None


def _warn_about_skipped_lines(others: int) -> list[str]:
    return [f"lines of the log without an event were left out: {others}"] if others else []


def _parse_event_in_log_line(line: str, names: Sequence[str] = ()) -> dict[str, Any] | None:
    """Return the history event embedded in a log line, or None. A date that precedes the event in the line
    is stored in the event under the key `LOG_TIME`.
    """
    line = _COLOUR.sub("", line).rstrip()
    start = _START.search(line)
    event: Any
    if start is None:
        event = {name: parse_cell_preserving_decimals(value) for name, value in _FIELD.findall(line)}
        if (
            not ("type" in event and not event.keys().isdisjoint(FUNCTIONS))
            and len(event.keys() & {*names}) < 2
        ):
            return None
        start = _FIELD.search(line)
    else:
        try:
            event = msgspec.json.decode(line[start.start() :])
        except (msgspec.DecodeError, RecursionError, UnicodeEncodeError):
            event = parse_python_collection_literal(line[start.start() :])
    if not isinstance(event, dict) or start is None:
        return None
    date = DATE.search(_SLASHED_DATE.sub(r"\1-\2-\3", line[: start.start()]))
    return event if date is None else {**event, LOG_TIME: date[0].strip()}
