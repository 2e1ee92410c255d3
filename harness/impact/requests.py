"""Bounds the outages of shards that have no probe, by the workload's own requests.

A *trouble* is a request that failed, or waited for a second. Nothing says which keys share a shard, so a
success at another key proves nothing. A trouble therefore puts its key *in doubt*, from the key's last
success until its next. Doubt widens only the upper bound, because another node might have served the request.
"""

from __future__ import annotations

import re
from bisect import bisect_left, bisect_right
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from itertools import accumulate
from math import inf
from typing import NamedTuple

from msgspec.structs import replace

from ..api.history.ops import Operation
from ..api.probes import Wait
from .disturbances import LANDING, Disturbances, find_longest_delay
from .outages import MIN_OUTAGE, UNPROBED, Backlog, Gap
from .spans import NEVER, Span, Spans
from .traffic import Request

CONDITIONAL = frozenset({"cas", "acquire", "txn", "transfer"})
"""The operations that a healthy server may reject."""
_NUMBER = re.compile(r"\d+")


class Trouble(NamedTuple):
    wait: Span
    request: Request
    fault: Span | None
    """The latest fault at a node that had begun, if any."""


class Successes:
    """The times at which some work succeeded."""

    def __init__(self, waits: Iterable[Wait] = ()) -> None:
        served = sorted((wait.start, wait.done) for wait in waits if wait.done is not None)
        self._starts = [start for start, _ in served]
        self._next = [*accumulate((done for _, done in reversed(served)), min)][::-1]
        self._times = sorted(done for _, done in served)

    def find_silence(self, time: int) -> Span:
        """Return the time from the last success before `time` until the first of work that began after it."""
        before, after = bisect_right(self._times, time), bisect_left(self._starts, time)
        return Span(
            self._times[before - 1] if before else -NEVER,
            self._next[after] if after < len(self._next) else NEVER,
        )


class Doubts:
    """Finds the times in which a shard may have been down although the `probes` of each kind were served."""

    def __init__(
        self,
        requests: Sequence[Request],
        probes: Mapping[str, Backlog],
        faults: Disturbances,
        span: Span,
        *,
        has_one_shard: bool = False,
        is_log: bool = False,
    ) -> None:
        self._faults, self._span = faults, span
        self._has_one_shard, self._is_log = has_one_shard, is_log
        self._troubles = list(_list_troubles(requests, faults.at_nodes, span.end))
        requests = requests if self._troubles else ()

        self._by_kind = _index((request.kind, request.wait) for request in requests)
        self._by_key = _index(((r.kind, key), r.wait) for r in requests for key in r.list_keys())
        prompt = (r for r in requests if _measure(r.get_span(span.end)) < MIN_OUTAGE)
        self._by_slot = _index(((r.kind, self._get_slot(r)), r.wait) for r in prompt)

        # The silence around each trouble shows whether its shard was down, or only the way to it.
        silences = {kind: list(_list_silences(backlog)) for kind, backlog in probes.items()}
        self._probed_outages = {
            kind: Spans((start, end + MIN_OUTAGE) for _, (start, end) in found if end - start >= MIN_OUTAGE)
            for kind, found in silences.items()
        }
        found = [(one.wait.start, self._find_silence(one, one.request.kind)) for one in self._troubles]
        found += [silence for of_kind in silences.values() for silence in of_kind]
        self._detours = Spans((time, time + 1) for time, silence in found if _measure(silence) < MIN_OUTAGE)

        self._doubtful: list[Trouble] = []
        self._stalled: list[Trouble] = []
        self._sort_troubles()

    def list_stalls(self, kind: str) -> list[Gap]:
        """Return the possible outages of reads or writes. Those below a second are left out."""
        # A stall that lasts until the end of the run has ended only if its fault has.
        end = self._span.end
        cut_off = end - MIN_OUTAGE if self._faults.at_nodes.overlaps(end - 1, end) else inf
        spans = {*self._list_doubts(kind), *self._join_stalled(kind)}
        return [
            Gap(UNPROBED, span, None, is_unfinished=span.end > cut_off)
            for span in sorted(spans)
            if _measure(span) >= MIN_OUTAGE
        ]

    def find_longest(self, kind: str) -> int:
        """Return the longest doubt or stall, however short. A stall lasts until the next success."""
        successes = self._by_kind.get(kind, _NONE)
        stalls = (
            Span(start, max(end, min(self._span.end, successes.find_silence(end).end)))
            for start, end in self._join_stalled(kind)
        )
        return max(map(_measure, (*self._list_doubts(kind), *stalls)), default=0)

    def _sort_troubles(self) -> None:
        """Decide which troubles put their keys in doubt. The others count only while they go on, or not at
        all if their clients' node explains them and another client shows that the store was up.
        """
        unshared: list[Trouble] = []
        for trouble in self._troubles:
            is_explained = self._is_measured(trouble) or self._is_delayed(trouble)
            (self._stalled if is_explained else unshared).append(trouble)

        troubled = {(one.fault, one.request.kind, self._get_slot(one.request)) for one in unshared}
        for trouble in unshared:
            fault, kind = trouble.fault, trouble.request.kind
            served = self._list_served_slots(fault, kind) if fault else []
            # If no client was served, all of the workload's keys may be on the dead shard.
            if not (fault and served and self._is_at_dead_node(trouble, fault)):
                self._doubtful.append(trouble)
            elif all((fault, kind, slot) in troubled for slot in served):
                self._stalled.append(trouble)

    def _is_measured(self, trouble: Trouble) -> bool:
        """Return True if other work shows when a trouble's shard was served again."""
        if self._has_one_shard or self._has_partition(trouble):
            return True
        # Otherwise a failover of 2 s would leave a key that is not used again in doubt for the whole fault.
        shared = self._probed_outages.get(trouble.request.kind, Spans())
        return shared.overlaps(*trouble.wait) and not any(shared.list_gaps(*trouble.wait))

    def _is_delayed(self, trouble: Trouble) -> bool:
        """Return True if a request succeeded, and a node's slow links explain why it was late."""
        wait, request, _ = trouble
        delay = find_longest_delay(request, wait, self._faults.node_delays)
        return request.wait.done is not None and _measure(wait) - delay < MIN_OUTAGE

    def _is_at_dead_node(self, trouble: Trouble, fault: Span) -> bool:
        """Return True if a request seems to have gone to a node that a fault struck, while others could have
        served it. A dead shard, in contrast, also fails clients that have been served during the fault.
        """
        if not self._detours.overlaps(*fault):
            return False
        own = self._by_slot.get((trouble.request.kind, self._get_slot(trouble.request)), _NONE)
        return own.find_silence(fault.start + LANDING).end > trouble.wait.start

    def _list_served_slots(self, fault: Span, kind: str) -> list[int | None]:
        slots = (None, *range(len(self._faults.absences)))
        firsts = ((slot, self._by_slot.get((kind, slot), _NONE)) for slot in slots)
        return [slot for slot, own in firsts if own.find_silence(fault.start + LANDING).end < fault.end]

    def _list_doubts(self, kind: str) -> Iterator[Span]:
        """Yield the time for which each key was in doubt. A failed read puts the key's writes in doubt too,
        and the other way round, because the workload need not try both during an outage.
        """
        for trouble in self._doubtful:
            silence, (start, end) = self._find_silence(trouble, kind), self._bound_doubt(trouble)
            yield Span(max(silence.start, start), min(silence.end, end))

    def _bound_doubt(self, trouble: Trouble) -> Span:
        """Return the time in which the outage behind a trouble lay. A key may never be used again, so without
        this bound a kill of one second would leave it in doubt for the whole run.
        """
        wait, _, fault = trouble
        if fault is None:
            return self._span
        # A shard that is still down after its fault may stay so until the next request would find out.
        end = wait.end + MIN_OUTAGE if wait.start > fault.end else max(fault.end, wait.end)
        return Span(min(fault.start, wait.start), min(end, max(self._span.end, wait.end)))

    def _join_stalled(self, kind: str) -> Iterator[Span]:
        """Yield the times from the first to the last of the other troubles that no success separates."""
        stalls: dict[Hashable, list[Span]] = {}
        for trouble in (one for one in sorted(self._stalled, key=_get_wait) if one.request.kind == kind):
            wait, request, _ = trouble
            # Each partition of a log has its own stalls. In a store, any success ends them.
            if self._has_partition(trouble):
                unit, resumed = request.list_keys(), self._find_silence(trouble, kind).end
            else:
                unit, resumed = (), self._by_kind[kind].find_silence(wait.start).end
            joined, end = stalls.setdefault((unit, resumed), []), min(wait.end, resumed)
            if joined and _continues(joined[-1], wait.start, self._faults.at_nodes):
                joined[-1] = Span(joined[-1].start, max(joined[-1].end, end))
            else:
                joined.append(Span(wait.start, end))
        return (stall for joined in stalls.values() for stall in joined)

    def _find_silence(self, trouble: Trouble, kind: str) -> Span:
        """Return the longest time around a trouble in which one of its keys had no success of that kind."""
        silences = []
        for key in trouble.request.list_keys():
            # A success of a whole group also served each of its cells, but not the other way round.
            names = {key, key._replace(cell=None)}
            found = [self._by_key.get((kind, n), _NONE).find_silence(trouble.wait.start) for n in names]
            silences.append(Span(max(start for start, _ in found), min(end for _, end in found)))
        return max(silences, key=_measure)

    def _has_partition(self, trouble: Trouble) -> bool:
        return self._is_log or bool(trouble.request.wait.unit)

    def _get_slot(self, request: Request) -> int | None:
        return request.get_slot(len(self._faults.absences))


_NONE = Successes()


def await_responses(requests: Iterable[Request], span: Span) -> Backlog:
    """Return requests as work that waits until its response, or until its keys are served again."""
    waits = [
        replace(request.wait, unit=str(request.list_keys()), withdrawn=request.get_span(span.end).end)
        for request in requests
    ]
    return Backlog(waits, span)


def omit_shared(stalls: Iterable[Gap], probed: Iterable[Gap], faults: Spans) -> Iterator[Gap]:
    """Yield the stalls of a log's partitions that the probes' partitions did not share, as after damage to a
    file. While a fault lasts that also stopped the probes, a client may merely have missed the failover.
    """
    stopped = Spans(gap.possible for gap in probed)
    shared = [*stopped, *(fault for fault in faults if stopped.overlaps(*fault))]
    explained = Spans((start - MIN_OUTAGE, end + MIN_OUTAGE) for start, end in shared)
    for stall in stalls:
        if any(end - start >= MIN_OUTAGE for start, end in explained.list_gaps(*stall.possible)):
            yield stall


def _list_troubles(requests: Sequence[Request], faults: Spans, end: int) -> Iterator[Trouble]:
    """Yield the requests that were late or did not succeed, except for a healthy server's rejections."""
    rejected = (r for r in requests if r.wait.withdrawn is not None and r.operation.f in CONDITIONAL)
    usual = {_classify_error(r.operation) for r in rejected if not faults.overlaps(*r.get_span(end))}
    spans = list(faults)
    for request in requests:
        wait = request.get_span(end)
        is_answered = request.wait.done is not None or (
            request.wait.withdrawn is not None and _classify_error(request.operation) in usual
        )
        if not is_answered or _measure(wait) >= MIN_OUTAGE:
            # A request that is in flight may be the first to meet a fault, unless it was already late.
            begun = bisect_right(spans, min(wait.end, wait.start + MIN_OUTAGE), key=lambda span: span.start)
            yield Trouble(wait, request, spans[begun - 1] if begun else None)


def _list_silences(probes: Backlog) -> Iterator[tuple[int, Span]]:
    """Yield the start of each probe that failed or was late, with the silence of its shard around it."""
    by_unit = _index((wait.unit, wait) for wait in probes.waits)
    for wait in probes.waits:
        if wait.done is None or wait.done - wait.start >= MIN_OUTAGE:
            start, end = by_unit[wait.unit].find_silence(wait.start)
            yield wait.start, Span(max(start, probes.added.get(wait.unit, start)), end)


def _index(waits: Iterable[tuple[Hashable, Wait]]) -> dict[Hashable, Successes]:
    groups: dict[Hashable, list[Wait]] = {}
    for name, wait in waits:
        groups.setdefault(name, []).append(wait)
    return {name: Successes(group) for name, group in groups.items()}


def _classify_error(operation: Operation) -> tuple[str, str]:
    return operation.f, _NUMBER.sub("", str(operation.completion and operation.completion.error))


def _continues(stall: Span, start: int, faults: Spans) -> bool:
    """Return True if a request belongs to a stall, because it follows closely or meets the same fault."""
    return start < stall.end + MIN_OUTAGE or not any(faults.list_gaps(stall.end, start))


def _get_wait(trouble: Trouble) -> Span:
    return trouble.wait


def _measure(span: Span) -> int:
    return span.end - span.start
