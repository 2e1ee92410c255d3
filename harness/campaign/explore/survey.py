"""The breadth-first start of a search on an adapter: a short run of each main workload under each fault."""

from __future__ import annotations

import signal
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from ...api import registry
from ...api.errors import UserError
from ...api.results import Blame, Verdict
from ...api.schedule import Fault, Schedule
from ...api.settings import ANY
from ...api.spec import Spec
from ...run.checking.signatures import covers, get_signature
from ...run.execution.execute import execute_spec
from ...run.planning.plan import Plan, resolve_plan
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
from .workers import open_job_executor

BUDGET_SHARE = 0.5
"""No short run starts after this share of the budget, so that the deeper search has the rest."""
NEMESES = ("kill", "partition", "lost-responses", "pause", "power")
CALM_MS = 5_000
FAULTS_MS = 10_000
REFUSAL_MS = 12_000
"""How long a service refuses connections. The usual retries of its client end earlier."""
MARGIN_MS = 2_000


class Job(msgspec.Struct, frozen=True):
    cell: Cell
    spec: Spec
    root: str


def run_job(job: Job) -> Cell:
    signal.signal(signal.SIGINT, lambda *_: None)  # The run has a handler of its own.
    try:
        outcome = execute_spec(job.spec, root=Path(job.root))
    except UserError as error:
        return replace(job.cell, status="unknown", reason=str(error))
    result = outcome.result
    assert outcome.folder is not None
    findings: dict[str, Finding] = {}
    for anomaly in (each for each in result.anomalies if each.blame is not Blame.HARNESS):
        findings.setdefault(get_signature(anomaly), group_anomalies_by_name([anomaly])[0])
    if not findings and (result.interrupted or result.verdict is Verdict.VALID):
        store.remove_run_directory(outcome.folder)
        return job.cell if result.interrupted else replace(job.cell, status="passed")
    return replace(
        job.cell,
        status="failed" if findings else "unknown",
        reason="" if findings else result.reason or "; ".join(result.remarks),
        findings=findings,
        folder=str(outcome.folder),
        command=result.repro or "",
        unrecovered=not findings and result.is_unrecovered,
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
        system = registry.load("systems", spec.system)
        rows = []
        for name in MAIN_WORKLOADS:
            if registry.load("workloads", name).requires <= system.capabilities:
                rows.append(self._plan_row(replace(spec, workload=name, nemesis="none"), obstacles.get(name)))
        # Each workload begins without faults, and then with another fault, so that a short budget has all.
        self._waiting += [row[0] for row in rows if row]
        rows = [row[1:] for row in rows if row[1:]]
        for turn in range(max(map(len, rows), default=0)):
            self._waiting += [row[(turn + at) % len(row)] for at, row in enumerate(rows) if turn < len(row)]

    def _plan_row(self, spec: Spec, obstacle: str | None) -> list[Job]:
        runs = {}
        try:
            runs = {} if obstacle else dict(_list_runs(spec, resolve_plan(spec)))
        except UserError as error:
            obstacle = str(error)
        jobs = []
        for fault in runs or ["none"]:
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
        if not (may_run and self._waiting) or self._budget.fraction_spent >= BUDGET_SHARE:
            return None
        job = self._waiting.pop(0)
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
        self.cells[place] = record
        for signature, finding in record.findings.items():
            if finding.signature or not any(covers(each, signature) for each in self.found):
                self.found.setdefault(signature, (finding, record.folder))

    def add_to(self, exploration: Exploration) -> None:
        """Add the short runs to the result of the deeper search."""
        reduced = {finding.signature for finding, _ in exploration.found}
        exploration.found += [each for signature, each in self.found.items() if signature not in reduced]
        exploration.survey = list(self.cells.values())
        exploration.runs += self.runs
        exploration.seconds = round(self._budget.elapsed_seconds, 2)
        for cell in (each for each in exploration.survey if each.status == "unknown"):
            exploration.unknown += 1
            if cell.unrecovered:
                exploration.unrecovered = exploration.unrecovered or (cell.reason, cell.folder)


def _list_runs(spec: Spec, plan: Plan) -> Iterator[tuple[str, Spec]]:
    """Yield the name and the run of each fault that applies to the cluster."""
    yield "none", replace(spec, time_limit_ms=CALM_MS)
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
