"""Root causes of missing outputs: the instance that was processing the input was hit by a fault, or
skipped the input.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from ....harness.api.client_activity import ClientActivity, Committed, Read, Wrote
from ....harness.api.formatting import format_seconds
from ....harness.app.comparison import TORN, Input, InputAnomaly
from ....harness.histories.timeline import RankedEntry
from .client_settings import (
    ClientMisconfiguration,
    detect_client_library,
    fixing_setting,
)
from .context import DiagnosisContext
from .diagnosis import (
    Diagnosis,
    describe_offset_commit,
    diagnose_early_commit,
    first_commit_past,
    is_auto_commit,
    make_anomaly_timeline_entry,
)
from .failed_writes import SEND_DELAY_NS, diagnose_failed_write, diagnose_unreplicated_write

MAX_PROCESSING_NS = 3_000_000_000
"""How long after a commit a fast application may still be processing the committed records."""
IN_FLIGHT_NS = 300_000_000
"""A request that a broker handles within this time after a fault may have been sent before the fault."""
SLOW_FACTOR = 2.5
"""Processing a record may take this multiple of the median latency, for example if it waits in a thread
pool's queue.
"""
Place = tuple[str, int]


def diagnose_missing_output(
    finding: InputAnomaly, input: Input, around: DiagnosisContext
) -> Diagnosis | None:
    """Explain why an input has no output or only some of its outputs. Return None if the cause is unknown."""
    program = around.program
    done = first_commit_past(input, program)
    starts = [
        (time, read) for time, read in program.iter_events_of_type(Read) if read.partition == input.place
    ]
    first = [read.offset for time, read in starts if done is None or time < done[0]]
    if first and min(first) > input.offset:
        return _build_offset_reset_diagnosis(input, *starts[0], program)
    if done is None:
        return None
    if (behind := _find_later_read(input, done[0], around)) is not None:
        return _build_offset_reset_diagnosis(input, *behind, program)
    time, commit = done
    counted = describe_offset_commit(commit, input)
    if any(0 < time - hit < IN_FLIGHT_NS for hit in around.hits):
        counted += " (the request may have been sent before the fault)"
    beats = [make_anomaly_timeline_entry(time, counted)]
    what = "all of its outputs" if finding.name == TORN else "an output"
    since = _find_previous_commit_time(input, time, program)
    if (written := _find_lost_write(input, since, time, around)) is not None:
        return diagnose_unreplicated_write(*written, beats, around)
    if (failed := diagnose_failed_write(input, since, time, beats, around)) is not None:
        return failed
    if (staged := _diagnose_loss_in_unknown_stage(input, since, time, beats, around)) is not None:
        return staged
    later = next((found for found in starts if found[0] > time and found[1].offset > input.offset), None)
    # Use the latest read of the input: a consumer that reads it again has rewound.
    given = max((at for at, read in starts if at < time and read.offset <= input.offset), default=0)
    aborted = _was_transaction_aborted(commit, max(given, since), time, program)
    at = f"offset {commit.offsets[input.place]} was committed at {format_seconds(time)}"
    unhurt = _kept_committing(input, done, around, taken_over=later is not None)
    handed_over = _committed_on_revoke(input, done, around)
    is_innocent = unhurt or (around.writes_first and not is_auto_commit(commit, program))
    # A client that commits offsets late, too low or without waiting writes outside its commit interval.
    earliest = around.sent.get(input.id, since)
    latest = time + SEND_DELAY_NS
    if (written := _find_lost_write(input, earliest, latest if is_innocent else time, around)) is not None:
        return diagnose_unreplicated_write(*written, beats, around)
    if starts and not aborted and not handed_over and is_innocent:
        # Outputs without a key can go to any partition, so any lost write may have been this one.
        is_scattered = len(around.homes.get(input.key, ())) > 1
        if is_scattered and any(earliest <= lost_ns <= latest for lost_ns, _ in around.gone):
            return None
        why = (
            "no fault hit the instance that was processing the input"
            if unhurt
            else "every other input's output was written before its offset was committed"
        )
        return _build_skipped_input_diagnosis(
            f"{at}, and {why}: the application continued without writing {what}", beats
        )
    if later is not None:
        beats.append(
            make_anomaly_timeline_entry(
                later[0], f"{later[1].client} starts at offset {later[1].offset}, after {input.id}"
            )
        )
    if commit.producer_id >= 0:
        if starts and not aborted:
            return None
        return Diagnosis(
            "never-rewound",
            f"{at} in a transaction that contains "
            f"{'no output' if finding.name != TORN else 'only some outputs'} for it",
            "after an abort, seek to the committed offsets before polling again: "
            "the consumer does not redeliver polled records",
            tuple(beats),
        )
    return diagnose_early_commit(
        commit, program, at, f"before there {'were' if finding.name == TORN else 'was'} {what}", beats
    )


def _committed_on_revoke(input: Input, done: tuple[int, Committed], around: DiagnosisContext) -> bool:
    """Return True if an offset commit was the consumer's last before a rebalance revoked its partitions,
    and no fault occurred between the commit and the rebalance.

    Such a member may have committed its read position and dropped the records that it had not yet processed.
    """
    time, commit = done
    dealt = next((at for at, group in around.program.dealt if at > time and group == commit.group), None)
    if dealt is None or any(time <= hit <= dealt for hit in around.hits):
        return False
    return not any(
        time < at < dealt and input.place in other.offsets
        for at, other in around.program.effective_offset_commits
    )


def _build_skipped_input_diagnosis(text: str, beats: Sequence[RankedEntry]) -> Diagnosis:
    return Diagnosis(
        "left-out",
        text,
        "look for an ignored error, such as a write whose result is never awaited; "
        "if the application filters some inputs on purpose, declare the filter with --where or --contract",
        tuple(beats),
    )


def find_lost_writes(
    program: ClientActivity, there: Collection[Place], topics: Collection[str]
) -> list[tuple[int, Wrote]]:
    """Return the acknowledged writes to `topics` that are missing from the final log or were overwritten.

    `there` holds the (partition, offset) of every record in the final log. Writes of uncommitted transactions
    are ignored.
    """
    last: dict[Place, int] = {}
    writes = [
        (time, wrote)
        for time, wrote in program.iter_events_of_type(Wrote)
        if wrote.partition.rpartition("/")[0] in topics
        and (
            not wrote.transactional
            or program.get_transaction_commit_time(wrote.producer_id, time) is not None
        )
    ]
    for number, (_, wrote) in enumerate(writes):
        last.update(dict.fromkeys(_iter_written_offsets(wrote), number))
    return [
        pair
        for number, pair in enumerate(writes)
        if any(
            place not in there or (last[place] != number and not program.was_batch_deduplicated(pair[1]))
            for place in _iter_written_offsets(pair[1])
        )
    ]


def _iter_written_offsets(wrote: Wrote) -> Iterator[Place]:
    return ((wrote.partition, offset) for offset in range(wrote.first, wrote.first + wrote.count))


def _find_lost_write(
    input: Input, since: int, until: int, around: DiagnosisContext
) -> tuple[int, Wrote] | None:
    """Among the acknowledged writes that the brokers lost, return the first between two times that went to a
    partition with outputs of the input's key, or None.
    """
    homes = around.homes.get(input.key)
    return next(
        (
            (time, wrote)
            for time, wrote in around.gone
            if since <= time <= until and (not homes or wrote.partition in homes)
        ),
        None,
    )


def _find_previous_commit_time(input: Input, committed_ns: int, program: ClientActivity) -> int:
    """Return the time of the last commit of the input's partition before `committed_ns`, or 0."""
    return max(
        (t for t, c in program.effective_offset_commits if t < committed_ns and input.place in c.offsets),
        default=0,
    )


def _diagnose_loss_in_unknown_stage(
    input: Input, since: int, committed_ns: int, beats: Sequence[RankedEntry], around: DiagnosisContext
) -> Diagnosis | None:
    """Return a diagnosis without a cause if the application may have passed the input on to a later stage
    before committing it. Otherwise return None.

    A later stage reads a topic that the application writes, and commits offsets in it.
    """
    consumed = {place for _, commit in around.whole.effective_offset_commits for place in commit.offsets}
    ends = {input.place, *(place for places in around.homes.values() for place in places)}
    topics = {place.rpartition("/")[0] for place in consumed} - {place.rpartition("/")[0] for place in ends}
    for time, wrote in around.whole.iter_events_of_type(Wrote):
        topic = wrote.partition.rpartition("/")[0]
        if since <= time <= committed_ns and topic in topics:
            return Diagnosis(
                "",
                f"the application wrote to {topic} before it committed this input, and the events do not "
                f"show whether the stage that writes {topic} or the stage that reads it lost the record: "
                "test each stage separately",
                "",
                (make_anomaly_timeline_entry(time, f"a write to {wrote.partition} is acknowledged"), *beats),
            )
    return None


def _kept_committing(
    input: Input, done: tuple[int, Committed], around: DiagnosisContext, *, taken_over: bool
) -> bool:
    """Return True if the consumer kept committing later offsets long after this input, which shows that
    the consumer did not crash while processing the input.

    A consumer outside a group has no member id, so it cannot be recognized after a fault.
    """
    time, commit = done
    after = time + max(MAX_PROCESSING_NS, int(SLOW_FACTOR * around.usual_ns))
    hit = next((each for each in around.hits if each >= time), None)
    if hit is None and not taken_over:
        return True
    return any(
        after <= at and other.member == commit.member and (commit.member or hit is None or at < hit)
        for at, other in around.program.effective_offset_commits
        if other.offsets.get(input.place, 0) > commit.offsets[input.place]
    )


def _was_transaction_aborted(commit: Committed, since: int, until: int, program: ClientActivity) -> bool:
    """Return True if a transaction was aborted between `since` and `until`, discarding outputs whose
    offset was later committed.
    """
    if commit.producer_id >= 0:
        return program.did_producer_abort_in_time_range(commit.producer_id, since, until)
    return any(
        wrote.transactional
        and since <= time <= until
        and program.get_transaction_commit_time(wrote.producer_id, time) is None
        for time, wrote in program.iter_events_of_type(Wrote)
    )


def _find_later_read(input: Input, committed_ns: int, around: DiagnosisContext) -> tuple[int, Read] | None:
    """Return the read event of a consumer that skipped this input: it took over the partition before any
    offset was committed, and started at a later offset.

    A fault must precede the read. Otherwise it is the same consumer continuing at a new leader.
    """
    program = around.program
    since = min(
        time for time, commit in program.effective_offset_commits if commit.offsets.get(input.place, 0) > 0
    )
    starts = (pair for pair in program.iter_events_of_type(Read) if pair[1].partition == input.place)
    return next(
        (
            (time, read)
            for time, read in starts
            if time < min(since, committed_ns)
            and read.offset > input.offset
            and any(hit < time for hit in around.hits)
        ),
        None,
    )


def _build_offset_reset_diagnosis(input: Input, time: int, read: Read, program: ClientActivity) -> Diagnosis:
    return Diagnosis(
        ClientMisconfiguration.FROM_THE_END,
        "the consumer group had not committed an offset yet, "
        f"and consumer {read.client} started after this input, at offset {read.offset} of {input.place}",
        "make a group without committed offsets start at the earliest offset, with "
        f"{fixing_setting(ClientMisconfiguration.FROM_THE_END, detect_client_library(program, read.client))}",
        (
            make_anomaly_timeline_entry(
                time, f"{read.client} starts reading {input.place} at offset {read.offset}"
            ),
        ),
    )
