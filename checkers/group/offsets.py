"""Detection of `offset-regression`: the group coordinator loses or rolls back an acknowledged commit.

An offset fetch must not return less than any commit acknowledged before the fetch began. The exception is a
commit with an unknown outcome, which may arrive late over an abandoned connection and lower the offset. The
first attempt of a commit that succeeded on a retry is such a commit too. The group then continues from that
offset, which replaces the earlier commits as the lower bound.

Such a commit must have begun before the fetch ended. It must have exactly the fetched offset, unless a member
can have resumed from it and committed the fetched one. It cannot overwrite another member's commit of a later
generation, because the coordinator rejects it from then on.

A turn that never reported its result does not explain a lower offset by itself. Its member commits only what
it has read since it fetched the committed offset as the partition's owner. Commits of earlier owners are
therefore lower, and once a later owner has committed, the member is fenced.
"""

from __future__ import annotations

from collections.abc import Sequence, Set

from ...harness.api.anomalies import Cause
from ..violations import Violation
from .turns import Commit, ResumePoint, Turn, ended_before_start


def find_offset_regressions(turns: Sequence[Turn], final: Sequence[ResumePoint] = ()) -> list[Violation]:
    """Return a violation for each offset fetch that returned less than an acknowledged commit. `final` holds
    the fetches at the end of the run.
    """
    found: list[Violation] = []
    fetches = [*(r for turn in turns for r in turn.resumed), *final]
    fetches.sort(key=lambda r: r.operation.invoke.index)
    for partition in sorted({r.partition for r in fetches}):
        found += _find_regressions(partition, turns, [r for r in fetches if r.partition == partition])
    return found


def _find_regressions(
    partition: str, turns: Sequence[Turn], fetches: Sequence[ResumePoint]
) -> list[Violation]:
    acknowledged = [c for t in turns for c in t.commits if c.partition == partition and c.outcome == "ok"]
    acknowledged.sort(key=lambda c: _completion_index(c))
    found: list[Violation] = []
    first = place = 0
    bound: Commit | None = None
    lowered: ResumePoint | None = None  # The fetch that showed a late commit in place of `bound`.
    for fetch in fetches:
        while (
            place < len(acknowledged)
            and _completion_index(acknowledged[place]) < fetch.operation.invoke.index
        ):
            if bound is None or lowered is not None or acknowledged[place].offset > bound.offset:
                bound, lowered = acknowledged[place], None
            place += 1
        if bound is None or not _is_too_low(fetch, bound, lowered):
            continue
        if not _is_explained_by_late_commit(fetch, acknowledged[first:place], turns):
            found.append(
                _regression_violation(bound, fetch, _find_backward_commit(acknowledged, bound, fetch))
            )
            bound, first = None, place
        elif fetch.operation.f != "committed":  # No member resumes from a final fetch.
            lowered, first = fetch, place
    return found


def _is_too_low(fetch: ResumePoint, bound: Commit, lowered: ResumePoint | None) -> bool:
    if fetch.committed is None:
        return True
    if lowered is None or lowered.committed is None:
        return fetch.committed < bound.offset
    return fetch.committed < lowered.committed and ended_before_start(lowered.operation, fetch.operation)


def _is_explained_by_late_commit(
    fetch: ResumePoint, acknowledged: Sequence[Commit], turns: Sequence[Turn]
) -> bool:
    """Return True if a commit with an unknown outcome can have overwritten the higher `acknowledged` ones."""
    if fetch.committed is None:
        return False
    higher = [commit for commit in acknowledged if commit.offset > fetch.committed]
    begun = [turn for turn in turns if not ended_before_start(fetch.operation, turn.operation)]
    commits = [commit for turn in begun for commit in turn.commits if commit.partition == fetch.partition]
    authors = {c.operation.process for c in commits if c.outcome == "ok" and c.offset == fetch.committed}
    return any(
        late.offset == fetch.committed or any(_can_resume_from(late, turn, higher, authors) for turn in begun)
        for late in commits
        if late.outcome == "unknown"
        and late.offset <= fetch.committed
        and not any(_fences(commit, late) for commit in higher)
    )


def _can_resume_from(late: Commit, turn: Turn, higher: Sequence[Commit], authors: Set[object]) -> bool:
    """Return True if the turn can have fetched `late` in place of the `higher` commits, and read on.

    A turn that reported its result counts only if its process is among the `authors` of the fetched offset.
    """
    if ended_before_start(turn.operation, late.operation):
        return False
    if not turn.told:
        return True
    return (
        turn.operation.process in authors
        and any(each.partition == late.partition and each.committed == late.offset for each in turn.resumed)
        and not any(
            commit.operation is turn.operation or ended_before_start(turn.operation, commit.operation)
            for commit in higher
        )
    )


def _fences(accepted: Commit, late: Commit) -> bool:
    """Return True if the coordinator must reject `late` once it has accepted the other commit."""
    # A commit without a generation is accepted whenever the group is empty.
    return accepted.operation.process != late.operation.process and 0 <= late.generation < accepted.generation


def _completion_index(commit: Commit) -> int:
    completion = commit.operation.completion
    assert completion is not None, "an acknowledged commit must belong to a completed operation"
    return completion.index


def _find_backward_commit(acknowledged: Sequence[Commit], bound: Commit, fetch: ResumePoint) -> Commit | None:
    """Return the acknowledged commit that may have moved the group's committed offset backwards. Return
    None unless there is exactly one such commit.
    """
    late = [
        commit
        for commit in acknowledged
        if commit.offset == fetch.committed
        and not ended_before_start(commit.operation, bound.operation)
        and not ended_before_start(fetch.operation, commit.operation)
    ]
    return late[0] if len(late) == 1 else None


def _regression_violation(bound: Commit, fetch: ResumePoint, back: Commit | None) -> Violation:
    had = "no committed offset" if fetch.committed is None else f"committed offset {fetch.committed}"
    after = (
        ""
        if back is None
        else (
            f"; process {back.operation.process}'s commit of {back.offset} in generation {back.generation} "
            "was acknowledged concurrently or later"
        )
    )
    return Violation(
        name="offset-regression",
        where=fetch.partition,
        sentence=(
            f"process {fetch.operation.process} fetched {had}, although the commit of offset "
            f"{bound.offset} had been acknowledged to process {bound.operation.process}{after}"
        ),
        operations=(bound.operation, *([] if back is None else [back.operation]), fetch.operation),
        value=fetch.committed,
        cause=Cause.FORGOTTEN_GROUP if fetch.committed is None else None,
    )
