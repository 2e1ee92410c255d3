"""The picture that begins a sweep's page: each cell's faults, outages and lost writes on one time axis."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import count
from typing import NamedTuple

from ..harness.api.impact import Impact
from ..harness.campaign.sweep.cells import Cell
from .service import build_service_lanes

MAX_TICKS = 6


class Bar(NamedTuple):
    """A period, with its position in percent of the axis."""

    left: float
    width: float
    title: str
    state: str


class Lane(NamedTuple):
    label: str
    figure: str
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
    def draw(start_s: float, end_s: float, text: str, state: str) -> Bar:
        start, end = start_s - impact.start_s, end_s - impact.start_s
        left, right = (round(100 * min(max(each / axis_s, 0), 1), 2) for each in (start, end))
        return Bar(left, round(right - left, 2), f"{text}, {start:.1f} to {end:.1f} s", state)

    faults = [draw(each.start_s, each.end_s, each.label, "injected") for each in impact.faults]
    yield Lane("faults", str(len(faults) or "none"), faults)
    for lane in build_service_lanes(impact):
        bars = [draw(each.start_s, each.end_s, each.text, each.state) for each in lane.stretches]
        yield Lane(lane.name, lane.figure, bars)
