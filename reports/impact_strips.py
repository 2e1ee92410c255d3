"""The picture that begins a sweep's page: each cell's faults, outages and lost writes on one time axis."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import count
from typing import NamedTuple

from ..harness.api.formatting import format_count
from ..harness.api.impact import FaultSpan, Impact, LostWrites, Period
from ..harness.campaign.sweep.cells import Cell

MAX_TICKS = 6


class Bar(NamedTuple):
    """A period, with its position in percent of the axis."""

    left: float
    width: float
    title: str
    partial: bool


class Lane(NamedTuple):
    style: str
    label: str
    total: str
    bars: list[Bar]


class Strip(NamedTuple):
    cell: Cell
    seed: int
    lanes: list[Lane]


class Picture(NamedTuple):
    strips: list[Strip]
    ticks: dict[int, float]
    """The position of each labelled second."""


def draw_strips(cells: Sequence[Cell]) -> Picture | None:
    """Return a strip for the worst run of each cell. Time counts from the start of each run's workload."""
    samples = [(cell, cell.worst) for cell in cells if cell.worst]
    if not samples:
        return None
    axis_s = max(1.0, *(each.impact.end_s - each.impact.start_s for _, each in samples))
    steps = (digit * 10**power for power in count() for digit in (1, 2, 5))
    step = next(each for each in steps if axis_s / each <= MAX_TICKS)
    return Picture(
        [Strip(cell, each.seed, list(_draw_lanes(each.impact, axis_s))) for cell, each in samples],
        {second: round(100 * second / axis_s, 2) for second in range(0, int(axis_s) + 1, step)},
    )


def _draw_lanes(impact: Impact, axis_s: float) -> Iterator[Lane]:
    def draw(spans: Iterable[tuple[FaultSpan | Period | LostWrites, str]]) -> list[Bar]:
        bars = []
        for span, title in spans:
            start, end = span.start_s - impact.start_s, span.end_s - impact.start_s
            left, right = (round(100 * min(max(each / axis_s, 0), 1), 2) for each in (start, end))
            partial = isinstance(span, Period) and span.partial
            bars.append(Bar(left, round(right - left, 2), f"{title}, {start:.1f} to {end:.1f} s", partial))
        return bars

    faults = draw((each, each.label) for each in impact.faults)
    yield Lane("injected", "faults", str(len(faults) or "none"), faults)
    for label, outage in (("write outage", impact.writes), ("read outage", impact.reads)):
        if outage is None:
            yield Lane("unmeasured", label, "not measured", [])
        else:
            total = f"{'≥ ' * outage.is_lower_bound}{outage.total_s:.1f} s"
            yield Lane("outage", label, total, draw((each, label) for each in outage.periods))
    if impact.loss is None:
        yield Lane("unmeasured", "writes lost", "not measured", [])
    else:
        bars = draw((each, f"{format_count(each.writes, 'write')} lost") for each in impact.loss.groups)
        yield Lane("loss", "writes lost", str(impact.loss.writes or "none"), bars)
