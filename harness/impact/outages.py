"""Finds the periods in which requests were not served.

A unit is a partition, a shard, or else the whole system. It is down while requests wait for it or fail, and
none succeeds. An outage is partial while many requests fail or wait, although others succeed.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import accumulate, pairwise, takewhile
from operator import attrgetter
from statistics import median
from typing import NamedTuple

import msgspec

from ..api.history.ops import Process
from .spans import SECOND, Span, Spans

MIN_OUTAGE = SECOND // 2
SLOW_FACTOR = 3
"""A request is blocked once it has taken `MIN_OUTAGE`, and this multiple of the median outside faults."""
MIN_FAILURES = 4
"""Fewer failures in a row may come from a few broken connections."""
MIN_REJECTIONS = 20
"""The same for errors that a healthy system returns too, such as conflicts."""
IDLE_FACTOR = 10
"""A silence of more than this many usual intervals after a failure means that the clients are blocked."""
MIN_FAILED_SHARE = 0.05
"""The share of the requests, or of the clients' time, that repeated failures take in a partial outage."""
MIN_BLOCKED_SHARE = 0.5
"""If this share of the clients is blocked, one request of each suffices."""
MAX_MOVE_SHARE = 1 / 3
"""A client that follows the keys to two or more shards changes its node for at least every other request."""
RECOVERY_REQUESTS = 5
"""A partial outage is over after this many successes in a row, if they span a second."""
_DETAILS = re.compile(r"\d+")


class Request(msgspec.Struct, gc=False):
    """A request, or the wait of an acknowledged record for its delivery."""

    name: str
    unit: str
    """The partition or shard, or an empty string if the history names none."""
    start: int
    end: int
    error: str | None = None
    """None if the request was served."""
    is_refused: bool = False
    """True if it failed definitely, unlike one that timed out."""
    is_empty: bool = False
    """True for a poll that returned no record, and so proves nothing."""
    process: Process = 0
    node: object = None
    key: object = None


class Frame(NamedTuple):
    """The main phase of a run."""

    start: int
    end: int
    faults: Spans
    clients: int
    stopped: Mapping[str, Spans]
    """For each node, the times at which a fault had stopped or paused it."""

    @property
    def first_fault(self) -> int:
        return next((span.start for span in self.faults), self.end)


class Wait(NamedTuple):
    """A period in which a unit served nothing."""

    unit: str
    span: Span
    is_proven: bool


@dataclass
class _Cluster:
    """Failed and blocked requests with no recovery between them."""

    start: int
    end: int
    requests: list[Request] = field(default_factory=list)


class Stream:
    """Requests of one kind, with what is usual for them outside faults."""

    def __init__(self, requests: Sequence[Request], frame: Frame, others: Iterable[Request] = ()) -> None:
        # A client that is blocked in a request of another kind is silent too.
        self._busy = Spans((r.start, r.end) for r in others if r.end - r.start >= MIN_OUTAGE)
        self._requests = sorted(requests, key=attrgetter("start"))
        self._starts = [request.start for request in self._requests]
        self._frame = frame
        self._first_fault = frame.first_fault
        overlaps = frame.faults.overlaps
        calm = [r.end - r.start for r in requests if r.error is None and not overlaps(r.start, r.end)]
        self.usual = int(median(calm)) if calm else 0
        first_success = min((r.end for r in requests if r.error is None), default=frame.end)
        rejected = [r for r in requests if r.error and first_success < r.start <= r.end < self._first_fault]
        self._usual_errors = set(map(_generalize_error, rejected))
        self._limit = max(MIN_OUTAGE, SLOW_FACTOR * self.usual)

    def find_waits(self) -> Iterator[Wait]:
        """Yield the periods in which a unit served nothing, from the first fault on."""
        units: dict[str, list[Request]] = {}
        for request in self._requests:
            units.setdefault(request.unit, []).append(request)
        # A client may learn the shard only from a response, so other failures count against all shards.
        if all(request.error for request in units.get("", ())) and "" in units:
            names = {request.name for request in units[""]}
            units[""] = [request for request in self._requests if request.name in names]
        for unit, requests in units.items():
            yield from self._find_waits_of_unit(unit, requests)

    def _find_waits_of_unit(self, unit: str, requests: list[Request]) -> Iterator[Wait]:
        frame = self._frame
        starts = [request.start for request in requests]
        latest_ends = list(accumulate((request.end for request in requests), max))
        successes = sorted(r.end for r in requests if r.error is None and r.end < frame.end)
        interval = (frame.end - frame.start) // len(requests)
        for served, resumed in pairwise([frame.start, *successes, frame.end]):
            if resumed - served < self._limit:
                continue
            first = bisect_left(starts, served)
            begun = requests[first : bisect_left(starts, resumed)]
            failed = [r for r in begun if r.error is not None]
            unusual = [r for r in failed if not self._is_rejection(r)]
            if len(failed) >= MIN_REJECTIONS:
                unusual = failed
            blocked = [
                Span(r.start, min(r.end, resumed))
                for r in begun
                if min(r.end, resumed) - r.start >= self._limit and not self._is_rejection(r)
            ]
            # One stuck client must not turn each pause between the others' requests into an outage.
            if first and resumed - served > IDLE_FACTOR * interval:
                pending = min(latest_ends[first - 1], resumed)
                if pending - served >= self._limit:
                    blocked.append(Span(served, pending))
            evidence = [*blocked, *(Span(r.start, min(r.end, resumed)) for r in unusual)]
            if not evidence:
                continue
            start, end = min(span.start for span in evidence), max(span.end for span in evidence)
            # A client that cannot connect records nothing.
            sent = bisect_left(self._starts, (end + resumed) // 2) - bisect_left(self._starts, end)
            is_silent = sent <= frame.clients and resumed - end > max(self._limit, IDLE_FACTOR * interval)
            is_silent = is_silent and not self._is_busy(end, resumed)
            if is_silent or resumed - end < MIN_OUTAGE:
                end = resumed
            has_collapsed = resumed == frame.end and len(unusual) >= MIN_FAILURES
            if not has_collapsed:
                start = max(start, self._first_fault)
            # Clients that are blocked in other requests may not have tried a running node.
            if len(unusual) < MIN_REJECTIONS and self._is_busy(start, end):
                unusual = [r for r in unusual if not self._is_avoidable(r)]
            if end - start >= self._limit:
                yield Wait(unit, Span(start, end), bool(blocked) or is_silent or len(unusual) >= MIN_FAILURES)

    def find_partial(self, down: Spans) -> Iterator[Span]:
        """Yield the periods outside `down` in which many requests failed, or many clients were blocked."""
        starts = self._starts
        for cluster in self._find_clusters():
            start, end = max(cluster.start, self._first_fault), min(cluster.end, self._frame.end)
            rest = Spans(down.list_gaps(start, end))
            if rest.total < MIN_OUTAGE:
                continue
            sent = sum(bisect_left(starts, span.end) - bisect_left(starts, span.start) for span in rest)
            failed = sum(rest.overlaps(r.start, r.start) for r in cluster.requests)
            blocked = sum(
                gap.end - gap.start
                for r in cluster.requests
                for gap in down.list_gaps(max(r.start, start), min(r.end, end))
            )
            # Each client may fail once while it moves to another node.
            is_repeated = failed >= max(MIN_FAILURES, self._frame.clients)
            blocked_share = blocked / (self._frame.clients * rest.total)
            many_failed = is_repeated and max(failed / max(1, sent), blocked_share) >= MIN_FAILED_SHARE
            if many_failed or blocked_share >= MIN_BLOCKED_SHARE:
                yield from rest

    def _find_clusters(self) -> Iterable[_Cluster]:
        clusters: list[_Cluster] = []
        successes = 0
        for request in self._requests:
            if request.error is None and request.end - request.start < self._limit:
                successes += bool(clusters) and request.start > clusters[-1].end
            elif request.end > self._first_fault and not self._is_rejection(request):
                if self._is_avoidable(request):
                    continue
                has_recovered = successes >= RECOVERY_REQUESTS and request.start - clusters[-1].end > SECOND
                if not clusters or has_recovered:
                    clusters.append(_Cluster(request.start, request.end))
                clusters[-1].end = max(clusters[-1].end, request.end)
                clusters[-1].requests.append(request)
                successes = 0
        return clusters

    def _is_busy(self, start: int, end: int) -> bool:
        """Return True if a request of another kind was blocked in the middle of this period."""
        middle = (start + end) // 2
        return self._busy.overlaps(middle, middle)

    def _is_avoidable(self, request: Request) -> bool:
        """Return True if the request went to a dead node, although any other node could have served it."""
        stopped = self._frame.stopped.get(str(request.node))
        return bool(
            stopped and stopped.overlaps(request.start - SECOND, request.end) and self._can_choose_nodes
        )

    @cached_property
    def _can_choose_nodes(self) -> bool:
        """True if the key did not decide which node served a request before the first fault."""
        nodes: dict[Process, object] = {}
        owners: dict[str, object] = {}
        moves = repeats = 0
        for request in takewhile(lambda each: each.start < self._first_fault, self._requests):
            if request.error is not None:
                continue
            if request.key is not None and owners.setdefault(str(request.key), request.node) != request.node:
                return True
            if request.process in nodes:
                repeats += 1
                moves += nodes[request.process] != request.node
            nodes[request.process] = request.node
        return moves < MAX_MOVE_SHARE * repeats

    def _is_rejection(self, request: Request) -> bool:
        """Return True if the request failed as others did before the first fault."""
        return request.is_refused and _generalize_error(request) in self._usual_errors


def _generalize_error(request: Request) -> str:
    return _DETAILS.sub("", request.error or "")
