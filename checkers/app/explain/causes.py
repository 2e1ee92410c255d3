"""Root-cause analysis of lost, duplicate and reordered outputs.

A cause is reported only if the client activity that the brokers recorded supports it.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from ....harness.api.client_activity import ClientActivity
from ....harness.api.formatting import format_seconds
from ....harness.app.comparison import DOUBLED, LOST, REORDERED, TORN, Input, InputAnomaly
from ....harness.histories.timeline import RankedEntry
from .context import DiagnosisContext
from .diagnosis import (
    Diagnosis,
    describe_offset_commit,
    describe_output_origin,
    diagnose_early_commit,
    find_output_write,
    first_commit_past,
    make_anomaly_timeline_entry,
)
from .duplicates import diagnose_backward_seek, diagnose_duplicate_output
from .losses import diagnose_missing_output


def find_root_cause_of_anomaly(finding: InputAnomaly, around: DiagnosisContext) -> Diagnosis | None:
    """Return the root cause of a lost, duplicate or reordered output, based on the activity of one
    consumer group. Return None if the cause is unknown.
    """
    if finding.input is None:
        return None
    if finding.name in (LOST, TORN):
        return diagnose_missing_output(finding, finding.input, around)
    if finding.name == DOUBLED:
        found = diagnose_duplicate_output(finding.input, finding.outputs, around)
        return found or diagnose_backward_seek(finding.input, finding.outputs, around.program)
    if finding.name == REORDERED and finding.swapped is not None:
        return _diagnose_out_of_order_outputs(finding, *finding.swapped, around.program)
    return None


def find_common_cause(finding: InputAnomaly, views: Sequence[DiagnosisContext]) -> Diagnosis | None:
    """Diagnose an anomaly once per consumer group that read the input. Return the root cause if the
    diagnoses agree, otherwise None.

    Agreement is required because the checker does not know which group writes the outputs.
    """
    place = "" if finding.input is None else finding.input.place
    concerned = [
        view
        for view in views
        if any(place in commit.offsets for _, commit in view.program.effective_offset_commits)
    ] or views[:1]
    stories = [find_root_cause_of_anomaly(finding, view) for view in concerned]
    return common_diagnosis(stories if finding.name == DOUBLED or all(stories) else ())


def common_diagnosis(stories: Iterable[Diagnosis | None]) -> Diagnosis | None:
    """Return a diagnosis if all the given diagnoses name the same cause, otherwise None.

    None entries are ignored: a group that only monitors the input cannot explain a duplicate output.
    """
    fitting = [story for story in stories if story is not None]
    return fitting[-1] if len({story.cause for story in fitting}) == 1 else None


def _diagnose_out_of_order_outputs(
    finding: InputAnomaly, before: Input, overtaker: Input, program: ClientActivity
) -> Diagnosis | None:
    """Explain why the outputs of two inputs were written in the wrong order.

    An idempotent producer preserves the order of its sends, so if it wrote both outputs, the application
    reordered them.
    """
    late, early = (find_output_write(output, program) for output in finding.outputs)
    if late is None or early is None:
        return None
    beats = (
        make_anomaly_timeline_entry(
            early[0],
            f"the output of {overtaker.id} is acknowledged: "
            f"{describe_output_origin(early[1], finding.outputs[1:])}",
        ),
        make_anomaly_timeline_entry(
            late[0],
            f"the output of the earlier input {before.id} follows: "
            f"{describe_output_origin(late[1], finding.outputs[:1])}",
        ),
    )
    if late[1].producer_id != early[1].producer_id:
        return _diagnose_reordering(before, late[0], beats, program)
    if late[1].producer_id < 0:
        return None
    return Diagnosis(
        "side-by-side",
        f"producer {late[1].producer_id} preserves the order of sends, "
        "so the application itself sent the two outputs in the wrong order",
        "process the records of each key sequentially, "
        "or pass --set app.ordered=false if their order does not matter",
        beats,
    )


def _diagnose_reordering(
    before: Input, written_ns: int, beats: Sequence[RankedEntry], program: ClientActivity
) -> Diagnosis | None:
    """Explain outputs that are out of order because a new instance took over the partition while the old
    instance was still processing an input whose offset it had already committed.
    """
    done = first_commit_past(before, program)
    if done is None or done[0] > written_ns or done[1].producer_id >= 0:
        return None
    time, commit = done
    at = f"offset {commit.offsets[before.place]} was committed at {format_seconds(time)}"
    then = (
        f"{format_seconds(written_ns - time)} before the output of {before.id}, "
        "and another producer resumed from that offset"
    )
    return diagnose_early_commit(
        commit,
        program,
        at,
        then,
        (make_anomaly_timeline_entry(time, describe_offset_commit(commit, before)), *beats),
    )
