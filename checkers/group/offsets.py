"""Detection of `offset-regression`: the group coordinator loses or rolls back an acknowledged commit.

An offset fetch must not return less than any commit acknowledged before the fetch began. The exception is a
commit with an unknown outcome, which may arrive late over an abandoned connection and lower the offset. The
first attempt of a commit that succeeded on a retry is such a commit too. The group then continues from that
offset, and earlier commits no longer count.

Such a commit must have exactly the fetched offset, and must have begun before the fetch ended. It cannot
overwrite another member's commit of a later generation, because the coordinator rejects it from then on.

A turn that never reported its result does not explain a lower offset by itself. Its member commits only what
it has read since it fetched the committed offset as the partition's owner. Commits of earlier owners are
therefore lower, and once a later owner has committed, the member is fenced.
"""

from __future__ import annotations

from collections.abc import Sequence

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
    unknown = [c for t in turns for c in t.commits if c.partition == partition and c.outcome == "unknown"]
    unreported = [t for t in turns if not t.told]
    acknowledged.sort(key=lambda c: _completion_index(c))
    found: list[Violation] = []
    first = place = 0
    bound: Commit | None = None
    for fetch in fetches:
        while (
            place < len(acknowledged)
            and _completion_index(acknowledged[place]) < fetch.operation.invoke.index
        ):
            if bound is None or acknowledged[place].offset > bound.offset:
                bound = acknowledged[place]
            place += 1
        if bound is None or (fetch.committed is not None and fetch.committed >= bound.offset):
            continue
        if not _is_explained_by_late_commit(fetch, acknowledged[first:place], unknown, unreported):
            found.append(
                _regression_violation(bound, fetch, _find_backward_commit(acknowledged, bound, fetch))
            )
        elif fetch.operation.f == "committed":
            continue  # No member resumes from a final fetch, so the next one has the same bound.
        # Whatever the cause, the acknowledged commit is gone and the group continues from the fetched offset.
        bound = None
        first = place
    return found


def _is_explained_by_late_commit(
    fetch: ResumePoint, acknowledged: Sequence[Commit], unknown: Sequence[Commit], unreported: Sequence[Turn]
) -> bool:
    """Return True if one of the `unknown` commits can have overwritten the higher `acknowledged` ones."""
    if fetch.committed is None:
        return False
    higher = [commit for commit in acknowledged if commit.offset > fetch.committed]
    for late in unknown:
        if ended_before_start(fetch.operation, late.operation) or any(
            _fences(commit, late) for commit in higher
        ):
            continue
        # A turn that did not report may have fetched the lowered offset, read on and committed.
        if late.offset == fetch.committed or (
            late.offset < fetch.committed
            and any(
                not ended_before_start(turn.operation, late.operation)
                and not ended_before_start(fetch.operation, turn.operation)
                for turn in unreported
            )
        ):
            return True
    return False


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
