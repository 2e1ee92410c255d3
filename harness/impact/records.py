"""Follows each record from its producer to a consumer, and through a pipeline to its output."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from typing import Any, NamedTuple

from ..api.history.ops import Process
from .outages import MIN_FAILURES, MIN_OUTAGE, Request
from .spans import Span


class Transit(NamedTuple):
    """The way of an input to its visible result."""

    span: Span
    paused: int = 0
    """The time in it for which the workload held the consumers back, to keep its rate."""


class _Consumer:
    """The polls of one client."""

    def __init__(self) -> None:
        self.starts: list[int] = []
        self._ends: list[int] = []
        self._paused: list[int] = []
        """For each poll, the sum of the pauses before it."""

    def add_poll(self, start: int, end: int) -> None:
        self._paused.append(self._paused[-1] + start - self._ends[-1] if self._ends else 0)
        self.starts.append(start)
        self._ends.append(end)

    def count_polls(self, start: int, end: int) -> int:
        return bisect_right(self.starts, end) - bisect_left(self.starts, start)

    def sum_pauses(self, start: int, end: int) -> int:
        return max(0, self._sum_pauses_before(end) - self._sum_pauses_before(start))

    def _sum_pauses_before(self, time: int) -> int:
        index = bisect_right(self.starts, time) - 1
        return 0 if index < 0 else self._paused[index] + max(0, time - self._ends[index])


class _Receipt(NamedTuple):
    time: int
    consumer: _Consumer
    outputs: list[str]


class Records:
    """The records of a history. A value identifies each, because an acknowledgement may lack the offset."""

    def __init__(self) -> None:
        self._sends: dict[str, Request] = {}
        self._consumers: dict[Process, _Consumer] = {}
        self._received: dict[str, _Receipt] = {}
        self._processed: dict[str, _Receipt] = {}

    def add_send(self, request: Request, value: Any) -> None:
        if request.error is None:
            for each in value if isinstance(value, list) else (value,):
                self._sends.setdefault(str(each), request)

    def add_poll(self, process: Process, request: Request, value: Any) -> bool:
        """Record what a consumer received, and return True if that was anything."""
        consumer = self._consumers.get(process) or self._consumers.setdefault(process, _Consumer())
        consumer.add_poll(request.start, request.end)
        inputs, outputs = (value["inputs"], value.get("outputs")) if is_transfer(value) else (value, None)
        receipt = _Receipt(request.end, consumer, _list_values(outputs))
        values = _list_values(inputs)
        for first in (self._received,) if request.error else (self._received, self._processed):
            for each in values:
                if each not in first or receipt.time < first[each].time:
                    first[each] = receipt
        return bool(values)

    def list_deliveries(self, end: int, clients: int) -> Iterator[Request]:
        """Yield how long each record waited between its acknowledgement and its first consumer."""
        consumed = {send.unit for value, send in self._sends.items() if value in self._received}
        polls = sorted(start for consumer in self._consumers.values() for start in consumer.starts)
        for value, send in self._sends.items():
            if send.unit not in consumed or send.end >= end:
                continue
            if (receipt := self._received.get(value)) is None:
                if len(polls) - bisect_left(polls, send.end) >= MIN_FAILURES * clients:
                    yield Request("delivery", send.unit, send.end, send.end, "undelivered")
                continue
            start, time, consumer = min(send.end, receipt.time), receipt.time, receipt.consumer
            waited = time - start - consumer.sum_pauses(start, time)
            if waited < MIN_OUTAGE and consumer.count_polls(start, time) <= MIN_FAILURES:
                # The record waited for a consumer that seldom polls, and not for the system.
                start = time - waited
            yield Request("delivery", send.unit, start, time)

    def list_transits(self) -> Iterator[Transit]:
        """Yield the time until a consumer had processed each record, or had read an output of its batch."""
        for value, send in self._sends.items():
            if (receipt := self._processed.get(value)) is None:
                continue
            paused = receipt.consumer.sum_pauses(send.end, receipt.time)
            if not receipt.outputs:
                yield Transit(Span(send.start, receipt.time), paused)
            elif output := self._processed.get(receipt.outputs[0]):
                paused += output.consumer.sum_pauses(receipt.time, output.time)
                yield Transit(Span(send.start, output.time), paused)


def is_transfer(value: Any) -> bool:
    """Return True for the result of a pipeline's cycle."""
    return isinstance(value, dict) and "inputs" in value


def _list_values(records: Any) -> list[str]:
    """Return the value of one record, or those of a list of `[partition, offset, value]`."""
    if isinstance(records, list | tuple):
        return [str(each[-1] if isinstance(each, list | tuple) and each else each) for each in records]
    return [] if records is None or isinstance(records, dict) else [str(records)]
