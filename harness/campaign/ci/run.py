"""Execution of a CI suite: first the regression corpus, then the tests, until the budget is spent.

Seeds are interleaved across tests, so a short budget still covers every test. A simulated failure is run
twice, and differing histories are reported as a bug in chaos or a plug-in. A failure on a real backend is
rerun to report how often it recurs.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import msgspec

from ...api import registry
from ...api.formatting import format_count, shorten_path
from ...api.hazards import UnshownHazard
from ...api.results import Anomaly, Verdict
from ...api.spec import Spec
from ...run.checking.advice import AdviceEntry
from ...run.checking.overload import describe_unproven
from ...run.checking.verdict import RunResult
from ...run.stored import store
from ...run.stored.build_id import NOT_REPRODUCED, describe_other_build
from ...run.stored.node_data import remove_node_data
from ...run.stored.repro import format_repro_command
from ..coverage import describe_unreached_system_states, required_situations
from ..engine import Engine
from ..expect import Decision, Expectation, parse_expected_anomalies
from ..expected_results import (
    FailureWatch,
    decide_runs,
    format_as_key,
    is_failure,
    list_findings,
    resolve_expectation,
)
from ..limits import LimitCheck
from ..nearby_runs import NearbySearch
from ..process_pool import After
from ..runs import (
    Finding,
    RunLine,
    describe_unrecovered_run,
    group_anomalies_by_name,
    list_advice_of_series,
    list_unshown_hazards,
)
from ..shard import Shard
from ..tally import Tally
from .corpus import Entry, replay_spec
from .suite import Suite, Test

PASSED = "passed"
FAILED = "failed"
UNKNOWN = "unknown"
SEARCH_SHARE = 0.5
"""The fraction of the budget that searches for stale corpus entries may use before the tests have run."""


class FailedRun(msgspec.Struct, frozen=True, kw_only=True):
    """A run with an anomaly that its test does not expect, or one that exceeds a limit."""

    run: RunLine
    repro: str
    again: str
    """A description of the result of rerunning the seed."""
    deterministic: bool = True
    """False if the same seed produced a different history in simulation."""
    anomaly: Anomaly | None = None
    """The most severe of the unexpected anomalies, with its timeline."""
    report: str | None = None
    """The path of the run's HTML report."""
    unexpected: tuple[str, ...] = ()
    """The names of the anomalies that fail the test, most severe first."""


class SuiteTestResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of one test in a suite. `reason` is a sentence, and `found` counts the runs per anomaly."""

    name: str
    outcome: str
    reason: str
    asked: int
    runs: int
    found: dict[str, int]
    failures: tuple[FailedRun, ...]
    seconds: float
    notes: tuple[str, ...] = ()
    unrecovered: str | None = None
    """The directory of an inconclusive run in which the system did not recover."""
    advice: tuple[AdviceEntry, ...] = ()
    """The distinct advice for the unexpected anomalies of all runs, and then the remarks."""
    not_shown: tuple[UnshownHazard, ...] | msgspec.UnsetType = msgspec.UNSET
    """The anomalies that the settings permit, but that no run showed."""
    details: tuple[str, ...] | msgspec.UnsetType = msgspec.UNSET
    """The lines that describe the findings of an adapter's search."""
    accept: tuple[str, ...] | msgspec.UnsetType = msgspec.UNSET
    """The value of `accept` that covers those findings too."""


def add_details(failure: FailedRun, expected: Expectation) -> FailedRun:
    """Return the failure with the anomaly and the report that its run directory holds."""
    unexpected = expected.list_unexpected(failure.run.anomalies)
    failure = msgspec.structs.replace(failure, unexpected=tuple(unexpected))
    if failure.run.dir is None:
        return failure
    folder = Path(failure.run.dir)
    try:
        anomalies = store.read_result(folder, RunResult).anomalies
    except (OSError, msgspec.MsgspecError):
        return failure
    worst = (each for each in anomalies if each.name in unexpected[:1])
    report = folder / "report.html"
    return msgspec.structs.replace(
        failure,
        anomaly=next(
            (each for each in worst if expected.list_unexpected(group_anomalies_by_name([each]))), None
        ),
        report=shorten_path(report) if report.exists() else None,
    )


def select_advice(runs: Sequence[RunLine], expected: Expectation) -> tuple[AdviceEntry, ...]:
    """Return the advice of a test's runs, without that for the anomalies which the test expects."""
    unexpected = set(expected.list_unexpected(list_findings(runs)))
    return tuple(
        entry
        for entry in list_advice_of_series(runs)
        if not entry.anomalies or unexpected.intersection(entry.anomalies)
    )


class _Replay:
    """The progress of replaying one recorded failure from the regression corpus. `test` is None if the
    test that found the failure has been removed.
    """

    def __init__(self, name: str, entry: Entry, test: Test | None) -> None:
        self.name = name
        self.entry = entry
        self.spec = replay_spec(entry, None if test is None else test.to_run_spec(0))
        self.origin = describe_other_build(entry.spec.chaos_version, entry.build)
        self.expect = () if test is None else test.expect
        self.run: RunLine | None = None
        self.search: NearbySearch | None = None

    def record_replay_result(self, run: RunLine) -> None:
        """Store the result of replaying a recorded failure. If a simulated failure that another build of
        chaos recorded did not recur, prepare to search for it with other seeds and fault times.
        """
        self.run = run
        if self.origin and registry.is_simulated(self.spec.backend) and not self._shows_failure(run):
            self.search = NearbySearch(self.spec, self._shows_failure)

    def get_expectation(self, run: RunLine) -> Expectation:
        """Return what the test expects of a run. The recorded anomaly fails until the test names it."""
        named = parse_expected_anomalies(self.expect)
        has_recurred = self.entry.anomaly in named.list_unexpected(run.anomalies)
        return named if has_recurred else resolve_expectation(self.expect, [run])

    def does_run_count_as_failure(self, run: RunLine) -> bool:
        return is_failure(run, self.get_expectation(run))

    def _shows_failure(self, run: RunLine) -> bool:
        return self.does_run_count_as_failure(run) or any(
            finding.name == self.entry.anomaly for finding in run.anomalies
        )


class SuiteRunner:
    """A runner for a CI suite. It first replays the past failures stored in the regression corpus, and
    then runs the suite's tests. Runs that search for a past failure with other seeds call the hook
    `after_search` instead of the hook of `engine`.
    """

    def __init__(
        self,
        suite: Suite,
        tests: tuple[Test, ...],
        engine: Engine,
        observe: Callable[[int, int, RunLine], None] = lambda done, total, run: None,
        after_search: After | None = None,
    ) -> None:
        self._suite = suite
        self._tests = tests
        self._engine = engine
        self._observe = observe
        self._after_search = after_search
        self._paused: list[_Replay] = []

    def replay_regression_corpus(self, corpus: list[tuple[str, Entry]]) -> list[SuiteTestResult]:
        """Replay each past failure in the regression corpus and return the results. A replay fails if it
        shows an anomaly that the original test does not expect.

        If an entry from another build does not fail, nearby seeds and timings are searched. To leave time
        for the tests, a search pauses when half of the budget is spent. `resume_searches` then has
        its result.
        """
        tests = {test.name: test for test in self._suite.tests}
        replays = [_Replay(name, entry, tests.get(entry.test)) for name, entry in corpus]
        self._engine.run(((replay, replay.spec) for replay in replays), _Replay.record_replay_result)
        for replay in replays:
            if replay.search is not None:
                replay.search.run(
                    self._engine,
                    self._after_search,
                    lambda: self._engine.budget.fraction_spent > SEARCH_SHARE,
                )
        self._paused = [replay for replay in replays if replay.search and not replay.search.is_finished]
        return [
            self._build_result_of_corpus_replay(replay) for replay in replays if replay not in self._paused
        ]

    def resume_searches(self) -> list[SuiteTestResult]:
        """Use the remaining time budget to continue searching for recorded failures that did not recur on
        replay. Return one result per search.
        """
        for replay in self._paused:
            assert replay.search is not None
            replay.search.run(self._engine, self._after_search)
        return [self._build_result_of_corpus_replay(replay) for replay in self._paused]

    def _build_result_of_corpus_replay(self, replay: _Replay) -> SuiteTestResult:
        name = f"corpus: {replay.name}"
        entry = replay.entry
        search = replay.search
        if replay.run is None:
            return SuiteTestResult(
                name=name,
                outcome=UNKNOWN,
                reason=f"{NOT_RUN}: {self._describe_early_stop()}",
                asked=1,
                runs=0,
                found={},
                failures=(),
                seconds=0.0,
            )
        runs = [replay.run, *(search.runs if search else ())]
        spec, run = (search and search.hit) or (replay.spec, replay.run)
        where = "" if run is replay.run else " with a nearby seed and timing"
        if replay.does_run_count_as_failure(run):
            outcome = FAILED
            is_same = any(finding.name == entry.anomaly for finding in run.anomalies)
            what = "the failure recurred" if is_same else f"a failure other than {entry.anomaly} occurred"
            reason = f"{what}{where}: {_format_anomaly_names(run)}"
        elif search is not None and not search.is_finished:
            outcome = UNKNOWN
            reason = (
                f"{entry.anomaly} did not recur with the recorded timing, but only {len(search.runs)} of "
                f"{search.size} nearby seeds and timings were tried: {self._describe_early_stop()}"
            )
        elif search is not None and search.hit is None and not self._fails_as_recorded(replay):
            outcome = PASSED
            reason = (
                f"{entry.anomaly} was {NOT_REPRODUCED}, nor with {search.size} nearby seeds and timings: "
                "this does not show that its bug is fixed"
            )
        elif run.anomalies:
            outcome = PASSED
            reason = f"found as '{entry.test}' expects{where}: {_format_anomaly_names(run)}"
        else:
            nearby = f", nor with {search.size} nearby seeds and timings" if search else ""
            outcome = PASSED
            reason = f"no {entry.anomaly} any more{nearby}"
        failure = FailedRun(run=run, repro=_format_reproduction_command(spec, run), again="")
        return SuiteTestResult(
            name=name,
            outcome=outcome,
            reason=reason,
            asked=1 + (search.size if search else 0),
            runs=len(runs),
            found={f.name: 1 for f in run.anomalies},
            failures=(add_details(failure, replay.get_expectation(run)),) if outcome == FAILED else (),
            seconds=round(sum(each.wall_seconds for each in runs), 2),
            notes=(replay.origin,) if replay.origin else (),
            advice=select_advice([run], replay.get_expectation(run)),
        )

    def _fails_as_recorded(self, replay: _Replay) -> bool:
        """Return True if the entry still fails without the later changes to its test, which shows that these
        changes have fixed it.
        """
        recorded = replay_spec(replay.entry, None)
        runs: list[RunLine] = []
        if recorded != replay.spec:
            self._engine.run([(0, recorded)], lambda _, run: runs.append(run), after=self._after_search)
        return any(finding.name == replay.entry.anomaly for run in runs for finding in run.anomalies)

    def run(self) -> list[SuiteTestResult]:
        """Run the tests and return one result per test, in suite order."""
        runs: dict[str, list[RunLine]] = {test.name: [] for test in self._tests}
        watches = {test.name: FailureWatch(test.expect) for test in self._tests}
        total = sum(test.seeds for test in self._tests)

        def record_run_and_report_progress(test: Test, run: RunLine) -> None:
            runs[test.name].append(run)
            is_exceeded = run.impact and any(limit.is_exceeded(run.impact) for limit in test.parse_limits())
            if watches[test.name].has_failed(run) or is_exceeded:
                self._engine.record_failure()
            self._observe(sum(map(len, runs.values())), total, run)

        self._engine.run(_interleave_runs_of_tests(self._tests), record_run_and_report_progress)
        return [
            self._build_test_result_from_runs(test, sorted(runs[test.name], key=lambda r: r.seed))
            for test in self._tests
        ]

    def _build_test_result_from_runs(self, test: Test, runs: list[RunLine]) -> SuiteTestResult:
        tally = Tally.from_runs(runs)
        expected = resolve_expectation(test.expect, runs)
        surprising = [run for run in runs if expected.list_unexpected(run.anomalies)]
        failures = tuple(add_details(self._rerun_failing_seed(test, run), expected) for run in surprising[:3])
        outcome, reason = _decide_test_outcome(test, runs, tally, expected)
        limits = test.check_limits(runs, expected)
        if runs and limits.reason:
            outcome, reason = _apply_limits(outcome, reason, limits)
        deciding = [run for run in runs if run.seed == limits.seed]
        if deciding and limits.verdict is Verdict.INVALID and deciding[0] not in surprising[:3]:
            repro = _format_reproduction_command(
                test.to_run_spec(limits.seed), deciding[0], test.schedule_file
            )
            failures += (add_details(FailedRun(run=deciding[0], repro=repro, again=""), expected),)
        # Only a budget is a request to decide a test on some of its seeds.
        is_aborted = self._engine.interrupted or self._engine.has_failed_fast or self._engine.start_errors
        if is_aborted and len(runs) < test.seeds and outcome == PASSED:
            outcome = UNKNOWN
        if not all(failure.deterministic for failure in failures):
            reason = (
                f"{reason}; two runs with the same seed produced different histories: "
                "this is a bug in chaos or a plug-in"
            )
        notes: tuple[str, ...] = (
            ()
            if len(runs) == test.seeds
            else (f"{len(runs)} of {test.seeds} seeds: {self._describe_early_stop()}",)
        )
        if outcome == UNKNOWN:
            idle = [run for run in runs if run.verdict is Verdict.UNKNOWN][:1] or deciding
            notes += tuple(
                "reproduce: "
                f"{_format_reproduction_command(test.to_run_spec(run.seed), run, test.schedule_file)}"
                for run in idle
            )
        if outcome == PASSED:
            for folder in filter(None, (run.dir for run in runs if self._engine.owns(run.dir))):
                remove_node_data(Path(folder))
        return SuiteTestResult(
            name=test.name,
            outcome=outcome,
            reason=reason,
            asked=test.seeds,
            runs=len(runs),
            found=dict(tally.found),
            failures=failures,
            seconds=round(sum(run.wall_seconds for run in runs), 2),
            notes=notes,
            unrecovered=next((run.dir for run in runs if run.unrecovered), None),
            advice=select_advice(runs, expected),
            not_shown=list_unshown_hazards(runs) or msgspec.UNSET,
        )

    def _rerun_failing_seed(self, test: Test, run: RunLine) -> FailedRun:
        spec = test.to_run_spec(run.seed)
        same = True
        seen: list[RunLine] = []
        more = [spec] if registry.is_simulated(test.backend) else [spec] * test.repeat
        self._engine.run(enumerate(more), lambda _, again: seen.append(again), anew=True)
        if not more:
            again = "not run again: repeat = 0"
        elif not seen:
            again = f"not run again: {self._describe_early_stop()}"
        elif registry.is_simulated(test.backend):
            same = seen[0].history_digest == run.history_digest
            again = "the same history when run again" if same else "a DIFFERENT history when run again"
        else:
            again = f"recurred in {sum(bool(r.anomalies) for r in seen)} of {len(seen)} more runs"
        return FailedRun(
            run=run,
            repro=_format_reproduction_command(spec, run, test.schedule_file),
            again=again,
            deterministic=same,
        )

    def _describe_early_stop(self) -> str:
        return self._engine.omission_reason or "the budget is spent"


NOT_RUN = "not run"


def make_untested(name: str, reason: str) -> SuiteTestResult:
    return SuiteTestResult(
        name=name, outcome=UNKNOWN, reason=reason, asked=0, runs=0, found={}, failures=(), seconds=0.0
    )


def explain_not_run(engine: Engine) -> str:
    """Return why the engine starts no further test."""
    if engine.interrupted:
        return "interrupted"
    return (
        f"{NOT_RUN}, because {'another test has failed' if engine.has_failed_fast else 'the budget is spent'}"
    )


def select_tests_for_shard(tests: tuple[Test, ...], index: int, count: int) -> tuple[Test, ...]:
    """Return every `count`-th test, starting at the 1-based `index`. Tests are not split, because an
    expectation applies to all seeds of a test.
    """
    return tuple(Shard(index, count).select(tests))


def _interleave_runs_of_tests(tests: tuple[Test, ...]) -> Iterator[tuple[Test, Spec]]:
    for number in range(max((test.seeds for test in tests), default=0)):
        yield from ((test, test.to_run_spec(test.seed + number)) for test in tests if number < test.seeds)


def describe_unmet(decision: Decision, scope: str) -> tuple[str, str] | None:
    """Return the outcome and its reason if a test without unexpected anomalies misses its expectation."""
    if decision.unproven:
        return UNKNOWN, describe_unproven(decision.unproven)
    if not decision.missing:
        return None
    outcome = FAILED if decision.verdict is Verdict.INVALID else UNKNOWN
    return outcome, f"these expected anomalies were not found in {scope}: {', '.join(decision.missing)}"


def describe_unexpected(expected: Expectation, findings: Sequence[Finding], scope: str) -> str:
    """Name the anomalies that fail a test and, if it expects others, the expectation that would pass."""
    found = f"{', '.join(expected.list_unexpected(findings))} {scope}"
    if not expected.allowed_anomaly_names:
        return found
    return f"unexpected {found}; if that is acceptable, use {format_as_key(expected.widen(findings))}"


def _decide_test_outcome(
    test: Test, runs: list[RunLine], tally: Tally, expected: Expectation
) -> tuple[str, str]:
    if not runs:
        return UNKNOWN, NOT_RUN
    findings = list_findings(runs)
    if failed := sum(bool(expected.list_unexpected(run.anomalies)) for run in runs):
        return FAILED, describe_unexpected(expected, findings, f"in {failed} of {len(runs)} runs")
    decision = decide_runs(runs, test.expect, has_ended_early=len(runs) < test.seeds)
    if test.expect and (unmet := describe_unmet(decision, format_count(len(runs), "run"))):
        return unmet
    unknown = [run for run in runs if run.verdict is Verdict.UNKNOWN]
    if len(unknown) > test.allow_unknown:
        allowed = f" ({test.allow_unknown} allowed)" if test.allow_unknown else ""
        return UNKNOWN, f"{len(unknown)} of {len(runs)} runs were inconclusive{allowed}: {unknown[0].reason}"
    if unrecovered := next((run for run in unknown if run.unrecovered), None):
        return UNKNOWN, describe_unrecovered_run(f"with seed {unrecovered.seed}", unrecovered.reason)
    system = registry.load("systems", test.system)
    never = tally.unreached_requirements(
        required_situations(system, test.nemesis, len(runs), test.situations)
    )
    if never:
        unreached = describe_unreached_system_states(system, never, test.workload, test.nemesis)
        return UNKNOWN, f"{format_count(len(runs), 'run')} {unreached}"
    if tally.found:
        return PASSED, f"found as expected: {expected.describe_found(findings)}"
    reason = f"no anomaly in {format_count(len(runs) - len(unknown), 'run')}"
    return PASSED, f"{reason}; {len(unknown)} inconclusive, which is allowed" if unknown else reason


def _apply_limits(outcome: str, reason: str, limits: LimitCheck) -> tuple[str, str]:
    """Return the worse of a test's outcome and that of its limits, with the deciding reason first."""
    if limits or outcome == FAILED:
        return outcome, f"{reason}; {limits.reason}"
    return FAILED if limits.verdict is Verdict.INVALID else UNKNOWN, f"{limits.reason}; {reason}"


def _format_reproduction_command(spec: Spec, run: RunLine, schedule_file: str = "") -> str:
    """Return the command that reproduces a run. The command uses the user's schedule file if there is one,
    and otherwise the copy in the run directory.
    """
    return format_repro_command(
        spec, schedule_file=schedule_file or shorten_path(f"{run.dir}/{store.SCHEDULE}")
    )


def _format_anomaly_names(run: RunLine) -> str:
    return ", ".join(finding.name for finding in run.anomalies)
