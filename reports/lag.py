"""The consumer lag chart, with one line per consumer group.

Lag is the number of acknowledged records not yet delivered to the group, summed over all partitions. It
compares the offsets of sends with the highest offset per partition in `poll` (with a `group`), `consume`,
`transfer` and `sink`.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

import msgspec

from ..harness.api.history.ops import Operation
from .faults import FaultBand

POINTS = 400
WIDTH, HEIGHT = 1000, 120
MAX_LINES = 6
NAMES = {"consume": "the group", "transfer": "the pipelines", "sink": "the sink"}


class Line(msgspec.Struct, frozen=True):
    """One consumer's line in the lag chart, in plot coordinates. `most` is the consumer's maximum lag and
    `last` is its final lag, both in records.
    """

    name: str
    points: str
    most: int
    last: int


class Shade(msgspec.Struct, frozen=True):
    x: float
    width: float


class Lag(msgspec.Struct, frozen=True):
    lines: list[Line]
    shades: list[Shade]
    top: int
    """The lag at the top edge of the chart."""
    seconds: float


def build_lag_chart(operations: Sequence[Operation], bands: Sequence[FaultBand], end_us: int) -> Lag | None:
    """Lay out the consumer lag chart, or return None if no sent record was consumed."""
    series = _compute_consumer_lag_over_time(operations)
    if not series or end_us <= 0:
        return None
    top = max(1, max(value for of in series.values() for _, value in of))
    chosen = sorted(series, key=lambda name: -max(v for _, v in series[name]))[:MAX_LINES]
    return Lag(
        lines=[
            Line(
                name,
                _format_lag_series_as_svg_points(series[name], end_us, top),
                max(v for _, v in series[name]),
                series[name][-1][1],
            )
            for name in sorted(chosen)
        ],
        shades=[_make_shaded_area_for_fault(band, end_us) for band in bands],
        top=top,
        seconds=end_us / 1_000_000,
    )


def _compute_consumer_lag_over_time(operations: Sequence[Operation]) -> dict[str, list[tuple[int, int]]]:
    """Return each consumer's lag over time, as (time in microseconds, lag) pairs with one pair per
    operation that changed the lag.
    """
    ends: dict[str, int] = {}
    stands: dict[str, dict[str, int]] = {}
    found: dict[str, list[tuple[int, int]]] = {}
    done = [o for o in operations if o.completion is not None]
    for operation in sorted(done, key=lambda o: o.completion.index if o.completion else 0):
        assert operation.completion is not None
        sent = list(_iter_end_offsets(operation))
        for partition, end in sent:
            ends[partition] = max(ends.get(partition, 0), end)
        who = _get_consumer_name(operation)
        if who is not None:
            mine = stands.setdefault(who, {})
            for partition, offset in _iter_delivered_offsets(operation):
                mine[partition] = max(mine.get(partition, 0), offset + 1)
        for name in stands if sent else [who] if who is not None else []:
            behind = sum(max(0, end - stands[name].get(p, 0)) for p, end in ends.items())
            found.setdefault(name, []).append((operation.completion.time // 1_000, behind))
    return {name: of for name, of in found.items() if stands[name] and ends}


def _iter_end_offsets(operation: Operation) -> Iterator[tuple[str, int]]:
    assert operation.completion is not None
    if operation.f != "send" or operation.outcome != "ok":
        return
    extra = operation.completion.extra
    offsets = extra.get("offsets") or [extra.get("offset")]
    for offset in offsets:
        if isinstance(offset, int):
            yield str(operation.invoke.key), offset + 1


def _get_consumer_name(operation: Operation) -> str | None:
    assert operation.completion is not None
    group = operation.completion.extra.get("group")
    if operation.f == "poll":
        return None if group is None else f"group {group}"
    return NAMES.get(operation.f)


def _iter_delivered_offsets(operation: Operation) -> Iterator[tuple[str, int]]:
    assert operation.completion is not None
    value: Any = operation.completion.value
    if operation.f == "transfer":
        committed = operation.completion.extra.get("outcome") == "committed"
        value = value.get("inputs") if committed and isinstance(value, dict) else None
    for row in value if isinstance(value, list) else ():
        if isinstance(row, list) and len(row) >= 2 and isinstance(row[1], int):
            yield str(row[0]), row[1]


def _format_lag_series_as_svg_points(series: Sequence[tuple[int, int]], end_us: int, top: int) -> str:
    """Return the SVG points of a step line, downsampled to `POINTS` buckets by keeping each bucket's
    maximum.
    """
    highest: dict[int, int] = {}
    for time, value in series:
        place = min(POINTS, time * POINTS // end_us)
        highest[place] = max(highest.get(place, 0), value)
    points: list[str] = []
    before: int | None = None
    for place, value in highest.items():
        x, y = place * WIDTH / POINTS, HEIGHT - value * HEIGHT / top
        if before is not None:
            points.append(f"{x:.1f},{HEIGHT - before * HEIGHT / top:.1f}")
        points.append(f"{x:.1f},{y:.1f}")
        before = value
    return " ".join(points)


def _make_shaded_area_for_fault(band: FaultBand, end_us: int) -> Shade:
    width = (min(band.end, end_us) - band.start) * WIDTH / end_us
    return Shade(round(band.start * WIDTH / end_us, 1), round(max(1.0, width), 1))
