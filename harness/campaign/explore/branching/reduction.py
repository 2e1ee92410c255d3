"""Reduces a finding of the branching search to the faults that it needs.

Only whole faults are removed. The seed, the settings and the times stay, because a simulation that is changed
in any other way takes another course. `chaos shrink` goes further, at a much higher cost.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from ....api.schedule import Fault

Faults = tuple[Fault, ...]
MAX_RUNS = 80


def reduce_faults(
    faults: Faults, shows_anomaly: Callable[[Faults], bool], may_continue: Callable[[], bool]
) -> tuple[Faults, bool]:
    """Return the fewest faults that were seen to show the anomaly, and True if each of them was shown to be
    needed. That may take more than `MAX_RUNS` runs, or more time than `may_continue` allows.
    """
    harmless: set[tuple[int, ...]] = set()
    kept, runs = tuple(range(len(faults))), 0
    size = len(kept)
    while kept:
        for candidate in _list_smaller(kept, size):
            if candidate in harmless:
                continue
            if runs >= MAX_RUNS or not may_continue():
                return tuple(faults[position] for position in kept), False
            runs += 1
            if shows_anomaly(tuple(faults[position] for position in candidate)):
                kept, size = candidate, min(size, len(candidate))
                break
            harmless.add(candidate)
        else:
            if size == 1:
                break
            size //= 2
    return tuple(faults[position] for position in kept), True


def _list_smaller(kept: tuple[int, ...], size: int) -> Iterator[tuple[int, ...]]:
    """Yield `kept` without each group of `size` faults. Late faults come first, since they may follow the anomaly."""
    for end in range(len(kept), 0, -size):
        yield kept[: max(0, end - size)] + kept[end:]
