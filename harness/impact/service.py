"""Measures how well a system served its clients: the outages of reads and writes, and the latency."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from math import ceil

from ..api.expiry import AWAY
from ..api.formatting import MAX_NAMES
from ..api.history.history import History
from ..api.impact import END_TO_END, FaultSpan, Impact, Latency, Outage, Period
from ..histories.fault_intervals import find_fault_intervals
from .outages import MIN_OUTAGE, Frame, Stream, Wait
from .spans import SECOND, Span, Spans, to_seconds
from .traffic import KINDS, Request, Traffic, sort_traffic

MIN_SAMPLES = 5
SETTLING = SECOND
"""Requests are still slow for a moment after a fault or an outage."""


def measure_service(
    history: History,
    *,
    end_ns: int = 0,
    clients: int = 1,
    kinds: Mapping[str, str] = KINDS,
    background: Collection[str] = (),
) -> Impact:
    """Return the outages and the latencies of the operations before `end_ns`, or of all.

    `background` names the kinds of fault that belong to the environment, such as a slow link between regions.
    """
    end = end_ns or history.end_ns
    start = min(end, history.operations[0].start) if history.operations else end
    faults = [each for each in _list_faults(history, end) if each[0] not in background]
    frame = Frame(start, end, Spans(span for _, _, span in faults), clients)
    traffic = sort_traffic(history.operations, end, kinds)
    traffic.disruptions += [span for kind, _, span in faults if kind == AWAY]

    writes = _Side("write", frame, traffic.writes)
    reads = _Side("read", frame, traffic.reads)
    reads.add_consumers(traffic)
    outcomes = {"writes": writes.conclude(reads), "reads": reads.conclude(writes)}
    outages = {name: each for name, each in outcomes.items() if isinstance(each, Outage)}
    unmeasured = {name: each for name, each in outcomes.items() if isinstance(each, str)}

    disturbed = (*frame.faults, *writes.down, *reads.down)
    latencies = _measure_latencies(traffic, Spans((span.start, span.end + SETTLING) for span in disturbed))
    if not latencies:
        unmeasured["latencies"] = f"no operation succeeded {MIN_SAMPLES} times outside faults"
    return Impact(
        start_s=to_seconds(start),
        end_s=to_seconds(end),
        faults=tuple(
            FaultSpan(to_seconds(span.start), to_seconds(span.end), f"{kind} {targets}".strip())
            for kind, targets, span in faults
        ),
        writes=outages.get("writes"),
        reads=outages.get("reads"),
        latencies=latencies,
        unmeasured=unmeasured,
    )


def get_percentile_ms(ordered: Sequence[int], share: float) -> float:
    """Return the nearest-rank percentile of sorted nanoseconds, in milliseconds."""
    return round(ordered[max(1, ceil(len(ordered) * share)) - 1] / 1e6, 3)


def _list_faults(history: History, end: int) -> Iterable[tuple[str, str, Span]]:
    """Yield the kind, the targets and the time of each fault."""
    if history.faults and not history.injected_faults:
        # The events of another tool do not say which of them heal.
        yield "faults", "", Span(history.faults[0].time, history.faults[-1].time)
    for fault in find_fault_intervals(history):
        if fault.earliest_start < end:
            is_instant = fault.fault_kind_definition.changes_cluster
            healed = fault.end or (fault.start if is_instant else end)
            count = len(fault.targets)
            targets = ", ".join(fault.targets) if count <= MAX_NAMES else f"{count} hosts"
            yield fault.kind, targets, Span(fault.earliest_start, min(healed, end))


class _Side:
    """The evidence about the reads, or about the writes."""

    def __init__(self, noun: str, frame: Frame, requests: list[Request]) -> None:
        self._noun = noun
        self._frame = frame
        self._requests = list(requests)
        self._stream = Stream(requests, frame)
        self._waits = list(self._stream.find_waits())
        self._obstacle = ""

    def add_consumers(self, traffic: Traffic) -> None:
        """Add the polls that failed, and the acknowledged records that waited for a consumer."""
        deliveries = Stream(traffic.deliveries, self._frame)
        if deliveries.usual > MIN_OUTAGE and self._frame.faults:
            self._obstacle = "the consumers lag even without a fault"
            return
        self._requests += [*traffic.deliveries, *(poll for poll in traffic.polls if not poll.is_empty)]
        planned = Spans((span.start - SECOND, span.end + SECOND) for span in traffic.disruptions)
        for wait in (*Stream(traffic.polls, self._frame).find_waits(), *deliveries.find_waits()):
            start, end = wait.span
            if not self._frame.faults.overlaps(start - SETTLING, end):
                if planned or not self._frame.faults:
                    continue
            is_planned = planned.overlaps(start, start)
            self._waits.append(wait._replace(is_proven=wait.is_proven and not is_planned))

    @property
    def down(self) -> Spans:
        return Spans(wait.span for wait in self._waits if wait.is_proven)

    def conclude(self, other: _Side) -> Outage | str:
        """Return the outage, or the reason why it was not measured."""
        if self._obstacle or not self._requests:
            return self._obstacle or f"the workload has no {self._noun} that shows it"
        down = self.down
        partial = Spans(self._stream.find_partial(down))
        both = Spans((*down, *partial))
        if not both and all(request.error for request in self._requests):
            return f"no {self._noun} succeeded"
        doubtful = (wait.span for wait in self._waits if not wait.is_proven)
        unobserved = Spans((*doubtful, *self._list_untried(other))).subtract(both)
        unobserved = Spans(span for span in unobserved if span.end - span.start >= MIN_OUTAGE)
        if unobserved and not both:
            return f"for {to_seconds(unobserved.total):.1f} s, too few {self._noun}s tested the system"
        periods = [
            Period(to_seconds(start), to_seconds(end), spans is partial, self._frame.end - end < MIN_OUTAGE)
            for spans in (down, partial)
            for start, end in spans
        ]
        return Outage(
            total_s=to_seconds(both.total),
            longest_s=to_seconds(max((end - start for start, end in both), default=0)),
            periods=tuple(sorted(periods, key=lambda period: period.start_s)),
            unobserved_s=to_seconds(unobserved.total),
        )

    def _list_untried(self, other: _Side) -> Iterable[Span]:
        """Yield the outages of the other side during which this side had no request.

        Clients that are blocked in writes do not read, and a partition without new records delivers none.
        """
        waits: list[Wait] = [wait for wait in other._waits if wait.is_proven]
        if not waits:
            return
        units: dict[str, list[tuple[int, int]]] = {}
        for request in self._requests:
            units.setdefault(request.unit, []).append((request.start, request.end))
        tried = {unit: Spans(spans) for unit, spans in units.items()}
        for unit, (start, end), _ in waits:
            margin = (end - start) // 4
            candidates = [tried[unit]] if unit and unit in tried else tried.values()
            if not any(spans.overlaps(start + margin, end - margin) for spans in candidates):
                yield Span(start, end)


def _measure_latencies(traffic: Traffic, disturbed: Spans) -> tuple[Latency, ...]:
    samples: list[tuple[str, list[int]]] = []
    for requests in (traffic.writes, traffic.reads):
        by_name: dict[str, list[int]] = {}
        for request in requests:
            if request.error is None and not disturbed.overlaps(request.start, request.end):
                by_name.setdefault(request.name, []).append(request.end - request.start)
        samples += sorted(by_name.items(), key=lambda each: -len(each[1]))
    results = [end - start for start, end in traffic.results if not disturbed.overlaps(start, end)]
    samples.insert(0 if traffic.has_pipeline else len(samples), (END_TO_END, results))
    return tuple(_summarize(name, sorted(times)) for name, times in samples if len(times) >= MIN_SAMPLES)


def _summarize(name: str, ordered: list[int]) -> Latency:
    median, high = get_percentile_ms(ordered, 0.5), get_percentile_ms(ordered, 0.99)
    return Latency(operation=name, median_ms=median, p99_ms=high, samples=len(ordered))
