"""The account of a review: its answer, the changed settings, what they lose and cost, and the next step."""

from __future__ import annotations

import json
import os
import shlex
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from ...harness.api.results import Verdict
from ...harness.api.text.formatting import format_count, shorten_path
from ...harness.campaign.decision import OUTCOMES
from ...harness.campaign.sweep.comparison import Comparison, Difference
from ...harness.tools.audit.review.changes import Change
from ...harness.tools.audit.review.exposures import Exposure
from ...harness.tools.audit.review.run import NOT_RUN, THIS_CHANGE, ReviewResult, fails, is_doubtful
from .. import comparison as layout
from ..account.model import Table
from ..advice import Line
from ..terminal import format_answer
from .audit_advice import name_topics
from .audit_limits import ABSENCES
from .audit_verdict import describe_unresolved

MAX_NAMES = 8
MAX_NAME_LENGTH = 45
MAX_PATH_LENGTH = 40
MAX_ROWS = 20
FILE_NOTES = {
    "new": "is new",
    "deleted": "is deleted, and counts for {against} only",
    "unversioned": "is not versioned, so both sides have today's content",
}


class ReviewAccount(NamedTuple):
    outcome: str
    answer: str
    tables: tuple[Table, ...]
    lines: tuple[Line, ...]

    @property
    def headline(self) -> str:
        return f"{self.outcome}: {self.answer}"


def format_review(account: ReviewAccount, *, colour: bool = False) -> str:
    return format_answer(account.headline, *account.tables, account.lines, colour=colour)


def build_review_account(
    result: ReviewResult, *, verbose: bool = False, in_suite: bool = False
) -> ReviewAccount:
    """With `in_suite`, the next step names the keys of `chaos.toml` instead of options."""
    comparison = _join_comparisons(result)
    shown = [change for change in result.changes if change.status != "ignored"]
    tables = (_list_changes(shown, len(shown) if verbose else MAX_ROWS), layout.build_table(comparison))
    lines = (
        *_explain_exposures(result.exposures),
        *_list_untested(result),
        *layout.list_lines(comparison),
        *_list_inputs(result, verbose),
        *_list_next_steps(result, in_suite),
        *(Line("report", shorten_path(each.page), is_command=True) for each in result.studies if each.page),
    )
    answer = _answer(result, comparison)
    return ReviewAccount(OUTCOMES[result.verdict], answer, tuple(t for t in tables if t.rows), lines)


def build_dry_run_account(result: ReviewResult, comparisons: int) -> ReviewAccount:
    """Return how the files were read, given a result without the runs of its `comparisons`."""
    changes = (
        replace(each, status="tested", reason="") if each.reason == NOT_RUN else each
        for each in result.changes
    )
    account = build_review_account(replace(result, changes=tuple(changes)), verbose=True)
    if not comparisons:
        return account._replace(outcome="dry run")
    lines = (*(line for line in account.lines if line.label != "next"), Line("next", "remove --dry-run"))
    answer = f"the review would run the same failures on {format_count(comparisons, 'pair')} of clusters"
    return ReviewAccount("dry run", answer, account.tables, lines)


def _answer(result: ReviewResult, comparison: Comparison) -> str:
    measured = [each for each in comparison.differences if each.kind != "risk"]
    if result.obstacle:
        return f"nothing was compared, because {result.obstacle}"
    if result.verdict is Verdict.INVALID:
        worse = f"this change is worse than {result.against}"
        if difference := next(filter(fails, measured), None):
            return f"{worse}: it {difference.effect} {difference.when}"
        first = next(each for each in result.exposures if each.fails)
        if first.kind == "risk":
            return f"{worse}: it adds the risk {first.name}"
        return f"{worse}: {ABSENCES[first.name]} for {first.after} (was {first.before})"

    if result.verdict is Verdict.UNKNOWN:
        return _explain_unknown(result, measured)
    accepted = [change for change in result.changes if change.status == "accepted"]
    if not (result.exposures or any(change.status == "tested" for change in result.changes)):
        if accepted:
            return "each change that affects safety is accepted, so nothing was run"
        what = (
            "no setting that affects safety"
            if result.changes or result.new_topics
            else "no setting that chaos reads"
        )
        return f"{what} differs from {result.against}, so nothing was run"
    is_accepted = accepted or any(each.after == "accepted" for each in result.exposures)
    answer = f"this change adds no loss and no risk{' beyond what is accepted' * bool(is_accepted)}"
    cost = next((each for each in measured if each.change == "worse"), None)
    return f"{answer}, but {cost.effect} {cost.when}" if cost else answer


def _explain_unknown(result: ReviewResult, measured: Sequence[Difference]) -> str:
    if result.interrupted:
        return "the review ended before all its runs were made"
    if doubtful := next(filter(is_doubtful, measured), None):
        return f"in some runs only, this change {doubtful.effect} {doubtful.when}"
    if names := _list_names(change for change in result.changes if change.status == "not-tested"):
        if len(names) == 1 and len(names[0]) <= MAX_NAME_LENGTH:
            return f"the change of {names[0]} may matter, and was not tested"
        return f"{format_count(len(names), 'changed setting')} may matter, but could not be tested"
    if result.unread:
        return "this change affects something that chaos cannot read, which was not tested"
    return "some runs were inconclusive"


def _list_changes(changes: Sequence[Change], limit: int) -> Table:
    shown = changes[:limit]
    places = (each.removed or each.origin for each in shown if not each.follows)
    paths = [place.file for place in places if place.file]
    # A long path would leave no room for the values.
    is_long = max(map(len, paths), default=0) > MAX_PATH_LENGTH
    folder = os.path.commonpath([Path(path).parent for path in paths]) if is_long else ""
    rows = [
        (_qualify(each.name, each.topics), f"{each.before} -> {each.after}", _locate(each, folder))
        for each in shown
    ]
    more = len(changes) - len(rows)
    notes = (f"The files are in {folder}." * bool(folder), f"--verbose shows {more} more." * bool(more))
    return Table((), rows, footnote=" ".join(filter(None, notes)))


def _locate(change: Change, folder: str) -> str:
    line = str(change.removed or change.origin).removeprefix(f"{folder}/" if folder else "")
    place = f"removed from {line}" if change.removed else line
    place = f"follows from {change.follows}" if change.follows else place
    remark = change.reason if change.status == "tested" else change.status.replace("-", " ")
    return f"{place} ({remark})" if remark else place


def _qualify(text: str, topics: Sequence[str]) -> str:
    return f"{text} ({name_topics(topics, 1)})" if topics else text


def _join_comparisons(result: ReviewResult) -> Comparison:
    """Return one comparison with the rows of all studies, risks and limits. What fails comes first."""
    rows = [
        (fails(each), replace(each, failure=_qualify(each.failure, study.topics)))
        for study in result.studies
        for each in study.comparison.differences
    ]
    rows += [(each.fails, _to_difference(each)) for each in result.exposures]
    rows.sort(key=lambda row: (not row[0], row[1].change == "better"))

    comparisons = [study.comparison for study in result.studies]
    differing = {each.failure for comparison in comparisons for each in comparison.differences}
    differing |= {name for each in comparisons for name, *_ in each.table if name not in each.same}
    same = (name for comparison in comparisons for name in comparison.same if name not in differing)
    return Comparison(
        labels=(result.against, THIS_CHANGE),
        differences=tuple(row for _, row in rows),
        same=tuple(dict.fromkeys(same)),
        doubts=tuple(dict.fromkeys(text for each in comparisons for text in each.doubts)),
        meanings={name: text for each in comparisons for name, text in each.meanings.items()},
        notes=tuple(dict.fromkeys(text for each in comparisons for text in each.notes)),
        waits=tuple(dict.fromkeys(text for each in comparisons for text in each.waits)),
    )


def _to_difference(exposure: Exposure) -> Difference:
    name = f"risk {exposure.name}" if exposure.kind == "risk" else ABSENCES[exposure.name]
    return Difference(
        failure=_qualify(name, exposure.topics),
        kind="risk",
        change="worse" if exposure.is_worse else "better",
        texts=(exposure.before, exposure.after),
    )


def _explain_exposures(exposures: Sequence[Exposure]) -> Iterator[Line]:
    worse = (each for each in exposures if each.is_worse)
    yield from dict.fromkeys(
        Line("risk", f"{each.name}: {each.problem} ({each.origin})")
        if each.kind == "risk"
        else Line("limit", f"after {each.after}, {each.problem} (from the settings, not from a run)")
        for each in worse
    )


def _list_untested(result: ReviewResult) -> Iterator[Line]:
    untested = [change for change in result.changes if change.status == "not-tested"]
    for reason in dict.fromkeys(change.reason for change in untested):
        names = _list_names(change for change in untested if change.reason == reason)
        yield Line("not tested", f"{name_topics(names, MAX_NAMES)}: {reason}")
    yield from (Line("not read", describe_unresolved(item)) for item in result.unread)


def _list_inputs(result: ReviewResult, verbose: bool) -> Iterator[Line]:
    """Yield what the review has ignored, and what it has inferred about the files."""
    limit = None if verbose else MAX_NAMES
    ignored = [change for change in result.changes if change.status == "ignored"]
    for reason in dict.fromkeys(change.reason for change in ignored):
        names = name_topics(_list_names(change for change in ignored if change.reason == reason), limit)
        yield Line("ignored", f"{names} ({reason or 'irrelevant to safety'})")
    edited = [path for path, state in result.files.items() if state == "changed"]
    if edited and not (
        result.changes or result.new_topics or result.exposures or result.unread or result.obstacle
    ):
        yield Line(
            "ignored",
            f"{name_topics(edited, limit)} (only the layout, comments, or parts that chaos does not read)",
        )

    for state, note in FILE_NOTES.items():
        for path in (path for path, own in result.files.items() if own == state):
            yield Line("file", f"{path} {note.format(against=result.against)}")
    for path in result.left_out:
        yield Line("file", f"{path} is deleted, and was not read: pass it too if it applied to this cluster")
    for earlier in dict.fromkeys(result.new_topics.values()):
        names = name_topics(list(result.new_topics), limit)
        yield Line(result.members, f"new: {names}, compared with {earlier}, the weakest of {result.against}")

    yield from (Line("warning", text) for text in result.warnings)
    if result.studies or result.exposures:
        items = result.unresolved if verbose else result.unresolved[:1]
        yield from (Line("unresolved", describe_unresolved(item)) for item in items)
        if more := len(result.unresolved) - len(items):
            yield Line("unresolved", f"{more} more, which --verbose shows")
    yield from (Line("assumed", text) for text in result.assumptions if verbose)


def _list_next_steps(result: ReviewResult, in_suite: bool) -> Iterator[Line]:
    if result.obstacle:
        yield Line("next", "audit the files as a whole, without --against")
        return
    if result.verdict is Verdict.VALID or result.interrupted:
        return
    risks = [
        each.name for each in result.exposures if each.fails and each.kind == "risk" and not each.settings
    ]
    open_changes = (
        c for c in result.changes if c.status == "not-tested" or (c.status == "tested" and _is_blamed(result))
    )
    values = list(
        dict.fromkeys([*(change.acceptance for change in open_changes if _is_root(change, result)), *risks])
    )
    if not values:
        return
    if in_suite:
        quoted = ", ".join(json.dumps(value, ensure_ascii=False) for value in values)
        yield Line("next", f"if this is intended, add {quoted} to the key accept of this audit")
    else:
        options = " ".join(f"--accept {shlex.quote(value)}" for value in values)
        yield Line("next", f"if this is intended, add {options}", is_command=True)


def _is_blamed(result: ReviewResult) -> bool:
    """Return True if the tested changes keep the review from passing."""
    differences = (each for study in result.studies for each in study.comparison.differences)
    return any(each.fails and each.settings for each in result.exposures) or any(
        fails(each) or is_doubtful(each) for each in differences
    )


def _is_root(change: Change, result: ReviewResult) -> bool:
    return not change.follows or (change.status == "not-tested" and not _is_blamed(result))


def _list_names(changes: Iterable[Change]) -> list[str]:
    return list(dict.fromkeys(change.name for change in changes))
