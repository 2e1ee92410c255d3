"""Sorts the operations of a history into reads, writes and deliveries of records."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

import msgspec

from ..api.history.ops import Operation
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


@dataclass
class Traffic:
    """The requests of a run's main phase."""

    writes: list[Request] = field(default_factory=list)
    reads: list[Request] = field(default_factory=list)
    polls: list[Request] = field(default_factory=list)
    deliveries: list[Request] = field(default_factory=list)
    """For each record, the time from its acknowledgement until the first consumer received it."""
    results: list[Span] = field(default_factory=list)
    """For each input, the time from its send until its result was visible."""
    disruptions: list[Span] = field(default_factory=list)
    """The operations in which the workload crashed, stalled or removed a client on purpose."""
    has_pipeline: bool = False
    """True if the consumers process the records, or are members of a group."""


def sort_traffic(operations: Iterable[Operation], end: int, kinds: Mapping[str, str]) -> Traffic:
    """Sort the operations that began before `end`. Those without a name in `kinds` are left out."""
    traffic = Traffic()
    records = _Records()
    for operation in operations:
        invoke, done = operation.invoke, operation.completion
        kind = kinds.get(invoke.f)
        if kind is None or invoke.time >= end:
            continue
        request = Request(invoke.f, _get_unit(operation), invoke.time, done.time if done else end)
        if done is None or done.type != "ok":
            request.error = str(done.error) if done else "unfinished"
            request.is_refused = operation.outcome == "fail"
        if invoke.f == "txn":
            kind = _classify_transaction(invoke.value)
            request.name = "read-only txn" if kind == READ else "txn"
        elif done is not None and invoke.f in _PRODUCING and kind == WRITE:
            records.note_send(request, invoke.value)
        elif done is not None and (kind == POLL or _is_transfer(done.value)):
            request.is_empty = not records.note_receipt(request, done.value) and request.error is None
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
    traffic.deliveries = records.list_deliveries(end)
    traffic.results = records.list_results()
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


def _is_transfer(value: Any) -> bool:
    return isinstance(value, dict) and "inputs" in value


class _Records:
    """Follows each record by its value, because a broker may acknowledge it without an offset."""

    def __init__(self) -> None:
        self._sends: dict[str, Request] = {}
        self._received: dict[str, int] = {}
        self._processed: dict[str, int] = {}
        self._outputs: dict[str, list[str]] = {}

    def note_send(self, request: Request, value: Any) -> None:
        if request.error is None:
            for each in value if isinstance(value, list) else (value,):
                self._sends.setdefault(str(each), request)

    def note_receipt(self, request: Request, value: Any) -> bool:
        """Record what a consumer received, and return True if that was anything."""
        values = list(_list_values(value["inputs"] if _is_transfer(value) else value))
        outputs = list(_list_values(value.get("outputs"))) if _is_transfer(value) else []
        for each in values:
            self._received[each] = min(request.end, self._received.get(each, request.end))
            if request.error is None:
                self._processed[each] = min(request.end, self._processed.get(each, request.end))
                if outputs:
                    self._outputs.setdefault(each, outputs)
        return bool(values)

    def list_deliveries(self, end: int) -> list[Request]:
        """Return the wait of each record in a partition that has a consumer."""
        consumed = {send.unit for value, send in self._sends.items() if value in self._received}
        deliveries = []
        for value, send in self._sends.items():
            if send.unit in consumed and send.end < end:
                time = self._received.get(value)
                if time is None:
                    deliveries.append(Request("delivery", send.unit, send.end, send.end, "undelivered"))
                else:
                    deliveries.append(Request("delivery", send.unit, min(send.end, time), time))
        return deliveries

    def list_results(self) -> list[Span]:
        """Return the time until a consumer had processed each record, or had read an output of its batch."""
        results = []
        for value, send in self._sends.items():
            visible = self._outputs.get(value, (value,))
            if times := [self._processed[each] for each in visible if each in self._processed]:
                results.append(Span(send.start, min(times)))
        return results


def _list_values(records: Any) -> Iterator[str]:
    """Yield the values of one record, or of a list of `[partition, offset, value]`."""
    if isinstance(records, list | tuple):
        for record in records:
            yield str(record[-1] if isinstance(record, list | tuple) and record else record)
    elif records is not None and not isinstance(records, dict):
        yield str(records)
