"""Explanations of replica divergence: when it began, which replicas stored the newer version, and which
repair failed to spread it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from ..api.events import DescribedEvent, ReplicasSynchronized, RequestServed, StateReloaded, ValueStored
from ..api.results import TimelineEntry
from ..histories.timeline import RankedEntry

DIVERGENCE_ANOMALIES = frozenset({"divergence", "under-replication"})


class Divergence(NamedTuple):
    since: int
    """The time from which the replicas differed, in nanoseconds since the run began."""
    beats: Sequence[RankedEntry]


def explain_replica_divergence(
    subject: str, asked: Sequence[str], said: Sequence[DescribedEvent], everywhere: Sequence[DescribedEvent]
) -> Divergence | None:
    """Explain why the replica nodes listed in `asked` ended the run with different values for the key
    `subject`. Return None if their values agree.

    `said` are the events for the key, and `everywhere` the node-wide events (disk reloads and anti-entropy
    comparisons). Both are sorted by time and end when the replicas were read.
    """
    last = _find_final_replica_values(subject, asked, said, everywhere)
    versions = {what for what, _ in last.values() if what}
    if not versions or ({what for what, _ in last.values()} == versions and len(versions) == 1):
        return None
    newest = max(versions, key=lambda what: _first_stored_time(what, said))
    since = _first_stored_time(newest, said)
    beats: list[RankedEntry] = []
    for node, (what, one) in last.items():
        if one is None:
            beats.append(RankedEntry(TimelineEntry(since, f"{node} never receives a value for {subject}")))
            continue
        text = (
            one.text
            if isinstance(one.meaning, ValueStored)
            else f"{node} loads {what or 'no value'} for {subject}"
        )
        if what != newest:
            text += ", and keeps that value until the end" if what else ", and receives no further value"
        beats.append(RankedEntry(TimelineEntry(one.time, text, node=node)))
    beats += [
        RankedEntry(TimelineEntry(one.time, one.text, node=one.node))
        for one in said
        if isinstance(one.meaning, RequestServed)
        and one.meaning.changed
        and newest in one.meaning.replicas.values()
    ]
    behind = {node for node, (what, _) in last.items() if what != newest}
    for one in reversed(everywhere):
        if one.time > since and isinstance(one.meaning, ReplicasSynchronized):
            pair = {one.node, one.meaning.peer}
            if len(pair & behind) == 1 and pair <= last.keys():
                text = f"{one.text}; {subject} still differs"
                beats.append(RankedEntry(TimelineEntry(one.time, text, node=one.node)))
                break
    before = [one.time for one in said if isinstance(one.meaning, ValueStored) and one.time < since]
    return Divergence(before[-1] + 1 if before else since, beats)


def _find_final_replica_values(
    subject: str,
    asked: Sequence[str],
    described: Sequence[DescribedEvent],
    everywhere: Sequence[DescribedEvent],
) -> dict[str, tuple[str, DescribedEvent | None]]:
    """Return each replica's final value and the event in which it stored that value."""
    last: dict[str, tuple[str, DescribedEvent | None]] = dict.fromkeys(asked, ("", None))
    for one in sorted((*described, *everywhere), key=lambda one: one.time):
        if one.node not in last or not isinstance(one.meaning, ValueStored | StateReloaded):
            continue
        what = one.meaning.what if isinstance(one.meaning, ValueStored) else one.meaning.kept.get(subject, "")
        if what != last[one.node][0]:
            last[one.node] = what, one
    return last


def _first_stored_time(what: str, described: Sequence[DescribedEvent]) -> int:
    """Return the time at which any replica first stored the value `what`, or -1."""
    return next(
        (one.time for one in described if isinstance(one.meaning, ValueStored) and one.meaning.what == what),
        -1,
    )
