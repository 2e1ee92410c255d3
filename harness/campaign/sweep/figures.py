"""The loss, the outages and the latency of several runs, each as a median with its range over the seeds."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from enum import Enum, auto
from math import isclose
from statistics import median
from typing import Any, Literal

import msgspec

from ...api.impact import Impact

LOST = "writes lost"
WRITE_OUTAGE = "write outage"
READ_OUTAGE = "read outage"
MIN_DIFFERENCE = 0.1
"""The share by which two figures must differ. The range of a few seeds can be narrow by chance."""

Kind = Literal["loss", "outage", "latency", "workload"]


class Figure(msgspec.Struct, frozen=True, omit_defaults=True):
    """One measure over the runs that could measure it."""

    kind: Kind
    unit: str
    runs: int
    median: float
    low: float
    high: float
    partial: bool = False
    """For an outage, True if some requests were served during most of it."""
    at_least: bool = False
    """For an outage, True if it may have been longer than a run could measure."""
    largest: int | None = None
    longest_s: float | None = None
    """For the loss, the most writes and the most seconds of writes that one fault lost in any run."""

    def format_median(self) -> str:
        return f"{'at least ' * self.at_least}{self._format(self.median)} {self.unit}".strip()

    def format_range(self, separator: str = "–") -> str:
        """Return the lowest and the highest value, or an empty string if they look the same."""
        low, high = self._format(self.low), self._format(self.high)
        return "" if low == high else f"{low}{separator}{high}"

    def format_longest(self) -> str:
        """Return the most seconds of writes that one fault lost, or an empty string if that tells nothing."""
        return f"{self.longest_s:.1f} s of writes" if (self.longest_s or 0) >= 0.1 else ""

    def _format(self, value: float) -> str:
        if abs(value) >= 100:
            return f"{value:,.0f}"
        if 0 < abs(value) < 0.1:
            return f"{value:.1g}"
        return f"{value:.1f}" if self.unit in ("s", "ms") and value else f"{value:.3g}"


class Change(Enum):
    LOWER = auto()
    HIGHER = auto()
    SAME = auto()
    UNCLEAR = auto()
    """The figures differ, but by no more than they vary between seeds."""
    UNMEASURED = auto()


def compare_figures(before: Figure | None, after: Figure | None) -> Change:
    """Return how `after` differs from `before`. A difference counts only if it exceeds both ranges."""
    if before is None or after is None:
        return Change.UNMEASURED
    if (before.runs == 1) != (after.runs == 1):
        return Change.UNCLEAR  # Only one of them has a range.
    lower, higher = sorted((before, after), key=lambda each: each.median)
    if isclose(lower.median, higher.median, rel_tol=MIN_DIFFERENCE):
        is_same = isclose(lower.high, higher.high, rel_tol=MIN_DIFFERENCE)
        return Change.SAME if is_same and not (lower.at_least or higher.at_least) else Change.UNCLEAR
    spread = max(each.high - each.low for each in (before, after))
    # An outage that may have been longer cannot be called the shorter one.
    if higher.median - lower.median <= spread or lower.high >= higher.low or lower.at_least:
        return Change.UNCLEAR
    return Change.HIGHER if higher is after else Change.LOWER


def summarize_impacts(impacts: Iterable[Impact]) -> dict[str, Figure]:
    """Return the figures of some runs by name, without those that no run measured."""
    by_name: dict[str, list[Figure]] = {}
    for impact in impacts:
        for name, figure in _list_figures(impact):
            by_name.setdefault(name, []).append(figure)
    return {name: _merge(figures) for name, figures in by_name.items()}


def _list_figures(impact: Impact) -> Iterator[tuple[str, Figure]]:
    def single(kind: Kind, unit: str, value: float, **details: Any) -> Figure:
        return Figure(kind, unit, 1, value, value, value, **details)

    if loss := impact.loss:
        lost = single(
            "loss",
            "",
            loss.writes,
            largest=loss.largest,
            longest_s=loss.longest_s,
            at_least=loss.is_lower_bound,
        )
        yield LOST, lost
    for name, outage in ((WRITE_OUTAGE, impact.writes), (READ_OUTAGE, impact.reads)):
        if outage is None:
            continue
        partial = outage.partial_s > outage.total_s / 2
        # Most runs end during some fault. That leaves the cost open only if no longer outage has ended.
        longest = max(outage.periods, key=lambda each: each.end_s - each.start_s, default=None)
        at_least = outage.unobserved_s > 0 or (longest is not None and longest.unfinished)
        yield name, single("outage", "s", outage.total_s, partial=partial, at_least=at_least)
    for latency in impact.latencies:
        yield f"{latency.operation} latency", single("latency", "ms", latency.median_ms)
    for measure in impact.measures:
        if measure.value is not None:
            yield measure.name, single("workload", measure.unit, measure.value)


def _merge(figures: list[Figure]) -> Figure:
    values = [each.median for each in figures]
    seconds = [each.longest_s for each in figures if each.longest_s is not None]
    return msgspec.structs.replace(
        figures[0],
        runs=len(values),
        median=round(median(values), 4),
        low=min(values),
        high=max(values),
        largest=max((each.largest for each in figures if each.largest is not None), default=None),
        longest_s=max(seconds) if len(seconds) == len(figures) else None,
        partial=any(values) and all(each.partial for each in figures if each.median),
        at_least=any(each.at_least for each in figures),
    )
