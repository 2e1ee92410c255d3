"""When writes, reads and output were served, stopped or unobserved, for the pictures of runs and sweeps."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Literal

import msgspec

from ..harness.api.formatting import format_count
from ..harness.api.impact import Impact, Outage, Period
from .impact import NOT_MEASURED

State = Literal["served", "unobserved", "partial", "stopped", "lost"]


class Stretch(msgspec.Struct, frozen=True):
    """A period of one state, in seconds since the start of the run."""

    start_s: float
    end_s: float
    state: State
    text: str


class ServiceLane(msgspec.Struct, frozen=True):
    name: str
    figure: str
    """The longest outage, or the number of lost writes."""
    stretches: list[Stretch]
    """In the order of drawing, so that later ones cover earlier ones."""


def build_service_lanes(impact: Impact) -> list[ServiceLane]:
    """Return the lanes of the writes, the reads, the output if the workload has one, and the lost writes."""
    lanes = [_build_lane("writes", impact, impact.writes), _build_lane("reads", impact, impact.reads)]
    periods = impact.reads.periods if impact.reads else ()
    if any(each.is_output for each in periods) or any(span.output for span in impact.faults):
        lanes.append(_build_lane("output", impact, impact.reads))
    if impact.loss is None:
        return [*lanes, ServiceLane("writes lost", NOT_MEASURED, [])]
    lost = [
        Stretch(each.start_s, each.end_s, "lost", f"{format_count(each.writes, 'write')} lost")
        for each in impact.loss.groups
    ]
    count = f"≥ {impact.loss.writes}" if impact.loss.is_lower_bound else str(impact.loss.writes or "none")
    return [*lanes, ServiceLane("writes lost", count, lost)]


def _build_lane(name: str, impact: Impact, outage: Outage | None) -> ServiceLane:
    if outage is None:
        return ServiceLane(name, NOT_MEASURED, [])

    def select(periods: Iterable[Period]) -> list[Period]:
        return [each for each in periods if each.is_output == (name == "output")]

    stops, gaps = select(outage.periods), select(outage.unobserved)
    # Runs before 0.13 say for how long nothing was observed, but not when.
    is_located = bool(outage.unobserved) or not outage.unobserved_s
    stretches = [
        Stretch(impact.start_s, impact.end_s, "served", f"{name} served")
        if is_located
        else Stretch(impact.start_s, impact.end_s, "unobserved", "partly unobserved"),
        *(Stretch(each.start_s, each.end_s, "unobserved", "not observed") for each in gaps),
        *_list_stops(name, stops),
    ]
    longest = min(outage.longest_s, max((each.seconds for each in stops), default=0))
    is_lower_bound = bool(gaps) or not is_located or any(each.unfinished for each in stops)
    if not longest:
        return ServiceLane(name, "no outage seen" if is_lower_bound else "no outage", stretches)
    return ServiceLane(name, f"{'≥ ' * is_lower_bound}{longest:.1f} s", stretches)


def _list_stops(name: str, periods: Iterable[Period]) -> Iterator[Stretch]:
    for each in sorted(periods, key=lambda period: not period.partial):
        text = (
            f"{'some ' * each.partial}{name} stopped for {'at least ' * each.unfinished}{each.seconds:.1f} s"
        )
        ending = ", until the fault ended" * each.until_healed
        yield Stretch(each.start_s, each.end_s, "partial" if each.partial else "stopped", text + ending)
