"""Plans the comparisons of a review, and derives its verdict from them."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple, TypeVar

import msgspec
from msgspec.structs import replace

from ....api.errors import UserError
from ....api.results import Verdict
from ....campaign.sweep.comparison import Comparison, Difference
from ....campaign.sweep.configurations import Configuration, plan_comparison
from ....campaign.sweep.matrix import Matrix
from ..experiments.deployment import Deployment, Model
from ..experiments.needs import check_needs, split_needs
from ..model import Origin, Unresolved
from ..request import AuditRequest, find_product_of, split_accepted
from .base import read_versions
from .changes import (
    Change,
    Edit,
    Pair,
    Status,
    compare_lines,
    compare_places,
    describe_edit,
    list_new_warnings,
    list_removed_topics,
    pair_topics,
)
from .exposures import Exposure, compare_limits, compare_risks

THIS_CHANGE = "this change"
NOT_MODELLED = "chaos does not model it"
NOT_RUN = "its runs have not finished"
_NODES = "nodes"

T = TypeVar("T", Change, Exposure)


class Study(msgspec.Struct, frozen=True, kw_only=True):
    """The runs of both versions of some topics or tables."""

    topics: tuple[str, ...]
    """Empty if they stand for all."""
    comparison: Comparison
    runs: int = 0
    page: str = ""


class ReviewResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of `chaos audit --against`, as `--json` prints it."""

    verdict: Verdict
    """`invalid` if the change adds a loss or a risk, or lets one failed node or zone stop the service.
    `unknown` if something that has changed may matter, and was not tested.
    """
    against: str
    files: Mapping[str, str]
    """For each file that differs: `changed`, `new`, `deleted`, or `unversioned` if both versions use it."""
    obstacle: str = ""
    """Why there are not two versions to compare."""
    changes: tuple[Change, ...] = ()
    exposures: tuple[Exposure, ...] = ()
    studies: tuple[Study, ...] = ()
    unread: tuple[Unresolved, ...] = ()
    """The places that have changed, and that no reader has understood."""
    unresolved: tuple[Unresolved, ...] = ()
    """Those that are the same in both versions."""
    left_out: tuple[str, ...] = ()
    """The deleted configuration files beside the inputs that were not read."""
    new_topics: Mapping[str, str] = {}
    """For each new topic or table, the earlier one with which it is compared."""
    members: str = "topics"
    """The product's word for those."""
    assumptions: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    """Those that the earlier version does not have."""
    interrupted: bool = False
    version: int = 1

    @property
    def runs(self) -> int:
        return sum(study.runs for study in self.studies)


class Plan(NamedTuple):
    """A comparison to run."""

    topics: tuple[str, ...]
    matrix: Matrix


class _Case(NamedTuple):
    """What is known about one topic before any run."""

    topic: str
    changes: dict[str, Change]
    exposures: list[Exposure]
    awaited: dict[str, set[str]]
    """For each change that only runs can decide, the settings in which they differ."""
    models: tuple[Model, Model]

    @property
    def key(self) -> bytes:
        return msgspec.json.encode(self.models, order="sorted") if self.awaited else b""


def fails(difference: Difference) -> bool:
    """Return True for a loss or an anomaly that the change adds, or a stop until one node or zone returns."""
    return difference.change == "worse" and (difference.kind in ("loss", "anomaly") or difference.blocks)


def is_doubtful(difference: Difference) -> bool:
    return difference.change == "unclear" and difference.worst == THIS_CHANGE


class Review:
    """A review that is ready to run. Creating it reads both versions, and raises `UserError` for bad input.

    `earlier` has the files and options of the revision `against`, if they differ.
    """

    def __init__(self, request: AuditRequest, against: str, earlier: AuditRequest | None = None) -> None:
        request, self._accepted = split_accepted(request)
        self._risks = request.files.accepted
        scenarios, self._needs = split_needs(request.tolerate)
        self.versions = versions = read_versions(request, against, earlier)
        self._label = versions.name if versions.name != THIS_CHANGE else "before"
        self._cases: list[_Case] = []
        if versions.before and versions.after:
            limits = [limit for topic in versions.after.topics.values() for limit in topic.limits]
            check_needs(scenarios, self._needs, limits)
            self._cases = [self._examine(pair) for pair in pair_topics(versions.before, versions.after)]

        self.plans: dict[bytes, Plan] = {}
        self._rejected: dict[bytes, str] = {}
        for key, case in {case.key: case for case in self._cases if case.awaited}.items():
            topics = self._name_topics([each.topic for each in self._cases if each.key == key])
            try:
                self.plans[key] = Plan(topics, self._plan(case.models, request.seed))
            except UserError as error:
                self._rejected[key] = f"the model cannot run it ({error})"

    def conclude(self, studies: Mapping[bytes, Study], *, interrupted: bool = False) -> ReviewResult:
        """Return the result, given the studies of those `plans` that have run."""
        before, after = self.versions.before, self.versions.after
        result = ReviewResult(
            verdict=Verdict.UNKNOWN,
            against=self._label,
            files=self.versions.files,
            obstacle=self.versions.obstacle,
            left_out=self.versions.left_out,
        )
        if before is None or after is None:
            return result

        settled = [(case.topic, change) for case in self._cases for change in self._settle(case, studies)]
        changes = [*self._merge(settled), *self._list_other_changes(before, after)]
        exposures = self._merge((case.topic, each) for case in self._cases for each in case.exposures)
        unread = compare_places(before, after)
        is_named = "" not in before.topics and "" not in after.topics
        result = replace(
            result,
            changes=tuple(sorted(changes, key=lambda each: (each.status == "ignored", bool(each.follows)))),
            exposures=tuple(exposures),
            studies=tuple(_excuse_cuts(study, self.plans[key].matrix) for key, study in studies.items()),
            unread=tuple(unread),
            unresolved=tuple(item for item in after.configuration.unresolved if item not in unread),
            new_topics={
                n: next(iter(before.topics)) for n in after.topics if is_named and n not in before.topics
            },
            members=find_product_of(after.configuration).members,
            assumptions=after.assumptions,
            warnings=tuple(list_new_warnings(before, after)),
            interrupted=interrupted,
        )
        return replace(result, verdict=_decide(result))

    def _examine(self, pair: Pair) -> _Case:
        changes = {name: describe_edit(edit, pair.edits) for name, edit in pair.edits.items()}
        exposures = [*compare_risks(pair), *compare_limits(pair, self._needs, self._risks)]
        accepted = self._select_accepted(changes, exposures)
        exposures = [
            replace(
                each,
                fails=each.fails and not (each.settings and accepted.issuperset(each.settings)),
                settings=tuple(changes[name].name for name in each.settings if not changes[name].follows),
            )
            for each in exposures
        ]

        old, new = _flatten(pair.before.model), _flatten(pair.after.model)
        differing = {name for name in {*old, *new} if old.get(name) != new.get(name)}
        targets = {name: differing.intersection(edit.after.targets) for name, edit in pair.edits.items()}
        awaited = {
            name: targets[name]
            for name, edit in pair.edits.items()
            if edit.after.use == "run" and targets[name] and name not in accepted
        }
        # An option or a snapshot can change the runs without a setting of the product.
        for name in sorted(differing.difference(*targets.values())) if not awaited else ():
            values = (str(each.get(name, "unset")) for each in (old, new))
            change = Change(
                name=name, before=next(values), after=next(values), origin=Origin(source="the model")
            )
            changes[name] = change
            if change.acceptance in self._accepted:
                accepted.add(name)
            else:
                awaited[name] = {name}

        for name, edit in pair.edits.items():
            if name not in awaited:
                changes[name] = _settle_without_runs(
                    changes[name], edit, _is_exposed(changes[name], exposures)
                )
        changes |= {name: replace(changes[name], status="accepted", reason="") for name in accepted}

        # The runs must not fail for an accepted change or a limit, so the earlier cluster gets those too.
        shared = set().union(*(own for name, own in targets.items() if name not in awaited))
        shared -= set().union(*awaited.values())
        earlier = {name: value for name, value in old.items() if name not in shared}
        earlier |= {name: new[name] for name in shared if name in new}
        base = Model(pair.before.model.system, earlier.pop(_NODES), earlier)
        return _Case(pair.name, changes, exposures, awaited, (base, pair.after.model))

    def _select_accepted(self, changes: Mapping[str, Change], exposures: Iterable[Exposure]) -> set[str]:
        """Return the settings that `--accept` names, those of the accepted risks, and all that follows."""
        accepted = {name for name, change in changes.items() if change.acceptance in self._accepted}
        for each in exposures:
            if each.kind == "risk" and each.is_worse and each.name in self._risks:
                accepted.update(each.settings)
        while (
            followers := {name for name, change in changes.items() if change.follows in accepted} - accepted
        ):
            accepted |= followers
        return accepted

    def _plan(self, models: tuple[Model, Model], seed: int) -> Matrix:
        labelled = zip((self._label, THIS_CHANGE), models, strict=True)
        rows = [Configuration(label, dict(model.settings), model.nodes) for label, model in labelled]
        return plan_comparison(models[1].system, rows, name="review", seed=seed)

    def _settle(self, case: _Case, studies: Mapping[bytes, Study]) -> Iterator[Change]:
        study = studies.get(case.key)
        for name, change in case.changes.items():
            reason = ""
            if name in case.awaited and study is None:
                reason = self._rejected.get(case.key, NOT_RUN)
            elif study and name in case.awaited and not _is_exposed(change, case.exposures):
                reasons = [study.comparison.untested.get(target, "") for target in sorted(case.awaited[name])]
                reason = reasons[0] if all(reasons) else ""
            yield replace(change, status="not-tested", reason=reason) if reason else change

    def _list_other_changes(self, before: Deployment, after: Deployment) -> list[Change]:
        modelled = {change.name for case in self._cases for change in case.changes.values()}
        found = []
        for change in (*compare_lines(before, after), *list_removed_topics(before, after)):
            if change.status == "ignored" and change.name in modelled:
                continue
            if change.status == "not-tested":
                is_accepted = change.acceptance in self._accepted
                status: Status = "accepted" if is_accepted else "not-tested"
                change = replace(change, status=status, reason=change.reason or NOT_MODELLED)
            found.append((next(iter(change.topics), ""), replace(change, topics=())))
        return self._merge(found)

    def _merge(self, found: Iterable[tuple[str, T]]) -> list[T]:
        """Join the findings that differ only in their topics and their lines."""
        groups: dict[bytes, tuple[T, dict[str, None]]] = {}
        for topic, each in found:
            fields = {k: v for k, v in msgspec.structs.asdict(each).items() if k not in ("origin", "removed")}
            groups.setdefault(msgspec.json.encode(fields), (each, {}))[1][topic] = None
        return [replace(first, topics=self._name_topics(topics)) for first, topics in groups.values()]

    def _name_topics(self, topics: Collection[str]) -> tuple[str, ...]:
        is_all = "" in topics or {*topics} == {case.topic for case in self._cases}
        return () if is_all else tuple(topics)


def _excuse_cuts(study: Study, matrix: Matrix) -> Study:
    """Make a new stop during a network cut a mere cost, if the change ends one while a node is down.

    A second replica lets a leader that is cut off lose its role, so that its readers see nothing new. Without
    this rule, the step from one replica to three would fail.
    """
    failures = (failure for own in (matrix.failures or {}).values() for failure in own)
    cuts = {
        each.name
        for each in failures
        if each.schedule and any(fault.kind == "partition" for fault in each.schedule.faults)
    }
    differences = study.comparison.differences
    if not any(each.blocks and each.change == "better" and each.column not in cuts for each in differences):
        return study
    excused = tuple(replace(each, blocks=False) if each.column in cuts else each for each in differences)
    return replace(study, comparison=replace(study.comparison, differences=excused))


def _flatten(model: Model) -> dict[str, Any]:
    return {**model.settings, _NODES: model.nodes}


def _is_exposed(change: Change, exposures: Sequence[Exposure]) -> bool:
    return any(change.name in each.settings for each in exposures)


def _settle_without_runs(change: Change, edit: Edit, is_exposed: bool) -> Change:
    old, new = edit
    if is_exposed:
        return change
    if new.use == "limit":
        return replace(change, status="ignored", reason="it changes no limit")
    if new.may_grow and int(new.text) > int(old.text):
        return replace(change, status="ignored", reason=new.reason)
    reason = "the runs have the same value for both" if new.use == "run" else NOT_MODELLED
    return replace(change, status="not-tested", reason=new.reason or reason)


def _decide(result: ReviewResult) -> Verdict:
    comparisons = [study.comparison for study in result.studies]
    differences = [each for comparison in comparisons for each in comparison.differences]
    if any(map(fails, differences)) or any(each.fails for each in result.exposures):
        return Verdict.INVALID

    is_open = (
        result.interrupted
        or result.unread
        or any(change.status == "not-tested" for change in result.changes)
        or any(comparison.doubts for comparison in comparisons)
        or any(map(is_doubtful, differences))
    )
    return Verdict.UNKNOWN if is_open else Verdict.VALID
