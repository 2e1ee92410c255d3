"""How a system's timeouts change the default length and load of a run."""

from __future__ import annotations

import msgspec


class Pace(msgspec.Struct, frozen=True, kw_only=True):
    """Multiples of the default time limit and of the default rate. Longer timeouts need a longer run to see
    the same failures, and a lower rate keeps its cost the same.
    """

    time: float = 1.0
    rate: float = 1.0
