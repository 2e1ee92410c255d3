"""Finds the transactions of an `eos` run that only fencing could have stopped."""

from __future__ import annotations

from collections.abc import Iterable

from ..api.history.ops import Op


def list_zombies(operations: Iterable[Op], timeout_ms: float) -> list[Op]:
    """Return the completions of the transfers that stalled until a later instance of their pipeline had committed.

    A stall beyond the transaction timeout does not count, because the coordinator aborts such a transaction anyway.
    """
    stalled_until: dict[object, float] = {}
    commits: list[Op] = []
    zombies: list[Op] = []
    for op in operations:
        if op.f != "transfer":
            continue
        if op.type == "invoke":
            if 0 < (stall_ms := op.extra.get("stall_ms", 0)) < timeout_ms:
                stalled_until[op.process] = op.time + stall_ms * 1e6
            continue
        until_ns = stalled_until.pop(op.process, None)
        # A transfer without inputs has ended before its stall.
        if until_ns and op.value and op.value["inputs"] and _was_replaced(op, commits, until_ns):
            zombies.append(op)
        if op.extra.get("outcome") == "committed":
            commits.append(op)
    return zombies


def _was_replaced(op: Op, commits: Iterable[Op], until_ns: float) -> bool:
    return any(
        each.key == op.key and each.extra["claim"] > op.extra["claim"] and each.time < until_ns
        for each in commits
    )
