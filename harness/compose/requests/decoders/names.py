"""Separates names from values in paths, keys, queues and topics, and bounds the length of a shape."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable
from functools import lru_cache

MAX_NAME_BYTES = 256
"""How much of a path, key, queue or topic is examined."""
MAX_STATEMENT_CHARS = 400
MAX_LABEL_CHARS = 100
MAX_TRANSACTION_LABELS = 16
_MAX_SEGMENT_CHARS = 48

_SEPARATORS = re.compile(r"([/:{}|]+)")
# Six or more letters from a to f are more likely a hexadecimal number than a word.
_NOT_HEX = r"(?![a-f]{6,}(?![a-z]))"
_WORD = _NOT_HEX + r"(?:v\d{1,2}|[A-Za-z][a-z]{0,14}|[A-Za-z][a-z]{1,14}(?:[A-Z][a-z]{2,14}){1,5})"
_NUMBER = r"[0-9a-fA-F]+(?:[-_.][0-9a-fA-F]+)*"
_NAME = re.compile(rf"([_.$]{{0,2}}{_WORD}(?:[-_.]{{1,2}}{_WORD})*_{{0,2}})(?:([-_.]){_NUMBER})?", re.ASCII)
_REPEATED_VALUES = re.compile(r"\*(?:[/:|]+\*)+")
_ONE_DIGIT = bytes.maketrans(b"123456789", b"000000000")


def mask_name(text: bytes, max_names: int) -> str:
    """Return `text` with `*` in place of each segment that may be a value, as in `/orders/*/items`."""
    text = text[:MAX_NAME_BYTES]
    if b"v" not in text:
        # Keys that differ only in their digits share an entry of the cache. Only `v1` keeps a digit.
        text = text.translate(_ONE_DIGIT)
    return _mask_segments(text, max_names)


def join_names(names: Iterable[str]) -> str:
    """Return the distinct names in a fixed order, because clients shuffle and batch them."""
    return " ".join(sorted(set(names)))


def shorten(text: str, limit: int = MAX_STATEMENT_CHARS) -> str:
    """Cut a text without values to `limit` characters. A digest keeps different texts apart."""
    if len(text) <= limit:
        return text
    return f"{text[: limit - 10]}… {hashlib.sha256(text.encode()).hexdigest()[:8]}"


def add_label(transaction: tuple[str, ...], label: str) -> tuple[str, ...]:
    """Return the labels of a transaction after one more statement."""
    if label in transaction or len(transaction) >= MAX_TRANSACTION_LABELS:
        return transaction
    return (*transaction, label)


@lru_cache(maxsize=4096)
def _mask_segments(text: bytes, max_names: int) -> str:
    parts = _SEPARATORS.split(text.decode("latin-1"))
    last = len(parts) - 1
    for index in range(0, len(parts), 2):
        if not parts[index]:
            continue
        is_cut = index == last and len(text) == MAX_NAME_BYTES
        match = _NAME.fullmatch(parts[index]) if max_names > 0 and not is_cut else None
        if match and len(match[1]) <= _MAX_SEGMENT_CHARS:
            parts[index] = f"{match[1]}{match[2]}*" if match[2] else match[1]
            max_names -= 1
        else:
            parts[index] = "*"
    return shorten(_REPEATED_VALUES.sub("*", "".join(parts)), MAX_LABEL_CHARS - 20)
