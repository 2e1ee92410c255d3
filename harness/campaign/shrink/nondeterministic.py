"""Minimization of failing runs on real (not simulated) clusters, where runs are nondeterministic and take
seconds to start.

Each candidate is run a few times in parallel, and the search continues from any that shows the anomaly. The
final candidate is rerun until `failure_rate` decides whether it fails often enough. If it does not, the
search backtracks to the smallest earlier candidate that does.

The original case's failure rate is measured first. If that would use too much of the budget, it is measured
only after no smaller candidate has failed.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import closing
from itertools import islice, takewhile
from pathlib import Path

import msgspec

from ...api import registry
from ...api.errors import UserError
from ...api.spec import Spec
from ...api.text.formatting import format_count
from ..engine import delete_run_directory
from ..runs import RunLine
from .case import Case, case_from_run
from .failure_rate import FailureRate
from .passes import (
    FEWER_BURSTS,
    PASSES,
    Pass,
    propose_fewer_operations,
    propose_runs_with_fault_subsets,
    propose_runs_with_fewer_faults,
    propose_runs_with_simpler_faults,
    propose_tiny_runs,
    reduce_case,
)
from .search import Search, ShrinkResult

BASELINE_FAILURES = 3
"""The number of failures after which the original case's failure rate is known well enough."""
MAX_BASELINE_RUNS = 20
"""The number of runs within which the original failure must recur."""
BASELINE_BUDGET_FRACTION = 0.1
"""The maximum fraction of the budget spent on rerunning the original case before shrinking starts."""
SMALL_OPERATION_COUNT = 20
"""A case with this many operations is easy to read, so it is not reduced further."""
FEW_FAULTS = 6
"""Faults are tried individually only if the case has at most this many."""
MAX_CANDIDATES_PER_PASS = 8
"""The number of candidates that a pass may try without success before the next pass starts."""
SHRINK_BUDGET_FRACTION = 0.6
"""The fraction of the budget for finding smaller cases. The rest is for measuring their failure rates."""
REAL_BACKEND_PASSES = tuple(each for each in PASSES if each.shorten is not propose_runs_with_simpler_faults)
FAULT_PASSES = (FEWER_BURSTS, *(each for each in PASSES if each.shorten is propose_runs_with_fewer_faults))
PART = Pass("a part of the faults", propose_runs_with_fault_subsets, seeds=1)
AT_ONCE = Pass("small in everything", reduce_case, seeds=1)
MAX_STEPS_PER_PASS = 2
"""The maximum number of reductions per pass in one round. The first reductions are the largest."""


class RepeatedSearch(Search):
    """A shrinking search that reruns candidates to handle nondeterministic failures.

    `first` is the failure rate of the original case. Runs are stored under `root`, if set, and only the final
    case's run is kept.
    """

    first = FailureRate()
    root: Path | None = None

    def run(self, case: Case, *, is_verified: bool = False) -> ShrinkResult:
        self._failed: list[RunLine] = []
        shrunk = super().run(case, is_verified=is_verified)
        for run in self._failed:
            if run is not shrunk.case.run:
                delete_run_directory(run)
        return shrunk

    def _reproduce_original_failure(self, case: Case) -> Case | None:
        left_s = self._budget.remaining_seconds
        takes_s = 0.0 if case.run is None else case.run.wall_seconds * BASELINE_FAILURES / self._cores.cores
        if left_s is None or takes_s <= BASELINE_BUDGET_FRACTION * left_s:
            return self._measure_original_failure_rate(case)
        self._tell("trying smaller runs than", case, self._budget.runs)
        return None

    def _measure_original_failure_rate(self, case: Case) -> Case | None:
        """Rerun the original case to measure its failure rate. Return the reproduced case, or None if the
        budget ran out first.
        """
        found = None
        while (
            self.first.failed < BASELINE_FAILURES
            and self.first.runs < MAX_BASELINE_RUNS
            and not self._budget.is_exhausted
        ):
            more = min(BASELINE_FAILURES - self.first.failed, MAX_BASELINE_RUNS - self.first.runs)
            for seen in self._run_smaller_candidate_specs([case.spec] * more, None):
                self.first = self.first.count_passed_or_failed_run(seen is not None)
                found = found or seen
                self._tell(f"came back in {self.first}", found or case, self._budget.runs)
        if not self.first.failed and self.first.runs:
            raise UserError(
                f"'{self._anomaly}' did not come back in {format_count(self.first.runs, 'run')}, "
                "so it occurs in less than "
                f"{self.first.upper_confidence_bound:.0%} of runs, which is too rare to shrink. "
                "Increase --budget to allow more runs"
            )
        if found is None or case.run is None:
            return found
        # The operation count varies between runs, so compare candidates with the original run.
        return msgspec.structs.replace(found, operations=case.operations, run=case.run)

    def _shrink_until_no_progress(self) -> None:
        rounds = [(FEWER_BURSTS, PART, PART, AT_ONCE, *REAL_BACKEND_PASSES), REAL_BACKEND_PASSES]
        if registry.load("workloads", self._case.spec.workload).runs_commands:
            rounds = [FAULT_PASSES, FAULT_PASSES]
        for passes in rounds:
            way = self._shrink_stepwise(passes)
            self._case = self._smallest_reliable_case(way)
            if len(way) == 1 and not self.first.runs:
                self._case = self._measure_original_failure_rate(self._case) or self._case
                # The failure rate now determines how many runs each candidate needs, so retry them all.
                self._tried.clear()
            elif self._case is way[-1]:
                return

    def _shrink_stepwise(self, passes: Sequence[Pass]) -> list[Case]:
        """Return the current case followed by successively smaller cases that each failed at least once."""
        way = [self._case]
        for each in passes:
            for _ in range(MAX_STEPS_PER_PASS):
                if (
                    each.shorten is propose_fewer_operations
                    and self._case.operations <= SMALL_OPERATION_COUNT
                ):
                    break
                if each.shorten is propose_tiny_runs and self._case.size.faults > FEW_FAULTS:
                    break
                smaller = self._apply_shrinking_pass(each, self._case, seeds=1)
                if smaller is None:
                    break
                self._case = smaller
                way.append(smaller)
                self._tell(each.name, smaller, self._budget.runs)
        return way

    def _smallest_reliable_case(self, way: Sequence[Case]) -> Case:
        """Binary-search a list of successively smaller failing cases for the smallest one that fails often
        enough. The first case in the list is assumed to qualify.
        """
        holds = 0
        fails = len(way)
        asked = fails - 1
        while holds + 1 < fails:
            if self._does_case_fail_often_enough(way[asked]):
                holds = asked
            else:
                fails = asked
                self._mark_candidate_as_tried(way[asked].spec)
            asked = (holds + fails) // 2
        return way[holds]

    def _does_case_fail_often_enough(self, case: Case) -> bool:
        often = FailureRate()
        wanted = self.first.estimated_rate
        while (enough := often.reaches_required_rate(wanted)) is None:
            if self._budget.is_exhausted:
                # Decide from the runs so far. If there are none, accept the single earlier failure.
                return 2 * often.failed >= often.runs
            for seen in self._run_smaller_candidate_specs(
                [case.spec] * often.count_deciding_runs(wanted), None
            ):
                often = often.count_passed_or_failed_run(seen is not None)
        return enough

    def _apply_shrinking_pass(self, each: Pass, case: Case, seeds: int) -> Case | None:
        """Run the smaller candidates that one shrinking pass proposes, in parallel batches. Stop at the
        first batch in which a candidate fails, and return its smallest failing case.
        """
        left = list(
            islice(
                self._iter_untried_candidates(each.shorten(case)),
                None if each.ladder else MAX_CANDIDATES_PER_PASS,
            )
        )
        times = self.first.passes_to_discard
        most = max(1, self._cores.cores // times)
        while left and self._budget.fraction_spent < SHRINK_BUDGET_FRACTION and not self._budget.is_exhausted:
            # If the candidates are ordered by size, sample the remaining ones evenly.
            steps = [len(left) * (n + 1) // (most + 1) for n in range(most)] if each.ladder else range(most)
            chosen = [at for at in dict.fromkeys(steps) if at < len(left)]
            seen = list(
                self._run_smaller_candidate_specs([left[at] for at in chosen for _ in range(times)], case)
            )
            shown = [next(filter(None, seen[n * times : (n + 1) * times]), None) for n in range(len(chosen))]
            silent = max((at for at, found in zip(chosen, shown, strict=False) if found is None), default=-1)
            for spec in left[: silent + 1] if each.ladder else (left[at] for at in chosen):
                self._mark_candidate_as_tried(spec)
            if any(shown):
                return next(filter(None, shown))
            left = left[chosen[-1] + 1 :]
        return None

    def _run_smaller_candidate_specs(self, specs: Sequence[Spec], than: Case | None) -> Iterator[Case | None]:
        """Execute candidate run specifications until the budget is spent. For each, yield its failing case
        if it fails and is smaller than the case `than`, otherwise None.

        Callers must consume every result, because an abandoned run would keep a core busy.
        """
        within = takewhile(lambda _: not self._budget.is_exhausted, specs)
        with closing(self._cores.run_in_order(self._count_runs_against_budget(within), self.root)) as runs:
            for spec, run in runs:
                if run is None:
                    yield None
                    continue
                self._budget.record_run_duration(run.wall_seconds)
                found = case_from_run(spec, run, self._anomaly)
                if found is None or (than is not None and not found.is_smaller_than(than)):
                    delete_run_directory(run)
                    yield None
                else:
                    self._failed.append(run)
                    yield found
