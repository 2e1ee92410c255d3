"""Uses the workload's own requests as evidence of outages that the probes may have missed."""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from math import inf

from msgspec.structs import replace

from ..api.history.ops import Operation
from .outages import MIN_OUTAGE, UNPROBED, Backlog, Gap
from .spans import Span, Spans
from .traffic import Request

CONDITIONAL = frozenset({"cas", "acquire", "txn", "transfer"})
"""The operations that a healthy server may reject."""
_NUMBER = re.compile(r"\d+")


def excuse_struck(requests: Iterable[Request], absences: Sequence[Spans], end: int) -> Iterator[Request]:
    """Yield the requests without the waits that a fault at their own client explains. `absences` has those
    faults for each slot.
    """
    for request in requests:
        process, done = request.operation.process, request.wait.done
        faults = absences[process % len(absences)] if isinstance(process, int) else None
        if not (faults and faults.overlaps(*request.get_span(end))):
            yield request
        elif done is not None:
            yield request._replace(wait=replace(request.wait, start=done))


def await_responses(requests: Iterable[Request], span: Span) -> Backlog:
    """Return requests as work that waits until its response, or until its keys are served again."""
    waits = [
        replace(request.wait, unit=" ".join(_list_keys(request)), withdrawn=request.get_span(span.end).end)
        for request in requests
    ]
    return Backlog(waits, span)


@dataclass
class _Stall:
    """Requests that failed or were late, with no success at any of their keys in between."""

    start: int
    end: int
    latest: tuple[Span, list[str]]
    """The wait and the keys of the last of these requests."""
    keys: set[str] = field(default_factory=set)


def find_stalls(requests: Sequence[Request], faults: Spans, span: Span) -> list[Gap]:
    """Return the times in which some shard may have been down, because requests for its keys got nowhere.
    Those below a second are left out.

    A key has one shard, so each key has its own stalls. But a key may be used too rarely to show how long its
    shard was down, so all keys also share a stall, which lasts until one of them is served. Neither proves an
    outage, because another node might have served these requests.
    """
    # A stall that lasts until the end of the run has ended only if its fault has.
    cut_off = span.end - MIN_OUTAGE if faults.overlaps(span.end - 1, span.end) else inf
    return [
        Gap(UNPROBED, Span(stall.start, stall.end), None, is_unfinished=stall.end > cut_off)
        for stall in _list_stalls(requests, faults, span)
        if stall.end - stall.start >= MIN_OUTAGE
    ]


def find_longest_stall(requests: Sequence[Request], faults: Spans, span: Span) -> int:
    """Return the longest time from the start of a stall, however short, until the next success."""
    successes = sorted(request.wait.done for request in requests if request.wait.done is not None)
    longest = 0
    for stall in _list_stalls(requests, faults, span):
        index = bisect_left(successes, stall.end)
        resumed = successes[index] if index < len(successes) else max(stall.end, span.end)
        longest = max(longest, resumed - stall.start)
    return longest


def _list_stalls(requests: Sequence[Request], faults: Spans, span: Span) -> list[_Stall]:
    """Group the failed and late requests into stalls, each of which ends when one of its keys is served."""
    troubled = list(_list_troubled(requests, faults, span.end))
    if not troubled:
        return []
    successes = ((Span(r.wait.done, r.wait.done), r) for r in requests if r.wait.done is not None)
    events = [*((wait, True, r) for wait, r in troubled), *((wait, False, r) for wait, r in successes)]

    stalls: list[_Stall] = []
    ongoing: dict[str | None, _Stall] = {}  # The stall of each key, and under None the one that all share.

    def start_or_extend(name: str | None, wait: Span, keys: list[str]) -> None:
        stall = ongoing.get(name)
        if stall is None or not _continues(stall, wait.start, faults):
            stall = ongoing[name] = _Stall(*wait, (wait, keys))
            stalls.append(stall)
        stall.end, stall.latest = max(stall.end, wait.end), (wait, keys)
        stall.keys.update(keys)

    for wait, is_troubled, request in sorted(events, key=lambda event: event[:2]):
        keys = _list_keys(request)
        for name in (None, *keys):
            if is_troubled:
                start_or_extend(name, wait, keys)
            elif name in ongoing and not ongoing[name].keys.isdisjoint(keys):
                served = ongoing.pop(name)
                served.end = min(served.end, wait.end)
                # A success says nothing about a request that began after it, so that one starts a new stall.
                latest, latest_keys = served.latest
                if request.wait.start < latest.start and wait.end < latest.end:
                    start_or_extend(name, Span(wait.end, latest.end), latest_keys)
    return stalls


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


def _list_troubled(requests: Sequence[Request], faults: Spans, end: int) -> Iterator[tuple[Span, Request]]:
    """Yield the requests that were late or did not succeed, except for a healthy server's rejections."""
    rejected = (r for r in requests if r.wait.withdrawn is not None and r.operation.f in CONDITIONAL)
    usual = {_classify_error(r.operation) for r in rejected if not faults.overlaps(*r.get_span(end))}
    for request in requests:
        wait = request.get_span(end)
        is_answered = request.wait.done is not None or (
            request.wait.withdrawn is not None and _classify_error(request.operation) in usual
        )
        if not is_answered or wait.end - wait.start >= MIN_OUTAGE:
            yield wait, request


def _classify_error(operation: Operation) -> tuple[str, str]:
    return operation.f, _NUMBER.sub("", str(operation.completion and operation.completion.error))


def _continues(stall: _Stall, start: int, faults: Spans) -> bool:
    """Return True if a request belongs to a stall, because it follows closely or meets the same fault."""
    return start < stall.end + MIN_OUTAGE or not any(faults.list_gaps(stall.end, start))


def _list_keys(request: Request) -> list[str]:
    """Return the partition or the keys of a request. One without either may concern any shard."""
    invoke = request.operation.invoke
    if request.wait.unit or invoke.key is not None:
        return [request.wait.unit or str(invoke.key)]
    steps = invoke.value if invoke.f == "txn" and isinstance(invoke.value, list | tuple) else ()
    keys = [str(step[1]) for step in steps if isinstance(step, list | tuple) and len(step) > 1]
    return keys or [f"request {invoke.index}"]
