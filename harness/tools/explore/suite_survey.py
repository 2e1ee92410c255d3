"""The short runs of `chaos explore`, which also shape and confirm a suite. Those of the suite come first."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from pathlib import Path

from msgspec.structs import replace

from ...api import registry
from ...api.log_settings import FINAL_CONTRACT
from ...api.settings import Value
from ...api.spec import Spec
from ...api.stated_guarantee import ISOLATION, get_stated
from ...campaign.definition import ISOLATION as CHECKED_MODEL
from ...campaign.engine import Budget
from ...run.planning.plan import resolve_plan
from .cells import CALM, CONTROL, Cell
from .omissions import Draft, Omission, Request, Row, Settings, draft_suite, request_control
from .short_runs import Job
from .survey import Survey
from .triggers import Options, select_own
from .variants import get_fixed_settings

WEAKER_LEVELS = ("snapshot-isolation", "read-committed")


class SuiteSurvey(Survey):
    """Makes the runs of the table, and those that `draft_suite` asks for."""

    def __init__(
        self, spec: Spec, obstacles: Mapping[str, str], budget: Budget, root: Path, journal: Path | None
    ) -> None:
        super().__init__(spec, obstacles, budget, root, journal)
        self._running: list[Request] = []
        self._weaker = {name: _list_weaker_guarantees(row[CALM]) for name, row in self._specs.items()}
        self._may_skip_checks = FINAL_CONTRACT.name not in spec.settings

    def draft(self) -> Draft:
        """Return the suite that follows from the runs so far."""
        avoided = self._omitted.union(*map(self._widen_trigger, self._triggers))
        rows = {
            name: Row(
                list(row),
                self._list_choices(name, avoided),
                [x for x in self._specs if _builds_on(name, x) or _builds_on(x, name)],
            )
            for name, row in self._specs.items()
        }
        draft = draft_suite(rows, self.list_judged())
        draft.omissions[:0] = self._list_turned_off(draft)
        return draft

    def has_confirmed_suite(self) -> bool:
        draft = self.draft()
        return bool(draft.entries) and draft.is_confirmed and not self._unsettled

    def build_spec(self, workload: str, fault: str, settings: Settings) -> Spec:
        row = self._specs[workload]
        if fault == CONTROL:
            spec = replace(next(x for name, x in row.items() if name != CALM), nemesis=CALM, schedule=None)
        else:
            spec = row[fault]
        if fault == CALM and self._find_broken_contract():
            settings = {**settings, FINAL_CONTRACT.name: False}
        return replace(spec, settings={**spec.settings, **settings})

    def _widen_trigger(self, workload: str) -> Settings:
        """Turn off the options that provoke a failure, and their like, which may do so more rarely.

        Those are the workload's other own options, and those of each workload that builds on it.
        """
        options = self._triggers[workload].options
        settings = self._get_settings(workload, options)
        for name, others in self._options.items() if select_own(workload, options) else ():
            if name == workload or _builds_on(name, workload):
                settings |= self._get_settings(name, select_own(name, others))
        return settings

    def _list_choices(self, workload: str, avoided: Options) -> list[Settings]:
        first = self._get_settings(workload, avoided)
        # If a workload still fails without its own options, others would seem to help only by chance.
        plain = first if select_own(workload, first) else self._options[workload]
        weaker = [{**plain, **each} for each in self._weaker[workload]]
        return [first, *([plain] if plain != first else []), *weaker]

    def _list_turned_off(self, draft: Draft) -> Iterator[Omission]:
        unexplained = {name for each in draft.settings.values() for name in each}
        for workload in self._triggers:
            if settings := {
                name: x for name, x in self._widen_trigger(workload).items() if name in unexplained
            }:
                unexplained -= settings.keys()
                yield Omission(self.cells[workload, CALM], workload, settings=settings)
        if cell := self._find_broken_contract():
            yield Omission(cell, cell.workload, settings={FINAL_CONTRACT.name: False})

    def _find_broken_contract(self) -> Cell | None:
        return next((each for each in self.records if each.failed_checks and self._may_skip_checks), None)

    def list_judged(self) -> list[Cell]:
        """Return the finished runs, as if they had made no contract checks."""
        if not self._find_broken_contract():
            return self.records
        return [
            replace(x, status="passed") if x.findings and x.findings.keys() == x.failed_checks else x
            for x in self.records
        ]

    def _take_job(self) -> Job | None:
        draft = self.draft()
        tests = [(each.workload, each.fault) for each in draft.entries]
        waiting_rows = {each.workload for each in draft.questions if each.fault in (CALM, CONTROL)}
        ready = [x for x in self._list_ready() if x.cell.fault == CALM or x.cell.workload not in waiting_rows]
        table = [each for each in ready if each.cell.has_faults]
        # Narrowing down a workload's own options changes nothing in the suite.
        idle = [each for each in ready if each.cell.is_trial and self._has_own_trigger(each.cell.workload)]
        runs = self.list_judged()
        failures = (each for each in runs if each.has_failed and each.has_faults)
        controls = [request for each in failures if (request := request_control(each, runs))]
        order: list[Job | Request] = [
            *(each for each in ready if each.cell.fault == CALM and each not in idle),
            *draft.questions,
            *sorted(
                (each for each in table if each.cell.place in tests),
                key=lambda each: tests.index(each.cell.place),
            ),
            *draft.confirmations,
            *sorted(table, key=lambda each: draft.omits(*each.cell.place)),
            *controls,
            *idle,
        ]
        for each in order:
            if isinstance(each, Job):
                self._waiting.remove(each)
                return self._adapt_job(each, draft)
            if each not in self._running and each.workload not in self._unsettled:
                self._running.append(each)
                return self._build_job(each)
        return None

    def _has_own_trigger(self, workload: str) -> bool:
        options = self._triggers[workload].options if workload in self._triggers else Options()
        return bool(options) and options == select_own(workload, options)

    def _adapt_job(self, job: Job, draft: Draft) -> Job:
        workload = job.cell.workload
        if job.cell.is_trial:
            return job
        if job.cell.fault == CALM or workload not in draft.settings:
            return self._turn_off(job, self._avoided)
        settings = dict(draft.settings[workload])
        spec = self.build_spec(workload, job.cell.fault, settings)
        return replace(job, cell=replace(job.cell, without=settings), spec=spec)

    def _build_job(self, request: Request) -> Job:
        workload, fault, settings, seed_offset = request
        cell = Cell(
            search=self._journal.search,
            workload=workload,
            fault=fault,
            without=dict(settings),
            seed_offset=seed_offset,
            is_extra=True,
        )
        spec = self.build_spec(workload, fault, settings)
        return Job(cell, replace(spec, seed=spec.seed + seed_offset), str(self._root))

    def apply(self, record: Cell) -> None:
        request = Request(record.workload, record.fault, record.without, record.seed_offset)
        if record.is_extra and request in self._running:
            self._running.remove(request)
        super().apply(record)


def _builds_on(workload: str, other: str) -> bool:
    return bool(registry.load("workloads", workload).requires > registry.load("workloads", other).requires)


def _list_weaker_guarantees(spec: Spec) -> list[dict[str, Value]]:
    """Return the weaker isolation levels of a workload with transactions, unless the user has given one."""
    if all(each.name != CHECKED_MODEL for each in registry.load("workloads", spec.workload).settings):
        return []
    plan = resolve_plan(spec)
    fixed = get_fixed_settings(spec, plan)
    is_stated = get_stated(plan.spec.config, ISOLATION) or fixed.keys() & {"isolation", CHECKED_MODEL}
    if is_stated or ISOLATION.name not in plan.spec.config:
        return []
    return [{ISOLATION.name: level} for level in WEAKER_LEVELS]
