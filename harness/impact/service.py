"""Measures how well a system served its clients: the outages of reads and writes, and the latency."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from weakref import WeakKeyDictionary

from ..api import registry
from ..api.checker import CheckContext
from ..api.expiry import AWAY
from ..api.formatting import MAX_NAMES
from ..api.history.history import History
from ..api.impact import FaultSpan, Impact, Latency, Outage, Period
from ..api.workload import Workload
from ..histories.fault_intervals import find_fault_intervals
from .latency import MIN_SAMPLES, SETTLING, measure_latencies
from .outages import MIN_OUTAGE, Frame, Request, Stream, Wait
from .records import Transit
from .spans import SECOND, Span, Spans, to_seconds
from .traffic import KINDS, Traffic, sort_traffic

_MEASURED: WeakKeyDictionary[History, dict[tuple[str, int, int], Impact]] = WeakKeyDictionary()
"""The checker `availability` and the run's result need the same figures."""


def measure_run(history: History, context: CheckContext) -> Impact:
    """Return the outages and the latencies of a history that is being checked."""
    measured = _MEASURED.setdefault(history, {})
    key = context.workload, context.main_end_ns, context.concurrency
    if key not in measured:
        measured[key] = measure_service(
            history,
            end_ns=context.main_end_ns,
            clients=context.concurrency,
            kinds=get_kinds(context),
            slow_consumers=_get_workload(context).slow_consumers,
        )
    return measured[key]


def measure_end_to_end(history: History, spans: Iterable[tuple[int, int]]) -> Latency | None:
    """Return the latency outside faults, given when each input was sent and when its result was seen."""
    traffic = Traffic(transits=[Transit(Span(*span)) for span in spans])
    faults = (span for _, _, span in _list_faults(history, history.end_ns))
    return next(iter(measure_latencies(traffic, faults)), None)


def get_kinds(context: CheckContext) -> Mapping[str, str]:
    """Map the names of the operations that are measured to their kinds."""
    return {**KINDS, **_get_workload(context).operation_kinds}


def _get_workload(context: CheckContext) -> Workload | type[Workload]:
    if context.workload not in registry.list_names("workloads"):
        return Workload
    workload: Workload = registry.load("workloads", context.workload)
    return workload


def measure_service(
    history: History,
    *,
    end_ns: int = 0,
    clients: int = 1,
    kinds: Mapping[str, str] = KINDS,
    background: Collection[str] = (),
    slow_consumers: bool = False,
) -> Impact:
    """Return the outages and the latencies of the operations before `end_ns`, or of all.

    `background` names the kinds of fault that belong to the environment, such as a slow link between regions.
    `slow_consumers` is the attribute of `Workload`.
    """
    end = end_ns or history.end_ns
    start = min(end, history.operations[0].start) if history.operations else end
    faults = [each for each in _list_faults(history, end) if each[0] not in background]
    frame = Frame(start, end, Spans(span for _, _, span in faults), clients, _find_stopped(history))
    traffic = sort_traffic(history.operations, frame, kinds)
    traffic.disruptions += [span for kind, _, span in faults if kind == AWAY]

    writes = _Side("write", frame, traffic.writes, traffic.reads)
    writes.drop_planned(Spans(traffic.disruptions))
    reads = _Side("read", frame, traffic.reads, traffic.writes)
    if slow_consumers:
        reads.obstacle = "the consumers are slow on purpose"
        traffic.transits = [Transit(each.span) for each in traffic.transits]
    else:
        reads.add_consumers(traffic)
    outcomes = {"writes": writes.conclude(reads), "reads": reads.conclude(writes)}
    outages = {name: each for name, each in outcomes.items() if isinstance(each, Outage)}
    unmeasured = {name: each for name, each in outcomes.items() if isinstance(each, str)}

    disturbed = (*frame.faults, *writes.down, *reads.down)
    latencies = measure_latencies(traffic, disturbed)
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


def _find_stopped(history: History) -> dict[str, Spans]:
    stopped: dict[str, list[Span]] = {}
    for fault in find_fault_intervals(history):
        for node in fault.targets if fault.pauses_or_stops_target_nodes else ():
            stopped.setdefault(node, []).append(Span(fault.earliest_start, fault.end or history.end_ns))
    return {node: Spans(spans) for node, spans in stopped.items()}


class _Side:
    """The evidence about the reads, or about the writes."""

    def __init__(self, noun: str, frame: Frame, requests: list[Request], others: list[Request]) -> None:
        self._noun = noun
        self._frame = frame
        self._requests = list(requests)
        self._stream = Stream(requests, frame, others)
        self._waits = list(self._stream.find_waits())
        self.obstacle = ""

    def drop_planned(self, disruptions: Spans) -> None:
        """Drop the waits outside faults that the workload's own crashes and stalls explain."""

        def follows(causes: Spans, wait: Wait) -> bool:
            return causes.overlaps(wait.span.start - SETTLING, wait.span.end)

        self._waits = [
            w for w in self._waits if follows(self._frame.faults, w) or not follows(disruptions, w)
        ]

    def add_consumers(self, traffic: Traffic) -> None:
        """Add the polls that failed, and the acknowledged records that waited for a consumer."""
        deliveries = Stream(traffic.deliveries, self._frame)
        if deliveries.usual > MIN_OUTAGE and self._frame.faults:
            self.obstacle = "the consumers lag even without a fault"
            return
        self._requests += [*traffic.deliveries, *(poll for poll in traffic.polls if not poll.is_empty)]
        planned = Spans((span.start - SECOND, span.end + SECOND) for span in traffic.disruptions)
        for wait in (*Stream(traffic.polls, self._frame).find_waits(), *deliveries.find_waits()):
            start, end = wait.span
            if self._frame.faults.overlaps(start - SETTLING, end) or (self._frame.faults and not planned):
                is_planned = planned.overlaps(start, start)
                self._waits.append(wait._replace(is_proven=wait.is_proven and not is_planned))

    @property
    def down(self) -> Spans:
        return Spans((wait.span for wait in self._waits if wait.is_proven), max_gap=MIN_OUTAGE // 2)

    def conclude(self, other: _Side) -> Outage | str:
        """Return the outage, or the reason why it was not measured."""
        if self.obstacle or not self._requests:
            return self.obstacle or f"the main phase has no {self._noun} operation"
        down = self.down
        partial = Spans(self._stream.find_partial(down))
        both = Spans((*down, *partial))
        if not both and all(request.error for request in self._requests):
            return f"no {self._noun} succeeded"
        doubtful = (wait.span for wait in self._waits if not wait.is_proven)
        unobserved = Spans((*doubtful, *self._list_untried(other))).subtract(both)
        unobserved = Spans(span for span in unobserved if span.end - span.start >= MIN_OUTAGE)
        if unobserved and not both:
            return f"for {to_seconds(unobserved.total):.1f} s, no {self._noun} showed the system's state"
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
        """Yield the faults, and the outages of the other side, during which this side had no request.

        Clients that are blocked in writes do not read, and a partition without new records delivers none.
        """
        if not self._frame.faults:
            return
        units: dict[str, list[tuple[int, int]]] = {}
        for request in self._requests:
            units.setdefault(request.unit, []).append((request.start, request.end))
        tried = {unit: Spans(spans) for unit, spans in units.items()}
        yield from (
            fault
            for fault in self._frame.faults
            if not any(spans.overlaps(*fault) for spans in tried.values())
        )
        for unit, (start, end), _ in (wait for wait in other._waits if wait.is_proven):
            margin = (end - start) // 4
            candidates = [tried[unit]] if unit and unit in tried else tried.values()
            if not any(spans.overlaps(start + margin, end - margin) for spans in candidates):
                yield Span(start, end)
