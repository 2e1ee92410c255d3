"""Strict decoding of `history.jsonl` lines for the fast loaders. An unknown field causes an error, so that
the slower, general reader can interpret it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Any

import msgspec


class NeedsGeneralReader(Exception):
    """Raised if a fast loader cannot read a file. The message names the field or the line for the user."""


def make_strict_json_line_decoder(
    line: type[msgspec.Struct], skippable: Collection[str] | None
) -> msgspec.json.Decoder[Any]:
    """Return a JSON decoder for the struct type `line` that rejects unknown fields, except `error` and
    those in `skippable`. If `skippable` is None, it ignores all unknown fields.
    """
    if skippable is None:
        return msgspec.json.Decoder(line)

    # The names need not be identifiers, so each gets a numbered field. msgspec cannot rename a field to a
    # name that JSON escapes.
    names = {
        f"skipped_{n}": name
        for n, name in enumerate(sorted(skippable))
        if name.isprintable() and not {*'"\\'} & {*name}
    }
    fields: list[Any] = [("error", Any, None), *((name, Any, None) for name in names)]
    strict = msgspec.defstruct("Line", fields, bases=(line,), rename=names, forbid_unknown_fields=True)
    return msgspec.json.Decoder(strict)


def reject_ok_with_error(events: Iterable[Any]) -> None:
    """Raise `msgspec.ValidationError` if an event is marked as successful (`ok`) but also has an `error`
    field.
    """
    if any(event.error is not None and event.type == "ok" for event in events):
        raise msgspec.ValidationError("an 'ok' event has an 'error'")
