"""Sorts the operations of a history into reads, writes and deliveries of records."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from ..api.history.ops import Operation
from .outages import Frame, Request
from .records import Records, Transit, is_transfer
from .spans import Span

READ: Final = "read"
WRITE: Final = "write"
POLL: Final = "poll"
"""A request for new records. It may succeed without any, and without reaching a server."""
KINDS: Mapping[str, str] = (
    dict.fromkeys(("read", "get", "scan", "view"), READ)
    | dict.fromkeys(("write", "put", "add", "remove", "delete", "cas", "batch", "append"), WRITE)
    | dict.fromkeys(("send", "enqueue", "txn", "transfer", "acquire"), WRITE)
    | dict.fromkeys(("poll", "consume", "sink", "dequeue", "receive", "watch"), POLL)
)
_PRODUCING: Final = ("send", "enqueue")
_PLAIN_PLANS: Final = (None, "commit", "work")
"""With any other plan, the workload itself aborts the operation, or crashes or stalls its client."""


@dataclass
class Traffic:
    """The requests of a run's main phase."""

    writes: list[Request] = field(default_factory=list)
    reads: list[Request] = field(default_factory=list)
    polls: list[Request] = field(default_factory=list)
    deliveries: list[Request] = field(default_factory=list)
    """For each record, the time from its acknowledgement until the first consumer received it."""
    transits: list[Transit] = field(default_factory=list)
    disruptions: list[Span] = field(default_factory=list)
    """The operations in which the workload crashed, stalled or removed a client on purpose."""
    has_pipeline: bool = False
    """True if the consumers process the records, or are members of a group."""


def sort_traffic(operations: Iterable[Operation], frame: Frame, kinds: Mapping[str, str]) -> Traffic:
    """Sort the operations of the main phase. Those without a name in `kinds` are left out."""
    traffic = Traffic()
    records = Records()
    end = frame.end
    for operation in operations:
        invoke, done = operation.invoke, operation.completion
        kind = kinds.get(invoke.f)
        if kind is None or invoke.time >= end:
            continue
        request = Request(invoke.f, _get_unit(operation), invoke.time, done.time if done else end)
        request.process, request.node = invoke.process, done.extra.get("node") if done else None
        request.key = invoke.extra.get("cell", invoke.key)
        if done is None or done.type != "ok":
            request.error = str(done.error) if done else "unfinished"
            request.is_refused = operation.outcome == "fail"
        if invoke.f == "txn":
            kind = _classify_transaction(invoke.value)
            request.name = "read-only txn" if kind == READ else "txn"
        elif done is not None and invoke.f in _PRODUCING and kind == WRITE:
            records.add_send(request, invoke.value)
        elif done is not None and (kind == POLL or is_transfer(done.value)):
            has_records = records.add_poll(invoke.process, request, done.value)
            request.is_empty = not has_records and request.error is None
            traffic.has_pipeline |= invoke.f != "poll" or "group" in done.extra
        plan = invoke.extra.get("plan")
        if plan not in _PLAIN_PLANS and not request.is_empty:
            if plan != "abort":
                traffic.disruptions.append(Span(request.start, request.end))
        elif kind == POLL or request.is_empty:
            # A poll may wait for records, so its duration is no sign of an outage.
            request.start = request.end if request.error is None else request.start
            traffic.polls.append(request)
        elif kind is not None:
            (traffic.writes if kind == WRITE else traffic.reads).append(request)
    traffic.deliveries = list(records.list_deliveries(end, frame.clients))
    traffic.transits = list(records.list_transits())
    return traffic


def _get_unit(operation: Operation) -> str:
    invoke = operation.invoke
    if invoke.f == "send" and invoke.key is not None:
        return str(invoke.key)
    if "partition" in invoke.extra:
        return str(invoke.extra["partition"])
    return str((operation.completion or invoke).extra.get("shard", ""))


def _classify_transaction(steps: Any) -> str | None:
    if not isinstance(steps, list | tuple):
        return WRITE
    names = {str(step[0]) for step in steps if isinstance(step, list | tuple) and step}
    if names == {"poll"}:
        return None
    return READ if names == {"r"} else WRITE
