"""The breadth-first start of a search on an adapter: a short run of each main workload under each fault."""

from __future__ import annotations

import signal
from collections.abc import Callable, Collection, Iterator, Mapping
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from ...api import registry
from ...api.errors import UserError
from ...api.failures import IMPOSSIBLE_REPLY, PROVOKED_BY, is_accepted
from ...api.log_settings import FINAL_CONTRACT
from ...api.results import Blame, Verdict
from ...api.schedule import Fault, Schedule
from ...api.settings import ANY, Value
from ...api.spec import Spec
from ...run.checking.signatures import covers, get_signature
from ...run.execution.execute import execute_spec
from ...run.planning.plan import Plan, list_declared_settings, resolve_plan
from ...run.stored import store
from ..engine import Budget
from ..executors import LOCAL
from ..probe import MAIN_WORKLOADS
from ..runs import Finding, group_anomalies_by_name
from .enumeration.capacity import MAX_CLUSTERS, Capacity
from .enumeration.repertoire import find_repertoire
from .journal import open_journal
from .loop import SearchLoop, Task
from .search import Cell, Exploration
from .triggers import Options, Step, choose_step, describe_trigger, list_options
from .variants import get_fixed_settings, list_offered_values
from .workers import open_job_executor

BUDGET_SHARE = 2 / 3
"""No short run starts after this share of the budget, so that the deeper search has the rest."""
NEMESES = ("kill", "partition", "lost-responses", "pause", "power")
CALM = "none"
CALM_MS = 5_000
FAULTS_MS = 10_000
REFUSAL_MS = 12_000
"""How long a service refuses connections. The usual retries of its client end earlier."""
MARGIN_MS = 2_000
RUNS_PER_TRIAL = 2
"""How many runs of the table go between two trials that narrow down the options."""


class Job(msgspec.Struct, frozen=True):
    cell: Cell
    spec: Spec
    root: str
    known: tuple[str, ...] = ()
    """The anomalies that do not end the run early, because they would hide a stall in every run."""


def run_job(job: Job) -> Cell:
    signal.signal(signal.SIGINT, lambda *_: None)  # The run has a handler of its own.
    try:
        outcome = execute_spec(
            job.spec, root=Path(job.root), ends_early=lambda anomaly: anomaly.name not in job.known
        )
    except UserError as error:
        return replace(job.cell, status="unknown", reason=str(error))
    result = outcome.result
    assert outcome.folder is not None
    findings: dict[str, Finding] = {}
    for anomaly in (each for each in result.anomalies if each.blame is not Blame.HARNESS):
        findings.setdefault(get_signature(anomaly), group_anomalies_by_name([anomaly])[0])
    allowed = (anomaly for each in result.results for anomaly in each.anomalies if anomaly.allowed)
    cell = replace(job.cell, accepted=sorted(set(map(get_signature, allowed)) - {""}))
    if not findings and (result.interrupted or result.verdict is Verdict.VALID):
        store.remove_run_directory(outcome.folder)
        return (
            job.cell
            if result.interrupted
            else replace(cell, status="accepted" if cell.accepted else "passed")
        )
    # A new anomaly also turns the accepted replies into remarks, but it has not cured them.
    replies = (
        each.signature for each in store.read_failures(outcome.folder) if each.kind == IMPOSSIBLE_REPLY
    )
    masked = {*(result.masked or ()), *(each for each in replies if is_accepted(each, job.spec.accept))}
    return replace(
        cell,
        status="failed" if findings else "unknown",
        reason="" if findings else result.reason or "; ".join(result.remarks),
        findings=findings,
        folder=str(outcome.folder),
        command=result.repro or "",
        is_partial=result.has_ended_early,
        masked=sorted(masked),
        unrecovered=not findings and result.may_hide_failure(job.spec.accept),
    )


class Survey:
    """The strategy that makes the short runs. `obstacles` says why some workloads cannot run."""

    record_type = Cell

    def __init__(
        self, spec: Spec, obstacles: Mapping[str, str], budget: Budget, root: Path, journal: Path | None
    ) -> None:
        self._budget = budget
        self._root = root
        self._journal = open_journal(journal, spec)
        self.loop = SearchLoop(self, self._journal, budget)
        self.cells: dict[tuple[str, str], Cell] = {}
        self.found: dict[str, tuple[Finding, str | None]] = {}
        """The first run of each signature."""
        self._waiting: list[Job] = []
        self._calm: dict[str, Job] = {}
        """The run without faults of each workload."""
        self._options: dict[str, dict[str, Value]] = {}
        self._trials: list[Cell] = []
        self._unsettled: set[str] = set()
        """The workloads whose run without faults, or its first trial, has not finished."""
        self._triggers: dict[str, Step] = {}
        """The options that provoke a failure without faults, by workload."""
        self._omitted = _list_omitted_options(spec)
        """The options that are known to provoke one. Its symptoms would differ from search to search."""
        system = registry.load("systems", spec.system)
        rows = []
        for name in MAIN_WORKLOADS:
            if registry.load("workloads", name).requires <= system.capabilities:
                rows.append(self._plan_row(replace(spec, workload=name, nemesis="none"), obstacles.get(name)))
        # Each workload begins without faults, and then with another fault, so that a short budget has all.
        self._calm = {row[0].cell.workload: row[0] for row in rows if row}
        self._unsettled.update(self._calm)
        self._waiting += self._calm.values()
        rows = [row[1:] for row in rows if row[1:]]
        for turn in range(max(map(len, rows), default=0)):
            self._waiting += [row[(turn + at) % len(row)] for at, row in enumerate(rows) if turn < len(row)]

    def _plan_row(self, spec: Spec, obstacle: str | None) -> list[Job]:
        runs = {}
        try:
            if not obstacle:
                plan = resolve_plan(spec)
                self._options[spec.workload] = list_options(plan, get_fixed_settings(spec, plan))
                runs = dict(_list_runs(spec, plan))
        except UserError as error:
            obstacle = str(error)
        jobs = []
        for fault in runs or [CALM]:
            cell = Cell(
                search=self._journal.search, workload=spec.workload, fault=fault, reason=obstacle or ""
            )
            self.cells[spec.workload, fault] = cell
            jobs += [Job(cell, runs[fault], str(self._root))] if runs else []
        return jobs

    def run(self, cores: int | None, observe: Callable[[], object]) -> None:
        with open_job_executor(LOCAL, cores or MAX_CLUSTERS) as (jobs, slots):
            self.loop.run(jobs, slots if cores else Capacity().get_limit, observe)

    @property
    def runs(self) -> int:
        return sum(each.status != "not run" for each in self.cells.values())

    def propose(self, *, may_run: bool) -> Task[Any, Any] | None:
        ready = [
            each
            for each in self._waiting
            if each.cell.fault == CALM or each.cell.workload not in self._unsettled
        ]
        if not (may_run and ready) or self._budget.fraction_spent >= BUDGET_SHARE:
            return None
        job = ready[0]
        self._waiting.remove(job)
        if not job.cell.is_trial:
            job = self._turn_off(job, self._avoided)
        # One failed trial that has waited in full has shown what else goes wrong without faults.
        has_waited = any(each.findings and each.workload == job.cell.workload for each in self._trials)
        if not (job.cell.is_trial and has_waited):
            job = replace(job, known=tuple(finding.name for finding, _ in self.found.values()))
        return Task(
            function=run_job,
            job=job,
            finish=self._finish,
            abandon=lambda reason: self._finish(replace(job.cell, status="unknown", reason=reason)),
            backend=job.spec.backend,
        )

    def _finish(self, cell: Cell) -> Cell | None:
        if cell.status == "unknown" and not (cell.folder or self.runs or self.loop.is_stopping):
            raise UserError(cell.reason)  # The first cluster did not start.
        is_cut_short = cell.status == "not run" or (cell.status == "unknown" and self.loop.is_stopping)
        return None if is_cut_short else cell

    def apply(self, record: Cell) -> None:
        place = record.workload, record.fault
        self._waiting = [each for each in self._waiting if (each.cell.workload, each.cell.fault) != place]
        if record.is_trial:
            self._trials.append(record)
        else:
            is_first = place in self.cells and self.cells[place].status == "not run"
            self.cells[place] = record
            # The verdict requires a conclusive run without faults, so retry it once.
            is_retried = record.fault == CALM and record.status == "unknown" and not record.unrecovered
            if is_first and is_retried and record.workload in self._calm:
                self._waiting.insert(0, self._calm[record.workload])
                return
        if record.fault == CALM and record.workload in self._calm:
            self._look_for_trigger(self.cells[place])
        for signature, finding in record.findings.items():
            if finding.signature or not any(
                covers(each, signature) for each in self.found.keys() - self._cured
            ):
                self.found.setdefault(signature, (finding, record.folder))

    def _look_for_trigger(self, cell: Cell) -> None:
        """Queue the next trial of a workload that has failed without faults, or apply their result.

        An accepted failure counts, because it hides other bugs just as well.
        """
        options = {
            name: off for name, off in self._options[cell.workload].items() if name not in cell.without
        }
        runs = [
            (
                Options(each.without.keys() - cell.without),
                each.signatures if _is_conclusive(each, cell) else None,
            )
            for each in self._trials
            if each.workload == cell.workload
        ]
        trials = dict(runs)
        step = choose_step(list(options), cell.signatures, trials)
        if step.options and step.trial is None and sum(off >= step.options for off, _ in runs) == 1:
            step = step._replace(trial=step.options)  # One run can pass by chance.
        self._triggers[cell.workload] = step
        settings = self._get_settings(cell.workload, step.options)
        trigger = describe_trigger(step, runs, settings) if settings else ""
        self.cells[cell.workload, CALM] = replace(
            cell,
            trigger=trigger,
            avoided=sorted(step.cured),
            options=sorted(step.options) if step.trial is None else [],
        )
        if trials or step.trial is None:
            self._unsettled.discard(cell.workload)
        if step.trial is not None:
            job = self._turn_off(self._calm[cell.workload], step.trial.union(cell.without))
            # The first trial shows a way past the bug. The others only narrow it down, so they can wait.
            queued = [at + 1 for at, each in enumerate(self._waiting) if each.cell.is_trial]
            position = max(queued, default=0) + RUNS_PER_TRIAL if trials else 0
            self._waiting.insert(position, replace(job, cell=replace(job.cell, is_trial=True)))

    @property
    def _avoided(self) -> Options:
        return self._omitted.union(*(each.options for each in self._triggers.values()))

    @property
    def _cured(self) -> set[str]:
        """The signatures that the later runs avoid. If one recurs, it has another cause."""
        return {signature for each in self._triggers.values() for signature in each.cured}

    def _turn_off(self, job: Job, names: Collection[str]) -> Job:
        without = self._get_settings(job.spec.workload, names)
        spec = replace(job.spec, settings={**job.spec.settings, **without})
        return replace(job, cell=replace(job.cell, without=without), spec=spec)

    def _get_settings(self, workload: str, names: Collection[str]) -> dict[str, Value]:
        return {name: off for name, off in self._options.get(workload, {}).items() if name in names}

    def adapt(self, spec: Spec) -> Spec:
        """Return the test for the deeper search, without the options that provoke a failure.

        It accepts the findings that need no fault, which it would otherwise attribute to each fault in turn.
        """
        calm = (each for each in (*self.cells.values(), *self._trials) if each.fault == CALM)
        known = sorted({signature for each in calm for signature in each.findings} - {"", *self._cured})
        settings = {**spec.settings, **self._get_settings(spec.workload, self._avoided)}
        return replace(spec, settings=settings, accept=(*spec.accept, *known))

    def add_to(self, exploration: Exploration) -> None:
        """Add the short runs to the result of the deeper search."""
        reduced = {finding.signature for finding, _ in exploration.found}
        exploration.found += [each for signature, each in self.found.items() if signature not in reduced]
        exploration.survey = [*self.cells.values(), *self._trials]
        exploration.runs += self.runs + len(self._trials)
        exploration.seconds = round(self._budget.elapsed_seconds, 2)
        for cell in (each for each in exploration.survey if each.status == "unknown"):
            exploration.unknown += 1
            if cell.unrecovered:
                exploration.unrecovered = exploration.unrecovered or (cell.reason, cell.folder)


def _list_omitted_options(spec: Spec) -> Options:
    """Return the options that the accepted signatures name. Raises `UserError` for an unknown one."""
    parts = (each.partition(":") for each in spec.accept)
    named = Options(option for kind, _, option in parts if kind == PROVOKED_BY)
    system = registry.load("systems", spec.system)
    workloads = (registry.load("workloads", name) for name in MAIN_WORKLOADS)
    settings = (setting for each in workloads for setting in list_declared_settings(system, each))
    if unknown := named - {each.name for each in settings if each.off is not None}:
        raise UserError(
            f"--accept {PROVOKED_BY}:{min(unknown)}: no workload has this option: "
            "copy the signature from the summary of a search"
        )
    return named


def _is_conclusive(trial: Cell, failure: Cell) -> bool:
    """Return False if the trial may lack an anomaly only because it did not look for it."""
    return trial.status != "unknown" and not (trial.is_partial and failure.signatures - trial.signatures)


def _list_runs(spec: Spec, plan: Plan) -> Iterator[tuple[str, Spec]]:
    """Yield the name and the run of each fault that applies to the cluster."""
    yield CALM, replace(spec, time_limit_ms=CALM_MS)
    # A short run has few faults, so each should meet many concurrent requests for the same data.
    offered = list_offered_values(spec, plan).items()
    focus = {name: values[0] for name, values in offered if name in plan.workload.explored_settings}
    # The run without faults makes the contract checks, and a failed one would fail the whole row.
    if FINAL_CONTRACT.name in plan.spec.config:
        focus[FINAL_CONTRACT.name] = False
    spec = replace(spec, settings={**focus, **spec.settings})
    supported = {step.primitive.nemesis or step.primitive.kind for step in find_repertoire(plan, ANY).faults}
    runs = [
        (each, replace(spec, nemesis=each, time_limit_ms=FAULTS_MS)) for each in NEMESES if each in supported
    ]
    yield from runs[:1]
    for service in plan.topology.service_names:
        params = {"to": service, "how": "reject"}
        cut = Fault(at_ms=MARGIN_MS, kind="partition", selector="all", duration_ms=REFUSAL_MS, params=params)
        yield (
            f"no {service}",
            replace(spec, schedule=Schedule((cut,)), time_limit_ms=REFUSAL_MS + 2 * MARGIN_MS),
        )
    yield from runs[1:]
