"""Duplicates caused by several consumer groups reading the same input. Each group receives every record."""

from __future__ import annotations

from collections.abc import Sequence

from ...harness.api.client_activity import ClientActivity, Wrote
from ...harness.app.comparison import Input
from ...harness.histories.timeline import RankedEntry
from .explain.diagnosis import (
    Diagnosis,
    describe_offset_commit,
    first_commit_past,
    get_commit_effective_time,
    make_anomaly_timeline_entry,
)

ADVICE = "use the same group id in every instance and across restarts"


def diagnose_two_groups(
    input: Input, first: Wrote, second: Wrote, beats: Sequence[RankedEntry], program: ClientActivity
) -> Diagnosis | None:
    """Explain a duplicate caused by two consumer groups that both processed the whole input.

    Return None if one producer wrote both outputs, as in an application that writes everything twice on
    purpose.
    """
    if (first.client, first.producer_id) == (second.client, second.producer_id):
        return None
    groups = dict.fromkeys(
        commit.group
        for _, commit in program.effective_offset_commits
        if commit.offsets.get(input.place, 0) > input.offset
    )
    if len(groups) < 2:
        return None
    return Diagnosis(
        "another-group",
        f"groups {' and '.join(groups)} each consumed the whole input",
        ADVICE,
        tuple(beats),
    )


def diagnose_new_group(
    input: Input, read_ns: int, beats: Sequence[RankedEntry], program: ClientActivity
) -> Diagnosis | None:
    """Explain a duplicate caused by a new consumer group reading an input that another group had already
    committed.

    Return None if no new group appeared, because the reason for the second read is then unknown.
    """
    done = first_commit_past(input, program)
    if done is None or get_commit_effective_time(done, program) >= read_ns:
        return None
    known = {commit.group for time, commit in program.effective_offset_commits if time < read_ns}
    later = (
        (time, commit)
        for time, commit in program.effective_offset_commits
        if time > read_ns and commit.group not in known and commit.offsets.get(input.place, 0) > input.offset
    )
    found = next(later, None)
    if found is None:
        return None
    return Diagnosis(
        "another-group",
        f"group {done[1].group} had committed the input, and the new group {found[1].group} read it again",
        ADVICE,
        (*beats, make_anomaly_timeline_entry(found[0], describe_offset_commit(found[1], input))),
    )
