"""Recognition of the micro-operations of a transaction, as lists such as `["w", "x", 1]` or as maps."""

from __future__ import annotations

from typing import Any, Final

from .field_aliases import FUNCTIONS

_WHAT: Final = frozenset({*FUNCTIONS, "type", "kind"})
_KEYS: Final = frozenset({"key", "k", "variable", "register", "object"})


def is_transaction_body(value: Any) -> bool:
    """Return True if the value is a list of micro-operations (reads and writes)."""
    return isinstance(value, list) and all(map(_is_transaction_read_or_write, value))


def _is_transaction_read_or_write(micro: Any) -> bool:
    if isinstance(micro, list):
        return len(micro) in (2, 3) and isinstance(micro[0], str)
    if not isinstance(micro, dict):
        return False
    names = {str(name).lower() for name in micro}
    return not names.isdisjoint(_WHAT) and not names.isdisjoint(_KEYS)
