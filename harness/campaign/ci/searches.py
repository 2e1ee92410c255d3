"""Runs the branching search for the tests of a suite that set `explore`."""

from __future__ import annotations

from pathlib import Path

from ...api.formatting import shorten_path
from ...api.spec import Spec
from ...run.planning.config_parsing import parse_duration_ms
from ...run.planning.random_settings import mark_random_settings
from ...run.stored import store
from ...run.stored.repro import format_repro_command
from ..engine import Budget
from ..expect import Expectation
from ..expected_results import FailureWatch, list_findings, resolve_expectation
from ..explore.branching.start import run_branching_search
from ..explore.enumeration.repertoire import build_pattern_runs
from ..explore.patterns import BUNDLED, read_patterns
from ..explore.search import Exploration
from ..process_pool import After
from ..runs import Finding, RunLine
from .run import (
    FAILED,
    NOT_RUN,
    PASSED,
    UNKNOWN,
    FailedRun,
    SuiteTestResult,
    add_details,
    describe_unexpected,
    describe_unmet,
    select_advice,
)
from .suite import Test

MAX_FAILURES = 3


def run_search_of_test(
    test: Test, remaining: Budget, root: Path, cores: int | None, after: After | None
) -> SuiteTestResult:
    """Search for the test's `explore` time, or for what remains of the suite's budget. The search ends at the
    first anomaly that the test does not expect. Raises `KeyboardInterrupt` if it is interrupted.
    """
    watch = FailureWatch(test.expect)
    wanted_s = parse_duration_ms(str(test.explore), "explore") / 1000
    left_s = remaining.remaining_seconds
    seconds = wanted_s if left_s is None else max(0.0, min(wanted_s, left_s))
    stored: list[tuple[Spec, RunLine]] = []
    has_failed = False

    def keep_run(spec: Spec, run: RunLine) -> None:
        nonlocal has_failed
        if run.anomalies:
            stored.append((spec, run))
            has_failed |= watch.has_failed(run)

    searched = mark_random_settings(test.to_run_spec())
    exploration = run_branching_search(
        searched,
        Budget(seconds),
        root=root,
        after=after,
        cores=cores,
        observe=lambda exploration: has_failed,
        on_stored=keep_run,
        patterns=build_pattern_runs(searched, read_patterns([BUNDLED], searched.system)),
        given=("nodes", "time_limit_ms"),
    )
    if exploration.interrupted:
        raise KeyboardInterrupt
    runs = [run for _, run in stored]
    expected = resolve_expectation(test.expect, runs)
    failed = [(spec, run) for spec, run in stored if expected.list_unexpected(run.anomalies)]
    outcome, reason = _decide_outcome(
        expected, exploration, list_findings(runs), has_ended_early=seconds < wanted_s
    )
    return SuiteTestResult(
        name=test.name,
        outcome=outcome,
        reason=reason,
        asked=exploration.runs,
        runs=exploration.runs,
        found={finding.name: 1 for finding, _ in exploration.found},
        failures=tuple(_describe_failure(expected, spec, run) for spec, run in failed[:MAX_FAILURES]),
        advice=select_advice([run for _, run in failed], expected),
        seconds=exploration.seconds,
        unrecovered=exploration.unrecovered and exploration.unrecovered[1],
        notes=(f"searched for {seconds:.0f} of {wanted_s:g} s: the budget is spent",)
        if seconds < wanted_s
        else (),
    )


def _describe_failure(expected: Expectation, spec: Spec, run: RunLine) -> FailedRun:
    repro = format_repro_command(spec, schedule_file=shorten_path(f"{run.dir}/{store.SCHEDULE}"))
    failure = FailedRun(run=run, repro=repro, again="found by the search, and again in an ordinary run")
    return add_details(failure, expected)


def _decide_outcome(
    expected: Expectation, exploration: Exploration, findings: list[Finding], *, has_ended_early: bool
) -> tuple[str, str]:
    branches = f"{exploration.branches} branches"
    if expected.list_unexpected(findings):
        where = f"within {branches}" if exploration.runs else "with a known pattern"
        return FAILED, describe_unexpected(expected, findings, where)
    if not (exploration.runs or findings):
        return UNKNOWN, NOT_RUN
    decision = expected.decide(expected.list_names(findings), has_ended_early=has_ended_early)
    if unmet := describe_unmet(decision, branches):
        return unmet
    if findings:
        return PASSED, f"found as expected: {expected.describe_found(findings)}"
    if not exploration.is_conclusive:
        return UNKNOWN, f"the search of {branches} was inconclusive: run `chaos explore` for details"
    return PASSED, f"no anomaly in {branches}, of which {exploration.checked} were checked"
