"""Measures the latency of operations, and of whole pipelines, outside faults and outages."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import chain, zip_longest
from math import ceil

from ..api.impact import END_TO_END, Latency
from .outages import MIN_OUTAGE, Request
from .spans import SECOND, Span, Spans
from .traffic import Traffic

MIN_SAMPLES = 5
SETTLING = SECOND
"""Requests are still slow for a moment after a fault or an outage."""


def measure_latencies(traffic: Traffic, disturbances: Iterable[Span]) -> tuple[Latency, ...]:
    """Return that of a pipeline, then those of the commonest write and read, and then the others."""
    disturbed = Spans((start, end + SETTLING) for start, end in disturbances)
    writes, reads = _measure_requests(traffic.writes, disturbed), _measure_requests(traffic.reads, disturbed)
    times = [
        end - start - paused
        for (start, end), paused in traffic.transits
        if not disturbed.overlaps(start, end)
    ]
    if traffic.disruptions:
        # A crash that the workload plans is a fault too, but the history does not show when it is over.
        limit = MIN_OUTAGE + min(times, default=0)
        times = [time for time in times if time < limit]
    whole = _summarize(END_TO_END, times)
    single = chain.from_iterable(zip_longest(writes, reads))
    return tuple(filter(None, (whole, *single) if traffic.has_pipeline else (*single, whole)))


def get_percentile_ms(ordered: Sequence[int], share: float) -> float:
    """Return the nearest-rank percentile of sorted nanoseconds, in milliseconds."""
    return round(ordered[max(1, ceil(len(ordered) * share)) - 1] / 1e6, 3)


def _measure_requests(requests: Iterable[Request], disturbed: Spans) -> list[Latency | None]:
    times: dict[str, list[int]] = {}
    for request in requests:
        if request.error is None and not disturbed.overlaps(request.start, request.end):
            times.setdefault(request.name, []).append(request.end - request.start)
    return [_summarize(name, times[name]) for name in sorted(times, key=lambda name: -len(times[name]))]


def _summarize(name: str, times: list[int]) -> Latency | None:
    if len(times) < MIN_SAMPLES:
        return None
    ordered = sorted(times)
    median, high = get_percentile_ms(ordered, 0.5), get_percentile_ms(ordered, 0.99)
    return Latency(operation=name, median_ms=median, p99_ms=high, samples=len(ordered))
