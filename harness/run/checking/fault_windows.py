"""The time spans in which faults are known to have been in effect, derived from the history."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence
from itertools import accumulate
from typing import Any

import msgspec

from ...api.expiry import AWAY
from ...api.fault_kind import fault_kinds, get_fault_kind
from ...api.history.history import History
from ...api.history.ops import Op
from ...api.topology import CLIENT_HOST_PREFIX


class FaultWindow(msgspec.Struct, frozen=True):
    """The time span of a verified fault, from when it took effect until its healing began."""

    fault: int
    start_ns: int
    end_ns: int
    targets: tuple[str, ...] = ()


class _Begun(msgspec.Struct):
    """A fault that has begun and not yet ended."""

    position: int
    targets: tuple[str, ...]
    holds: frozenset[Any]
    verified: bool | None
    since_ns: int
    effective: bool = False


def effective_spans(history: History) -> list[FaultWindow]:
    """Return the time span of every fault that is known to have taken effect. A fault counts if its start
    event has the `verified` flag or its end event has the `felt` flag.

    A fault that finds all its nodes already down or paused, or all its links already cut, changes nothing. It
    takes effect only if it outlasts an effective fault on one of them.
    """
    windows: list[FaultWindow] = []
    active: dict[tuple[int, str], _Begun] = {}
    unproven: dict[int, FaultWindow] = {}
    for op in history.injected_faults:
        if get_fault_kind(op.f).only_arms:
            continue
        position = get_fault_index_in_schedule(op.value)
        if op.f in fault_kinds():
            if op.type == "ok" and op.value.get("targets"):
                params = op.value.get("params")
                if isinstance(params, dict) and get_fault_kind(op.f).changes_nothing(params):
                    continue
                targets = tuple(map(str, op.value["targets"]))
                begun = _Begun(
                    position,
                    targets,
                    _fault_states(op),
                    op.value.get("verified"),
                    op.time,
                )
                held = frozenset().union(*(other.holds for other in active.values()))
                begun.effective = begun.verified is True and not (begun.holds and begun.holds <= held)
                active[position, op.f] = begun
        elif op.type == "invoke":
            for ended in [active.pop(key) for key in list(active) if key[0] == position]:
                window = FaultWindow(position, ended.since_ns, op.time, ended.targets)
                if ended.effective:
                    windows.append(window)
                    _mark_overlapping(ended, list(active.values()), op.time)
                elif ended.verified is not False:
                    unproven[position] = window
        elif op.type == "ok" and op.value.get("felt") is True and position in unproven:
            windows.append(unproven.pop(position))
    return windows + [
        FaultWindow(begun.position, begun.since_ns, history.end_ns, begun.targets)
        for begun in active.values()
        if begun.effective
    ]


def count_overlapping_faults(windows: Sequence[FaultWindow], history: History) -> int:
    """Count the faults that overlap at least one client operation in time.

    Clients that are away have no operations, so such a fault counts if an operation follows it. A killed node
    is down for longer than its window, so a kill also counts if an operation failed while it was being
    confirmed, or overlaps the restart. A graceful stop also counts while the node shuts down.
    """
    if not windows:
        return 0
    starts = [op.start for op in history.operations]
    ends = [op.completion.time if op.completion else history.end_ns for op in history.operations]
    latest_ends = list(accumulate(ends, max))
    failures = sorted(end for op, end in zip(history.operations, ends, strict=True) if op.outcome != "ok")

    def overlaps(start_ns: int, end_ns: int | None) -> bool:
        before = len(starts) if end_ns is None else bisect_left(starts, end_ns)
        return before > 0 and latest_ends[before - 1] >= start_ns

    away = {get_fault_index_in_schedule(op.value) for op in history.injected_faults if op.f == AWAY}
    felt = {w.fault for w in windows if overlaps(w.start_ns, None if w.fault in away else w.end_ns)}
    for action in _list_actions(history, "restart", "stop"):
        if overlaps(action.start_ns, action.end_ns):
            felt.add(action.fault)
    kills = (name for name, kind in fault_kinds().items() if kind.leaves == "stopped")
    for action in _list_actions(history, *kills):
        if bisect_left(failures, action.start_ns) < bisect_right(failures, action.end_ns):
            felt.add(action.fault)
    return len(felt & {window.fault for window in windows})


def _list_actions(history: History, *names: str) -> Iterator[FaultWindow]:
    """Yield the time span of each successful action of the nemesis that has one of these names."""
    invoked: dict[tuple[int, str], int] = {}
    for op in history.injected_faults:
        if op.f in names:
            position = get_fault_index_in_schedule(op.value)
            if op.type == "invoke":
                invoked[position, op.f] = op.time
            elif op.type == "ok":
                yield FaultWindow(position, invoked.get((position, op.f), op.time), op.time)


def _mark_overlapping(ended: _Begun, active: list[_Begun], now_ns: int) -> None:
    """When the fault `ended` is healed, mark other active faults as having taken effect if they keep one
    of its nodes down or paused, or one of its links cut.
    """
    released = ended.holds.difference(*(other.holds for other in active if other.effective))
    for other in active:
        if other.verified is True and not other.effective and other.holds & released:
            other.effective = True
            other.since_ns = now_ns
            released -= other.holds


def _fault_states(op: Op) -> frozenset[Any]:
    """Return the states that a fault imposes while it lasts, such as a stopped node or a cut link. Return
    an empty set for a kind of fault that has an effect even on a target that is already in that state.
    """
    kind = get_fault_kind(op.f)
    targets = op.value["targets"]
    if kind.leaves == "unreachable" and kind.aimed_at == "links":
        how = (op.value.get("params") or {}).get("how", "drop")
        return frozenset((str(how), *map(str, link)) for link in op.value.get("links") or ())
    # A killed client is replaced at once, so it can be killed again.
    replaced = kind.leaves == "stopped" and any(str(name).startswith(CLIENT_HOST_PREFIX) for name in targets)
    if kind.leaves in ("stopped", "stalled") and not (kind.forgets or kind.changes_cluster or replaced):
        return frozenset((kind.leaves, str(target)) for target in targets)
    return frozenset()


def get_fault_index_in_schedule(value: Any) -> int:
    """Return the index that a fault has in the fault schedule, read from the value of its history event,
    or -1 if the value has no index.
    """
    found = value.get("fault") if isinstance(value, dict) else None
    return found if isinstance(found, int) else -1
