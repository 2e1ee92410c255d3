"""Decodes the values that clients store as JSON."""

from __future__ import annotations

from typing import Any

import msgspec


def decode_value(stored: str | bytes) -> Any:
    """Return the value. A damaged one is returned as text, so that a checker reports it as never written."""
    try:
        return msgspec.json.decode(stored)
    except (msgspec.DecodeError, UnicodeDecodeError):
        return stored if isinstance(stored, str) else stored.decode(errors="replace")
