"""The lag of consumer groups over time.

Lag is the number of acknowledged records not yet delivered to the group, summed over all partitions. It
compares the offsets of sends with the highest offset per partition in `poll` (with a `group`), `consume`,
`transfer` and `sink`.
"""

from collections.abc import Iterator, Sequence
from typing import Any

from ...api.history.ops import Operation

NAMES = {"consume": "the group", "transfer": "the pipelines", "sink": "the sink"}


def find_max_lag(operations: Sequence[Operation]) -> dict[str, int]:
    return {name: max(lag for _, lag in series) for name, series in sorted(trace_lag(operations).items())}


def trace_lag(operations: Sequence[Operation]) -> dict[str, list[tuple[int, int]]]:
    """Return each consumer's lag over time, as (time in microseconds, lag) pairs with one pair per
    operation that changed the lag.
    """
    ends: dict[str, int] = {}
    stands: dict[str, dict[str, int]] = {}
    found: dict[str, list[tuple[int, int]]] = {}
    done = [o for o in operations if o.completion is not None]
    for operation in sorted(done, key=lambda o: o.completion.index if o.completion else 0):
        assert operation.completion is not None
        sent = list(_iter_end_offsets(operation))
        for partition, end in sent:
            ends[partition] = max(ends.get(partition, 0), end)
        who = _get_consumer_name(operation)
        if who is not None:
            mine = stands.setdefault(who, {})
            for partition, offset in _iter_delivered_offsets(operation):
                mine[partition] = max(mine.get(partition, 0), offset + 1)
        for name in stands if sent else [who] if who is not None else []:
            behind = sum(max(0, end - stands[name].get(p, 0)) for p, end in ends.items())
            found.setdefault(name, []).append((operation.completion.time // 1_000, behind))
    # A group that has received nothing counts too, because its lag is the largest.
    return found if ends else {}


def _iter_end_offsets(operation: Operation) -> Iterator[tuple[str, int]]:
    assert operation.completion is not None
    if operation.f != "send" or operation.outcome != "ok":
        return
    extra = operation.completion.extra
    offsets = extra.get("offsets") or [extra.get("offset")]
    for offset in offsets:
        if isinstance(offset, int):
            yield str(operation.invoke.key), offset + 1


def _get_consumer_name(operation: Operation) -> str | None:
    assert operation.completion is not None
    group = operation.completion.extra.get("group")
    if operation.f == "poll":
        return None if group is None else f"group {group}"
    return NAMES.get(operation.f)


def _iter_delivered_offsets(operation: Operation) -> Iterator[tuple[str, int]]:
    assert operation.completion is not None
    value: Any = operation.completion.value
    if operation.f == "transfer":
        committed = operation.completion.extra.get("outcome") == "committed"
        value = value.get("inputs") if committed and isinstance(value, dict) else None
    for row in value if isinstance(value, list) else ():
        if isinstance(row, list) and len(row) >= 2 and isinstance(row[1], int):
            yield str(row[0]), row[1]
