"""Facts about the whole run that root-cause analysis needs in order to explain a single anomaly."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from ....harness.api.client_activity import ClientActivity, Committed, Wrote
from ....harness.app.comparison import DOUBLED, InputAnomaly
from ....harness.histories.fault_intervals import Outage
from ..final_reads import Observations
from ..latency import measure_input_to_output_latency

MIN_ORDERED_COMMITS = 10
"""This many commits must follow their outputs to rule out an application that commits first."""
Place = tuple[str, int]


@dataclass(frozen=True, slots=True)
class DiagnosisContext:
    """The facts about a run that are needed to find an anomaly's root cause, limited to one of the
    consumer groups that read the input.
    """

    program: ClientActivity
    """This group's commits, and the reads and writes of all clients."""
    whole: ClientActivity
    """The client activity including the commits of all groups."""
    hits: Sequence[int] = ()
    """The times at which an application instance was hit by a fault or exited."""
    away: Sequence[tuple[int, int]] = ()
    """The (start, end) of each period in which an instance was unresponsive and then resumed."""
    gone: Sequence[tuple[int, Wrote]] = ()
    """Acknowledged writes that are missing from the final log."""
    usual_ns: int = 0
    """The median latency from input to output."""
    writes_first: bool = False
    """True if every output was written before its input was committed. An application that commits first
    does so consistently.
    """
    everywhere: bool = False
    """True if most inputs have duplicate outputs, which retries cannot explain."""
    homes: Mapping[str | None, Collection[str]] = field(default_factory=dict)
    """The partitions that hold the outputs of each input key."""
    faults: Sequence[Outage] = ()
    """All faults of the run."""
    sent: Mapping[str, int] = field(default_factory=dict)
    """The time at which each input was sent."""


def collect_group_facts(
    known: Observations,
    found: Sequence[InputAnomaly],
    program: ClientActivity,
    hits: Sequence[int],
    away: Sequence[tuple[int, int]],
    gone: Sequence[tuple[int, Wrote]],
    faults: Sequence[Outage] = (),
) -> list[DiagnosisContext]:
    """Return the facts needed for root-cause analysis (a `DiagnosisContext`) for each consumer group that
    may have produced the outputs.
    """
    usual_ns = int(measure_input_to_output_latency(known).get("late_p50_s", 0) * 1e9)
    doubled = sum(finding.name == DOUBLED for finding in found)
    keys = {input.id: input.key for input in known.inputs}
    homes: dict[str | None, set[str]] = {}
    for output in known.outputs:
        for id in output.of:
            homes.setdefault(keys.get(id), set()).add(output.place)
    groups = _find_writing_groups(known, program)
    return [
        DiagnosisContext(
            view,
            program,
            hits,
            away,
            gone,
            usual_ns,
            writes_first=_writes_before_commit(known, view),
            everywhere=2 * doubled > len(known.inputs),
            homes=homes,
            faults=faults,
            sent={id: send.start for id, send in known.sends.items()},
        )
        for view in [program.keep_group_commits(group) for group in groups] or [program]
    ]


def _find_writing_groups(known: Observations, program: ClientActivity) -> list[str]:
    """Return the consumer groups whose client ids also wrote outputs, or all groups if no client id
    matches.
    """
    places = {output.place for output in known.outputs}
    writers = {wrote.client for _, wrote in program.iter_events_of_type(Wrote) if wrote.partition in places}
    named = {commit.group for _, commit in program.iter_events_of_type(Committed) if commit.client in writers}
    groups = program.committing_groups()
    return [group for group in groups if group in named] or groups


def _writes_before_commit(known: Observations, program: ClientActivity) -> bool:
    written: dict[Place, int] = {}
    for time, wrote in program.iter_events_of_type(Wrote):
        for offset in range(wrote.first, wrote.first + wrote.count):
            written.setdefault((wrote.partition, offset), time)
    first: dict[str, int] = {}
    for output in known.outputs:
        acknowledged = written.get((output.place, output.offset))
        if acknowledged is None:
            continue
        for id in output.of:
            first[id] = min(acknowledged, first.get(id, acknowledged))
    commits = _advancing_commits(program)
    observed = set()
    for input in known.inputs:
        times, offsets = commits.get(input.place, ((), ()))
        number = bisect_right(offsets, input.offset)
        if input.id not in first or number == len(offsets):
            continue
        if times[number] < first[input.id]:
            return False
        observed.add((input.place, number))
    return len(observed) >= MIN_ORDERED_COMMITS


def _advancing_commits(
    program: ClientActivity,
) -> dict[str, tuple[list[int], list[int]]]:
    """Return, per partition, the times and offsets of the commits that advanced its highest committed
    offset.
    """
    found: dict[str, tuple[list[int], list[int]]] = {}
    for time, commit in program.effective_offset_commits:
        for place, offset in commit.offsets.items():
            times, offsets = found.setdefault(place, ([], []))
            if offset > (offsets[-1] if offsets else 0):
                times.append(time)
                offsets.append(offset)
    return found
