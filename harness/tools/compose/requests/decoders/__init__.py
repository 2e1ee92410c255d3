"""The decoders, which reduce the bytes of a connection to the shapes of its requests.

They run in a helper container, so they import only the standard library and `LIBRARIES`.
docs/reference/request-shapes.md describes what each one keeps.
"""

from __future__ import annotations

from ..shapes import MAX_NAMES, Decoder
from .recognition import RecognizingDecoder

__all__ = ["LIBRARIES", "MAX_NAMES", "create_decoder"]

LIBRARIES: tuple[str, ...] = ("hpack",)
"""The import names of the pure-Python packages that the decoders need."""


def create_decoder(max_names: int = MAX_NAMES) -> Decoder:
    """Return a decoder for a new TCP connection, which recognizes the protocol from its first bytes.

    A shape keeps at most `max_names` segments of each path, key, queue or topic. With 0, it keeps none.
    """
    return RecognizingDecoder(max_names)
