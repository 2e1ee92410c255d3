"""Root causes of duplicate outputs: the input was read again, the output was resent, or two instances
processed the input concurrently.
"""

from __future__ import annotations

from collections.abc import Sequence

from ....harness.api.client_activity import SOON_NS, ClientActivity, Committed, Read, Wrote
from ....harness.api.formatting import format_seconds
from ....harness.api.results import TimelineEntry
from ....harness.app.comparison import Input, Output
from ....harness.histories.timeline import TELLING, RankedEntry
from ..groups import diagnose_new_group, diagnose_two_groups
from .client_settings import (
    ClientMisconfiguration,
    detect_client_library,
    fixing_setting,
)
from .context import DiagnosisContext
from .diagnosis import (
    Diagnosis,
    describe_offset_commit,
    describe_output_origin,
    find_output_write,
    first_commit_past,
    get_commit_effective_time,
    make_anomaly_timeline_entry,
)

DISCARD_ON_REVOKE_ADVICE = (
    "when partitions are revoked, discard the records buffered from them in the client's rebalance callback"
)


def diagnose_duplicate_output(
    input: Input, outputs: Sequence[Output], around: DiagnosisContext
) -> Diagnosis | None:
    """Explain why an input has several outputs, using the first two writes. Return None if the cause is
    unknown.
    """
    program = around.program
    if len({(output.place, output.offset) for output in outputs}) == 1:
        return _diagnose_repeat_in_record(input, outputs[0], program)
    writes = sorted(
        (found for o in outputs if (found := find_output_write(o, program)) is not None),
        key=lambda w: w[0],
    )
    if len(writes) < 2:
        return None
    (first_ns, first), (second_ns, second) = writes[:2]
    kind = detect_client_library(program, second.client)
    beats = [
        make_anomaly_timeline_entry(
            first_ns,
            f"the output of {input.id} is acknowledged: {describe_output_origin(first, outputs)}",
        ),
        make_anomaly_timeline_entry(
            second_ns,
            f"the output is written again: {describe_output_origin(second, outputs)}",
        ),
    ]
    reads = [
        (time, read)
        for time, read in program.partition_read_start_events
        if read.partition == input.place and read.offset <= input.offset and time < second_ns
    ]
    again = [(time, read) for time, read in reads if time > first_ns]
    if not again and around.everywhere:
        return diagnose_two_groups(input, first, second, beats, around.whole)
    if not again:
        if first.producer_id >= 0 and first.producer_id == second.producer_id:
            return _diagnose_rewind(input, [pair for pair in reads if pair[1].again], first, program, beats)
        if len(reads) > 1:
            # An instance that was presumed dead and its successor may both have read the input before either
            # wrote.
            if first.transactional and second.transactional:
                return _diagnose_unfenced_producers(input, first, second, program, beats)
            who = f"producers {first.producer_id} and {second.producer_id}"
            if first.producer_id < 0 or second.producer_id < 0:
                who = "two instances"
                if not any(start < first_ns < end <= second_ns < end + SOON_NS for start, end in around.away):
                    return None
            elif not _were_producers_concurrent(first.producer_id, second.producer_id, program):
                return None
            context = f"{who} both wrote the output: one instance was presumed dead but kept running"
            return _diagnose_no_transaction(context, kind, beats)
        if second.producer_id >= 0:
            return Diagnosis(
                "retried-by-another",
                "the input was not read again, but a second producer resent its output",
                "reuse one producer and do not resend from application code: the producer retries by itself, "
                "and brokers deduplicate only the retries of the same producer",
                tuple(beats),
            )
        return Diagnosis(
            ClientMisconfiguration.NOT_IDEMPOTENT,
            "the input was not read again, but the output was resent without idempotence",
            f"use {fixing_setting(ClientMisconfiguration.NOT_IDEMPOTENT, kind)} and let the producer retry; "
            "do not resend from application code",
            tuple(beats),
        )
    time, read = again[0]
    beats.insert(
        1,
        make_anomaly_timeline_entry(
            time, f"{read.client} reads {input.place} again from offset {read.offset}"
        ),
    )
    if (regrouped := diagnose_new_group(input, time, beats, around.whole)) is not None:
        return regrouped
    done = first_commit_past(input, program)
    if done is not None and get_commit_effective_time(done, program) < time:
        return _diagnose_backward_commit(input, time, program, beats)
    if done is not None:
        beats.append(RankedEntry(TimelineEntry(done[0], describe_offset_commit(done[1], input)), TELLING))
    context = (
        f"the input's output was acknowledged at {format_seconds(first_ns)}, "
        f"but its offset was not yet committed when it was read again at {format_seconds(time)}"
    )
    if not (first.transactional and second.transactional):
        return _diagnose_no_transaction(context, kind, beats)
    outside = [
        commit
        for _, commit in program.iter_events_of_type(Committed)
        if commit.producer_id < 0 and input.place in commit.offsets
    ]
    if outside:
        return Diagnosis(
            "offsets-outside",
            f"{context}: offsets are committed outside the transactions",
            "commit the offsets inside the transaction: "
            f"{fixing_setting(ClientMisconfiguration.NO_TRANSACTION, kind)}",
            tuple(beats),
        )
    if first.producer_id == second.producer_id:
        if not any(first_ns < rebalanced <= time for rebalanced, _ in program.dealt):
            return None
        return _diagnose_rewind(input, again[:1], first, program, beats[::2])
    return _diagnose_unfenced_producers(input, first, second, program, beats, f"{context}: ")


def diagnose_backward_seek(
    input: Input, outputs: Sequence[Output], program: ClientActivity
) -> Diagnosis | None:
    """Explain a duplicate that one producer wrote after its consumer went back to an offset that it had
    already processed. Return None if the events do not show this.
    """
    found = (find_output_write(output, program) for output in outputs)
    writes = sorted(filter(None, found), key=lambda write: write[0])
    if len(writes) < 2 or writes[0][1].producer_id != writes[1][1].producer_id:
        return None
    (first_ns, first), (second_ns, second) = writes[:2]
    seeks = [
        (time, read)
        for time, read in program.iter_events_of_type(Read)
        if read.again and read.partition == input.place and read.offset <= input.offset
        if first_ns < time < second_ns
    ]
    if not seeks:
        return None
    time, read = seeks[0]
    return Diagnosis(
        "rewound",
        f"the consumer went back to offset {read.offset} of {input.place} at {format_seconds(time)}, "
        f"after the output of {input.id} was written, and the application processed the input again",
        "look for a seek, assign or resume call that moves the consumer back over processed records; "
        "if the application does not seek, upgrade the client library",
        (
            make_anomaly_timeline_entry(
                first_ns,
                f"the output of {input.id} is acknowledged: {describe_output_origin(first, outputs)}",
            ),
            make_anomaly_timeline_entry(
                time, f"{read.client} rewinds to offset {read.offset} of {input.place}"
            ),
            make_anomaly_timeline_entry(
                second_ns,
                f"the output is written again: {describe_output_origin(second, outputs)}",
            ),
        ),
    )


def _diagnose_backward_commit(
    input: Input, read_ns: int, program: ClientActivity, beats: Sequence[RankedEntry]
) -> Diagnosis | None:
    """Explain a duplicate caused by a commit that moved the group's offset backwards.

    The partition returned to a member that still buffered older records from it. That member committed their
    offset, so the next owner reprocessed everything after it.
    """
    commits = [
        pair
        for pair in program.effective_offset_commits
        if pair[0] < read_ns and input.place in pair[1].offsets
    ]
    back_ns, back = commits[-1]
    further = [pair for pair in commits if pair[1].offsets[input.place] > input.offset]
    done_ns, done = further[-1]
    if back.offsets[input.place] > input.offset or back.member == done.member:
        return None
    return Diagnosis(
        "kept-in-hand",
        f"its offset was committed at {format_seconds(done_ns)}, and at {format_seconds(back_ns)} another "
        f"member committed offset {back.offsets[input.place]} for records that it had buffered earlier, "
        "so the next consumer started at that older offset",
        DISCARD_ON_REVOKE_ADVICE,
        (
            *beats,
            make_anomaly_timeline_entry(done_ns, describe_offset_commit(done, input)),
            make_anomaly_timeline_entry(
                back_ns, f"{back.client} commits offset {back.offsets[input.place]} of {input.place}"
            ),
        ),
    )


def _diagnose_repeat_in_record(input: Input, output: Output, program: ClientActivity) -> Diagnosis | None:
    """Explain an input that appears twice in one output record: the application read it again while it was
    still buffered.
    """
    written = find_output_write(output, program)
    reads = [
        (time, read)
        for time, read in program.iter_events_of_type(Read)
        if read.partition == input.place
        and read.offset <= input.offset
        and (written is None or time < written[0])
    ]
    if written is None or not reads:
        return None
    time, read = reads[-1]
    if sum(other.client == read.client for _, other in reads) < 2:
        return None
    return Diagnosis(
        "kept-in-hand",
        f"{input.place} was read again from offset {read.offset} at {format_seconds(time)}, "
        "and the application kept the records that it had already buffered",
        DISCARD_ON_REVOKE_ADVICE,
        (
            make_anomaly_timeline_entry(time, f"{read.client} reads {input.place} from offset {read.offset}"),
            make_anomaly_timeline_entry(
                written[0],
                f"one record contains {input.id} twice: {describe_output_origin(written[1], [output])}",
            ),
        ),
    )


def _diagnose_no_transaction(context: str, software: str, beats: Sequence[RankedEntry]) -> Diagnosis:
    return Diagnosis(
        ClientMisconfiguration.NO_TRANSACTION,
        context,
        "write outputs and offsets in one transaction, "
        f"with {fixing_setting(ClientMisconfiguration.NO_TRANSACTION, software)}; "
        "or make the write idempotent (upsert by key) and test with --expect at-least-once",
        tuple(beats),
    )


def _were_producers_concurrent(one: int, other: int, program: ClientActivity) -> bool:
    """Return True if the two producers wrote during overlapping periods, and False if the second producer
    merely replaced the first.
    """
    spans = []
    for producer in (one, other):
        times = [
            time for time, wrote in program.iter_events_of_type(Wrote) if wrote.producer_id == producer >= 0
        ]
        if not times:
            return False
        spans.append((times[0], times[-1]))
    return max(start for start, _ in spans) <= min(end for _, end in spans)


def _diagnose_rewind(
    input: Input,
    back: Sequence[tuple[int, Read]],
    first: Wrote,
    program: ClientActivity,
    beats: Sequence[RankedEntry],
) -> Diagnosis | None:
    """Explain a duplicate caused by a rebalance, which rewinds the consumer to the committed offset even
    if records are still being processed.
    """
    if not back:
        return None
    time, read = back[-1]
    text = (
        f"the consumer rewound to offset {read.offset} at {format_seconds(time)}, "
        f"while {input.id} was still being processed"
    )
    beats = [
        make_anomaly_timeline_entry(time, f"{read.client} rewinds to offset {read.offset} of {input.place}"),
        *beats,
    ]
    if not first.transactional:
        return _diagnose_no_transaction(text, detect_client_library(program, first.client), beats)
    return _diagnose_double_commit(input, (first.producer_id,), text, program, beats)


def _diagnose_unfenced_producers(
    input: Input,
    first: Wrote,
    second: Wrote,
    program: ClientActivity,
    beats: Sequence[RankedEntry],
    context: str = "",
) -> Diagnosis:
    producers = (first.producer_id, second.producer_id)
    who = (
        f"two producers, {first.producer_id} and {second.producer_id}, "
        "each processed the input in a transaction"
    )
    return _diagnose_double_commit(
        input, producers, f"{context}{who}, and neither fenced the other", program, beats
    )


def _diagnose_double_commit(
    input: Input,
    producers: Sequence[int],
    context: str,
    program: ClientActivity,
    beats: Sequence[RankedEntry],
) -> Diagnosis:
    """Explain why two transactions both committed the offset of the same input, which Kafka's fencing of
    producers should prevent.

    Kafka validates the group member but not its assignment, so a current member can commit offsets of a
    partition that it no longer owns.
    """
    commits = [
        (time, commit)
        for time, commit in program.iter_events_of_type(Committed)
        if commit.producer_id in producers and commit.offsets.get(input.place, 0) > input.offset
    ]
    first = {commit.producer_id: time for time, commit in reversed(commits)}
    ends = {producer: program.get_transaction_commit_time(producer, time) for producer, time in first.items()}
    beats = [
        *beats,
        *(
            make_anomaly_timeline_entry(end, f"producer {each} commits its transaction")
            for each, end in ends.items()
            if end is not None
        ),
    ]
    if commits and all(commit.member for _, commit in commits):
        return Diagnosis(
            "kept-in-hand",
            context,
            "in the client's rebalance callback, commit the open transaction and "
            "discard the remaining buffered records when partitions are revoked, "
            "and abort the transaction when partitions are lost",
            tuple(beats),
        )
    return Diagnosis(
        "unfenced",
        context,
        "pass the consumer group's metadata when you send offsets to the transaction (KIP-447); "
        "if the client cannot, use one transactional id per input partition, shared by all instances",
        tuple(beats),
    )
