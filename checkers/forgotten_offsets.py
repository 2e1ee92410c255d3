"""Detection of `offset-regression` for consumers that assign their own partitions and use a group only to
store offsets.

    sink   `resumed`: the committed offset that the consumer resumed from, by partition (0 if there was none);
           `commits`: its commits, each with `offsets` and an `outcome` of ok or unknown

A consumer must not resume below any commit that was acknowledged before its fetch. The exception is a late
commit: a stalled consumer can wake up and commit an old offset, and nothing fences it. Such a commit explains
a regression only if it has exactly the fetched offset and had not completed when the acknowledged commit
began. A commit that timed out may take effect at any time after it was sent, and a consumer that disappeared
may have made an unreported commit in its own partitions, beyond the position that it had reached and up to
the last record that was sent by then.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from ..harness.api.anomalies import Cause
from ..harness.api.history.ops import Operation, Process
from .violations import Violation

_Unreported = tuple[Operation, dict[str, int]]
"""An operation that never reported its result, with the positions that its process had reported before."""


class _Commit(msgspec.Struct, frozen=True):
    offset: int
    outcome: str
    operation: Operation

    @property
    def history_index_of_completion(self) -> int | None:
        """The history index after which the commit can no longer take effect, or None if its outcome is
        unknown.
        """
        completion = self.operation.completion
        return None if self.outcome != "ok" or completion is None else completion.index


def find_offset_regressions(operations: Iterable[Operation]) -> list[Violation]:
    """Return a violation for each partition in which a consumer resumed below an acknowledged commit."""
    commits: dict[str, list[_Commit]] = {}
    fetches: list[tuple[str, int, Operation]] = []
    untold: list[_Unreported] = []
    positions: dict[Process, dict[str, int]] = {}
    sent_at: dict[tuple[str, int], int] = {}
    for operation in operations:
        extra = {} if operation.completion is None else operation.completion.extra
        if operation.f == "send" and extra.get("offset") is not None:
            sent_at.setdefault((str(operation.invoke.key), int(extra["offset"])), operation.invoke.index)
        if operation.f != "sink":
            continue
        lost_sight_of = operation.outcome == "info" and "commits" not in extra and "resumed" not in extra
        own = positions.setdefault(operation.process, {})
        untold += [(operation, dict(own))] if lost_sight_of else []
        fetches += [(str(p), int(offset), operation) for p, offset in extra.get("resumed", ())]
        own.update((str(p), int(offset)) for p, offset in extra.get("resumed", ()))
        for commit in extra.get("commits", ()):
            for partition, offset in commit["offsets"]:
                own[str(partition)] = int(offset)
                commits.setdefault(str(partition), []).append(
                    _Commit(int(offset), str(commit["outcome"]), operation)
                )
    return [
        violation
        for partition, offset, operation in fetches
        if (
            violation := _check_fetch(
                partition,
                offset,
                operation,
                commits.get(partition, ()),
                untold,
                sent_at.get((partition, offset - 1), -1),
            )
        )
    ]


def find_forgotten_groups(operations: Iterable[Operation]) -> list[Violation]:
    """Return a violation for each partition in which the only consumer of a group (`poll` with a `group`)
    started again at offset 0 after an acknowledged commit. No late commit can explain that offset.
    """
    commits: dict[tuple[str, str], _Commit] = {}
    found = []
    for operation in operations:
        done = operation.completion
        if operation.f != "poll" or done is None or done.type != "ok" or "group" not in done.extra:
            continue
        group = str(done.extra["group"])
        for partition, offset in done.extra.get("assigned", ()):
            if offset == 0 and (commit := commits.pop((group, str(partition)), None)):
                found.append(_check_fetch(str(partition), 0, operation, [commit], (), -1))
        for partition, offset, _ in done.value if done.extra.get("committed") else ():
            commits[group, str(partition)] = _Commit(int(offset) + 1, "ok", operation)
    return [violation for violation in found if violation is not None]


def _check_fetch(
    partition: str,
    offset: int,
    fetch: Operation,
    commits: Iterable[_Commit],
    untold: Iterable[_Unreported],
    sent_at: int,
) -> Violation | None:
    """Check one fetch. `sent_at` is the history index at which the record before `offset` was sent, or -1."""
    assert fetch.completion is not None, "only a completion reports a fetched offset"
    asked = fetch.invoke.index
    answered = fetch.completion.index
    before = [
        c
        for c in commits
        if c.history_index_of_completion is not None
        and c.history_index_of_completion < asked
        and c.offset > offset
    ]
    if not before:
        return None
    highest = max(before, key=lambda commit: commit.offset)
    begun = highest.operation.invoke.index
    set_back = any(
        c.offset == offset
        and c.operation.invoke.index < answered
        and (c.history_index_of_completion is None or c.history_index_of_completion > begun)
        for c in commits
    )
    # A process that has reported no position yet may have resumed anywhere in the partitions of its pipeline.
    unreported = any(
        o.invoke.index < answered
        and (o.completion is None or o.completion.index > sent_at)
        and (offset > own.get(partition, offset) if own else offset > 0 and o.invoke.key == fetch.invoke.key)
        for o, own in untold
    )
    if set_back or unreported:
        return None
    had = "no committed offset" if offset == 0 else f"committed offset {offset}"
    return Violation(
        name="offset-regression",
        where=partition,
        sentence=(
            f"process {fetch.process} fetched {had}, although the commit of offset {highest.offset} had "
            f"been acknowledged to process {highest.operation.process}"
        ),
        operations=(highest.operation, fetch),
        value=offset,
        cause=Cause.FORGOTTEN_GROUP if offset == 0 else None,
    )
