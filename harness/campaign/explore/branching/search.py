"""The main loop of the branching search: hands out checkpoints, collects branches and confirms findings."""

from __future__ import annotations

import random
from collections.abc import Callable
from concurrent.futures import FIRST_COMPLETED, Executor, Future, wait
from functools import cache
from pathlib import Path

import msgspec

from ....api.errors import UserError
from ....api.spec import Spec
from ....run.plan import resolve_plan
from ...engine import Budget, delete_run_directory
from ...journal import hash_run_spec_and_chaos_version
from ...runs import RunLine
from ..search import Exploration, KeptRun, Step
from .archive import Archive
from .branch import HEALED_MS, LENGTHS_MS
from .jobs import WARM_UP_MS, Branch, Checkpoint, Job, JobResult
from .journal import JobRecord, SearchJournal
from .simulation import build_run_spec
from .variants import choose_fault_kinds, choose_variant
from .workers import run_job_in_worker

NEW_SIMULATION_PROBABILITY = 0.4
"""The share of jobs that start a simulation with a new seed and new settings."""
FIRST_SIMULATIONS = 5
MIN_TIME_LIMIT_MS = WARM_UP_MS + min(LENGTHS_MS) + HEALED_MS
POLL_S = 0.5


class BranchingSearch:
    """Searches for anomalies in variations of `spec` until the budget is spent.

    `store_run` executes and stores an ordinary run. An anomaly is reported only if such a run shows it.
    `observe` is called after each job, and ends the search by returning True.
    """

    def __init__(
        self,
        spec: Spec,
        budget: Budget,
        store_run: Callable[[Spec], RunLine],
        *,
        journal: Path | None = None,
        observe: Callable[[Exploration], bool | None] = lambda exploration: None,
    ) -> None:
        self._spec, self._budget, self._store_run, self._observe = spec, budget, store_run, observe
        self._journal = SearchJournal(journal, hash_run_spec_and_chaos_version(spec))
        self._get_variant = cache(lambda number: choose_variant(spec, number))
        self._plan = resolve_plan(self._get_variant(0))
        self._fault_kinds = choose_fault_kinds(self._plan, spec.nemesis)
        self._archive = Archive()
        self._exploration = Exploration(strategy="branch")
        self._next_job = 0

    def run(self, executor: Executor, parallelism: int) -> Exploration:
        """Run the search, after resuming from its journal. Raises `UserError` if a simulation cannot run."""
        exploration = self._exploration
        try:
            for record in self._journal.read_records():
                self._next_job = max(self._next_job, record.number + 1)
                self._record_job(record)
            self._run_jobs(executor, parallelism)
        except KeyboardInterrupt:
            exploration.interrupted = True
        exploration.seconds = round(self._budget.elapsed_seconds, 2)
        exploration.never = [name for name in self._plan.system.situations if name not in exploration.reached]
        return exploration

    def _run_jobs(self, executor: Executor, parallelism: int) -> None:
        running: dict[Future[bytes], tuple[int, Job]] = {}
        while not self._observe(self._exploration) and not self._budget.is_out_of_time:
            while len(running) < parallelism and (job := self._create_job(len(running))):
                running[executor.submit(run_job_in_worker, msgspec.json.encode(job))] = self._next_job, job
                self._next_job += 1
            if not running:
                return
            for future in wait(running, timeout=POLL_S, return_when=FIRST_COMPLETED).done:
                number, job = running.pop(future)
                result = msgspec.json.decode(future.result(), type=JobResult)
                if result.error:
                    raise UserError(result.error)
                variant = job.checkpoint.spec.seed - self._spec.seed
                record = JobRecord(self._journal.search, number, variant, result.branches, result.cpu_seconds)
                self._journal.append(record)
                self._record_job(record)

    def _create_job(self, running: int) -> Job | None:
        """Return the next job, or None if the running ones complete the maximum number of runs."""
        if self._budget.max_runs is not None and self._exploration.runs + running >= self._budget.max_runs:
            return None
        seed = f"{self._spec.seed}:job:{self._next_job}"
        rng = random.Random(seed)
        is_new = self._next_job < FIRST_SIMULATIONS or rng.random() < NEW_SIMULATION_PROBABILITY
        checkpoint = None if is_new else self._archive.choose_checkpoint(rng)
        return Job(
            seed=seed,
            checkpoint=checkpoint or Checkpoint(self._get_variant(self._next_job), WARM_UP_MS),
            surveyed=self._get_variant(0),
            fault_kinds=self._fault_kinds,
            action_weights=self._archive.compute_action_weights(),
            known=self._archive.known_features,
        )

    def _record_job(self, record: JobRecord) -> None:
        exploration, spec = self._exploration, self._get_variant(record.variant)
        exploration.runs += 1
        for branch in record.branches:
            exploration.branches += 1
            exploration.checked += bool(branch.verdict)
            exploration.unknown += branch.verdict == "unknown"
            for name in branch.situations:
                exploration.reached[name] = exploration.reached.get(name, 0) + 1
            if families := self._archive.add_branch(spec, branch):
                exploration.kept.append(
                    KeptRun(_build_spec_of_branch(spec, branch), tuple(families), exploration.runs)
                )
            if not {finding.name for finding, _ in exploration.found}.issuperset(branch.anomalies):
                self._confirm_anomalies(spec, branch)
            elif branch.verdict == "unknown" and exploration.inconclusive is None:
                run = self._store_run(_build_spec_of_branch(spec, branch))
                exploration.inconclusive = (run.reason or branch.reason, run.dir)
        exploration.cpu_seconds = round(exploration.cpu_seconds + record.cpu_seconds, 2)
        exploration.seconds = round(self._budget.elapsed_seconds, 2)
        exploration.curve.append(
            Step(exploration.runs, exploration.seconds, len(self._archive), len(exploration.reached))
        )

    def _confirm_anomalies(self, spec: Spec, branch: Branch) -> None:
        """Repeat a branch as an ordinary run, and keep that run if it shows a new anomaly.

        A workload may plan by the time limit, so the original limit is tried if the shorter run differs.
        """
        found = self._exploration.found
        short = _build_spec_of_branch(spec, branch)
        for candidate in (short, msgspec.structs.replace(short, time_limit_ms=spec.time_limit_ms)):
            run = self._store_run(candidate)
            known = {finding.name for finding, _ in found}
            if new := [(finding, run.dir) for finding in run.anomalies if finding.name not in known]:
                found += new
                return
            delete_run_directory(run)
        self._exploration.unconfirmed += 1


def _build_spec_of_branch(spec: Spec, branch: Branch) -> Spec:
    return msgspec.structs.replace(
        build_run_spec(Checkpoint(spec, 0, branch.faults)), time_limit_ms=branch.end_ms
    )
