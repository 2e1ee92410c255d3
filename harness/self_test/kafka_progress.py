"""Checks that the clients of a Kafka workload work again after faults.

The workloads' checkers read the log back with new clients, so they do not notice a client that is stuck. This check
looks at the end of each quiet period instead, when the same clients have had `RECOVERY_S` to recover.
"""

from __future__ import annotations

import itertools
import math
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from ..api.history.ops import Op

SECOND_NS = 10**9
RECOVERY_S = 15
"""How long after a fault a client may still fail. It is above the longest backoff of common libraries."""
DELIVERY_S = 5
"""The age from which an unread record means that its consumer is behind."""
STALL_S = 10
"""How long a consumer that is behind may go without a new record of the partition."""
LIBRARY_OPERATIONS = frozenset({"send", "poll", "txn", "enqueue", "dequeue"})


class QuietPeriod(NamedTuple):
    start_ns: int
    end_ns: int


def list_quiet_periods(history: Sequence[Op], end_ns: int) -> list[QuietPeriod]:
    """Return the periods before `end_ns` that follow the start or end of a fault, and in which no other fault starts
    or ends for longer than `RECOVERY_S`.
    """
    times = [*(op.time for op in history if op.is_fault and op.time < end_ns), end_ns]
    return [QuietPeriod(a, b) for a, b in itertools.pairwise(times) if b - a > RECOVERY_S * SECOND_NS]


def list_stalls(history: Sequence[Op], period: QuietPeriod, concurrency: int) -> Iterator[str]:
    """Yield a description of each sign that a client has not recovered by the end of the period."""
    operations = [op for op in history if op.f in LIBRARY_OPERATIONS and not op.is_fault]
    yield from _list_late_operations(operations, period)
    members = _list_recent_dequeues(operations, period, concurrency)
    for slot, values in members.items():
        if not values:
            yield f"client-{slot} got no records from its group"
    # A member takes one record at a time, so one with a backlog may just not have reached a partition yet.
    if all(None in values for values in members.values()):
        yield from _list_stalled_partitions(operations, period, concurrency)


def are_commits_behind(history: Sequence[Op]) -> bool:
    """Return True if a queue still counts as unfinished after the library has committed each partition's last record."""
    newest: dict[str, str] = {}
    committed, is_behind, invoked_ns, committed_ns = set(), False, {}, 0
    for op in history:
        if op.type == "invoke":
            invoked_ns[op.process] = op.time
        elif op.f == "enqueue" and op.type == "ok":
            newest[op.extra["partition"]] = op.value
        elif op.f == "dequeue" and op.type == "ok" and op.value is not None:
            committed.add(op.value)
            committed_ns, is_behind = op.time, False
        elif op.f == "drain" and invoked_ns[op.process] > committed_ns:
            is_behind = op.type == "fail" and op.error.endswith("are left")
    return is_behind and committed >= set(newest.values())


def _list_recent_dequeues(
    operations: Sequence[Op], period: QuietPeriod, concurrency: int
) -> dict[int, list[Any]]:
    """Return what each member of a group dequeued in the last `STALL_S` of the period, starting with its first
    record. An empty poll is None. The group must have at least as many partitions as members.
    """
    members: dict[int, list[Any]] = {}
    for op in operations:
        if op.f == "dequeue" and op.type == "ok" and 0 <= period.end_ns - op.time < STALL_S * SECOND_NS:
            members.setdefault(int(op.process) % concurrency, []).append(op.value)
    return {
        slot: list(itertools.dropwhile(lambda value: value is None, values))
        for slot, values in members.items()
    }


def _list_late_operations(operations: Sequence[Op], period: QuietPeriod) -> Iterator[str]:
    invoked_ns: dict[Any, int] = {}
    for op in operations:
        if op.type == "invoke":
            invoked_ns[op.process] = op.time
            continue
        waited_ns = min(op.time, period.end_ns) - max(invoked_ns[op.process], period.start_ns)
        is_due = period.start_ns + RECOVERY_S * SECOND_NS < op.time <= period.end_ns
        if op.time > period.end_ns and waited_ns > RECOVERY_S * SECOND_NS:
            yield f"`{op.f}` hung for {waited_ns / SECOND_NS:.0f} s after a fault: {op.error or 'it succeeded later'}"
        elif is_due and op.type != "ok" and op.error != "aborted on purpose":
            yield f"`{op.f}` failed {(op.time - period.start_ns) / SECOND_NS:.0f} s after a fault: {op.error}"


def _list_stalled_partitions(
    operations: Sequence[Op], period: QuietPeriod, concurrency: int
) -> Iterator[str]:
    newest: dict[str, str] = {}
    # By reader, partition and value. Reading a record again is not progress.
    first_read_ns: dict[str, dict[str, dict[str, int]]] = {}
    for op in operations:
        if op.type == "invoke" or op.time > period.end_ns:
            continue
        if op.type == "ok" and op.time < period.end_ns - DELIVERY_S * SECOND_NS:
            newest |= dict(_list_writes(op))
        if (reader := _name_reader(op, concurrency)) is not None:
            partitions = first_read_ns.setdefault(reader, {})
            for partition, value in _list_reads(op):
                partitions.setdefault(partition, {}).setdefault(value, op.time)
    for (reader, partitions), (partition, value) in itertools.product(first_read_ns.items(), newest.items()):
        times = partitions.get(partition, {})
        idle_ns = period.end_ns - max(times.values(), default=-math.inf)
        if value not in times and idle_ns > STALL_S * SECOND_NS:
            yield f"{reader} stopped reading {partition}"


def _name_reader(op: Op, concurrency: int) -> str | None:
    """Return the name of the consumer that performed the operation, which its replacements share."""
    names = {
        "poll": f"client-{int(op.process) % concurrency}",
        "txn": f"the consumer of txn-{op.key}",
        "dequeue": "the group",
    }
    return names.get(op.f)


def _list_writes(op: Op) -> list[tuple[str, str]]:
    """Return the partition and value of each record that a successful operation wrote."""
    if op.f == "txn":
        sends = (step for step in op.value if step[0] == "send")
        return [(partition, sent if isinstance(sent, str) else sent[1]) for _, partition, sent in sends]
    if op.f == "send":
        return [(op.key, value) for value in (op.value if isinstance(op.value, list) else [op.value])]
    return [(op.extra["partition"], op.value)] if op.f == "enqueue" else []


def _list_reads(op: Op) -> list[tuple[str, str]]:
    """Return the partition and value of each record that an operation read, even if it failed afterwards."""
    if op.f == "txn":
        polls = (step[1] for step in op.value or () if step[0] == "poll" and len(step) > 1)
        return [(partition, value) for poll in polls for partition in poll for _, value in poll[partition]]
    if op.f == "poll":
        return [(partition, value) for partition, _, value in op.value or ()]
    return [(op.extra["partition"], op.value)] if "partition" in op.extra else []
