"""Computation of a verdict: run every checker on a history, merge the results, and decide whether the run
tested enough.

A run without anomalies is `unknown` instead of `valid` if a checker raised an exception, almost no operation
succeeded, no fault took effect, or the harness had an error. A proven anomaly makes the run `invalid`
regardless.
"""

from __future__ import annotations

import traceback
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any, Final

import msgspec

from ...api import registry
from ...api.bugs.hazards import UnshownHazard
from ...api.checker import CheckContext, Checker
from ...api.config.stated_guarantee import Terms
from ...api.diagnosis.symptoms import drop_symptoms_across
from ...api.diagnosis.units import add_units, count_examined
from ...api.errors import UserError
from ...api.failures import (
    FAILED_RECOVERY,
    IMPOSSIBLE_REPLY,
    NEVER_HEALTHY,
    STALL,
    Failure,
    has_accepted_end,
    is_accepted,
)
from ...api.fault_kind import fault_kinds, get_fault_kind
from ...api.history.history import History
from ...api.history.ops import PHASE_ENDED
from ...api.impact import Impact
from ...api.injection.request_delay import ALL_REQUESTS, REQUEST_DELAY, RESPONSE_LOSS
from ...api.results import (
    AMBIGUOUS,
    NO_FINAL_READ,
    NOT_READ_BACK,
    Anomaly,
    ControlRun,
    Result,
    Verdict,
    combine_verdicts,
    ignore_low_coverage,
)
from ...api.schedule import BEFORE_CRASH
from ...api.text.formatting import format_value
from ...explain.guard import explaining
from ...explain.target_nodes import SELF_REPORTING, annotate_target_nodes
from ...faults.tolerance import ToleranceExceeded
from ...files.server_logs import LogLine
from ...histories.normalize.booleans import separate_booleans
from ...histories.normalize.conventions import normalize_history, reject_unknown_operations
from ...histories.normalize.numbers_as_text import compares_strictly
from ...histories.normalize.type_mismatches import check_read_types
from ..recording import (
    ENDED_EARLY,
    HEAL_TIMEOUT,
    NODE_EXITED,
    NOT_REACHED,
    READS_SKIPPED,
    RECOVERY_TIMEOUT,
    Phases,
    Problem,
)
from .failure_results import add_failures, review_stalls
from .fault_windows import FaultWindow as FaultWindow
from .fault_windows import count_overlapping_faults, get_fault_index_in_schedule
from .fault_windows import effective_spans as effective_spans
from .overload import describe_unproven, doubt_timed_anomalies, list_timed_anomalies
from .signatures import has_accepted_hang, sign_results
from .stuck_clients import StuckClient
from .tested import Tested
from .unfinished import withdraw_unproven
from .weak_history import MAX_ERROR_LENGTH, describe_unknown_outcomes, find_missing_values

FORMAT_VERSION = 1
MIN_SUCCESSFUL_OPERATIONS = 10
"""A history with fewer successful operations is inconclusive."""
MAX_ATTEMPTS_WITHOUT_SUCCESS = 20
"""A history is inconclusive if one kind of operation was attempted this many times and never succeeded."""
STILL_FAILING = "still-failing"
"""The code of the problem that the cluster did not recover, and failed the last operation of the run too."""
UNPROVEN = "unproven-"
"""With the kind of a failure appended, the code of the problem that its cause is not established."""
UNRECOVERED: Final = (RECOVERY_TIMEOUT, STILL_FAILING, UNPROVEN + FAILED_RECOVERY, UNPROVEN + STALL)
"""The codes of the problem that the cluster did not recover."""
_CONSEQUENCES: Final = (RECOVERY_TIMEOUT, STILL_FAILING, "final-timeout", "heal-unverified")
"""The codes of the problems that a failure which ended the run explains."""
_NOT_SERVING: Final = (*UNRECOVERED, NODE_EXITED, HEAL_TIMEOUT)
_LITTLE_ACTIVITY: Final = frozenset(
    {"too-few-operations", "no-fault-scheduled", "no-fault-effective", "no-overlap", "no-failover"}
    | {"request-not-sent", "links-unused", NOT_REACHED}
)
"""The codes which say that too little happened in a run, and not that its check is incomplete."""


class RunResult(msgspec.Struct, kw_only=True):
    """The verdict and findings of a run. Stored as `result.json` in the run directory."""

    verdict: Verdict
    reason: str | None = None
    reason_codes: tuple[str, ...] = ()
    """Stable identifiers for the causes of an `unknown` verdict, `other` for those without their own.
    Results of 0.1 and 0.2 have none.
    """
    results: tuple[Result, ...] = ()
    ops: dict[str, int] = msgspec.field(default_factory=dict)
    """The number of client operations per outcome: `ok`, `fail` and `info`."""
    situations: dict[str, int] = msgspec.field(default_factory=dict)
    steps: dict[str, int] = msgspec.field(default_factory=dict)
    """Named protocol steps (fault points) and how often a node passed them."""
    faults: dict[str, int] = msgspec.field(default_factory=dict)
    """Fault counts: `scheduled`, `fired`, `bitten` (verified to have taken effect) and `overlapping`
    (concurrent with a client operation).
    """
    tested: Tested | None = None
    """The faults by kind and target, the replicas read and the rate reached. None for a history file."""
    problems: tuple[Problem, ...] = ()
    warnings: tuple[str, ...] = ()
    remarks: tuple[str, ...] = ()
    """Notes from the system plugin about this run, one sentence each."""
    needs: Any = None
    """Which faults and seeds reproduce the worst anomaly. Set only by `--why`."""
    interrupted: bool = False
    drawn: dict[str, Any] = msgspec.field(default_factory=dict)
    """The settings whose values were chosen at random from the seed."""
    promise: str = ""
    guarantees_anything: bool = True
    """False if the configuration guarantees nothing about acknowledged operations."""
    repro: str = ""
    seed: int = 0
    phases: Phases | None = None
    sim_seconds: float = 0.0
    wall_seconds: float = 0.0
    history_digest: str | None = None
    trace_digest: str | None = None
    chaos_version: str = ""
    versions: tuple[str, ...] = ()
    """The versions of third-party servers, as reported by their nodes."""
    python: str = ""
    """The Python version that produced the history. Another version may schedule the same seed
    differently.
    """
    version: int = FORMAT_VERSION
    server_failures: tuple[LogLine, ...] = ()
    """The panics and failed assertions in the logs of third-party servers. Those that no fault explains are
    also reported as `crash`.
    """
    excess: ToleranceExceeded | msgspec.UnsetType = msgspec.UNSET
    """Set if the faults exceeded what the configuration must tolerate."""
    impact: Impact | msgspec.UnsetType = msgspec.UNSET
    """The loss, the outages and the latency. Results before 0.12 and of history files have none."""
    stuck_clients: tuple[StuckClient, ...] | msgspec.UnsetType = msgspec.UNSET
    """For each kind of stall in a real run, the last operation and requests of one client."""
    stacks: tuple[str, ...] | msgspec.UnsetType = msgspec.UNSET
    """The files in the run directory with the stacks of Go and Java nodes after a stall."""
    unread_because: tuple[str, ...] | msgspec.UnsetType = msgspec.UNSET
    """The signatures of the accepted failures, if they prevented some or all of the final reads."""
    unchecked: str | msgspec.UnsetType = msgspec.UNSET
    """The results and conditions in a valid history file that no checker read, as a phrase."""
    terms: Terms | msgspec.UnsetType = msgspec.UNSET
    """Set for the run of an adapter file."""
    model: str | msgspec.UnsetType = msgspec.UNSET
    """How the bundled system related to the real product in this run, as one line."""
    confirm: str | msgspec.UnsetType = msgspec.UNSET
    """The command that repeats a finding of a simulated release on the real product."""
    without_faults: str | msgspec.UnsetType = msgspec.UNSET
    """The command that shows whether an unexplained finding on a real server needs a fault at all."""
    with_driver: str | msgspec.UnsetType = msgspec.UNSET
    """The command that repeats a finding with an independent client."""
    controls: tuple[ControlRun, ...] | msgspec.UnsetType = msgspec.UNSET
    """The runs without known flaws, which let `chaos check` reach the same verdict later."""
    is_overloaded: bool | msgspec.UnsetType = msgspec.UNSET
    """True if the machine gave the nodes or the clients too little time in the final phase."""
    unproven: tuple[str, ...] | msgspec.UnsetType = msgspec.UNSET
    """The names of the anomalies that are not reported, because the overload can explain them."""
    unconfirmed: tuple[str, ...] | msgspec.UnsetType = msgspec.UNSET
    """The names of the anomalies whose control run with the safe setting was inconclusive or not possible."""
    masked: tuple[str, ...] | msgspec.UnsetType = msgspec.UNSET
    """The signatures of the wrong replies that are only remarks until the anomalies are accepted."""
    not_shown: tuple[UnshownHazard, ...] | msgspec.UnsetType = msgspec.UNSET
    """The anomalies that the settings permit, but that the run did not show."""
    held: dict[str, str] | msgspec.UnsetType = msgspec.UNSET
    """What held in a valid run, in words, by checker. A checker that tested too little has no entry."""
    examined: tuple[int, str] | msgspec.UnsetType = msgspec.UNSET
    """How much the first checker examined, with its unit in the singular, such as (987, "input")."""

    @property
    def main_claim(self) -> str:
        """What held according to the first checker, which is the workload's own, or an empty string."""
        is_proven = self.verdict is Verdict.VALID and not (self.unread_because or self.unchecked)
        return self.held.get(self.results[0].checker, "") if self.held and is_proven else ""

    @property
    def is_thin(self) -> bool:
        """True if the run is `unknown` only because too little happened in it."""
        codes = {*self.reason_codes} - {"other"} | {problem.code for problem in self.problems}
        return (
            self.verdict is Verdict.UNKNOWN
            and codes <= _LITTLE_ACTIVITY
            and all(each.thin for each in self.results if each.verdict is Verdict.UNKNOWN)
            # An acknowledged record that was never read may be lost.
            and all(anomaly.name != "unseen" for each in self.results for anomaly in each.anomalies)
        )

    @property
    def unchecked_because(self) -> str | None:
        """The reason why the run would be `unknown` without its violations, which an `invalid` verdict omits.

        Too little activity does not count, nor do `is_unrecovered` and `has_ended_early`.
        """
        exempt = {*_LITTLE_ACTIVITY, *_NOT_SERVING, *ENDED_EARLY}
        reasons: list[str | None] = [each.reason for each in self.problems if each.code not in exempt]
        excused = (NO_FINAL_READ, NOT_READ_BACK) if self.unread_because else ()
        gaps = filter(None, map(_find_gap, self.results))
        reasons += [each.reason for each in gaps if each.reason_code not in excused]
        return next(iter(reasons), None)

    @property
    def is_unrecovered(self) -> bool:
        """True if a node exited or the cluster did not recover, and the cause was not established.

        A series of runs that includes such a run is never `valid`.
        """
        return self.may_hide_failure(accepted=())

    def may_hide_failure(self, accepted: Sequence[str]) -> bool:
        """Return `is_unrecovered`, unless a proof would only have shown a failure that is accepted."""
        codes = {*_NOT_SERVING}
        if is_accepted(f"{FAILED_RECOVERY}:{NEVER_HEALTHY}", accepted):
            codes -= {RECOVERY_TIMEOUT, STILL_FAILING}
        return any(problem.code in codes for problem in self.problems)

    @property
    def has_ended_early(self) -> bool:
        """True if the run stopped waiting after a proven violation, so that it may have missed others."""
        return any(problem.code in ENDED_EARLY for problem in self.problems)

    @property
    def anomalies(self) -> list[Anomaly]:
        """The anomalies that are violations, excluding those that the configuration allows."""
        return [a for r in self.results for a in r.anomalies if not a.allowed]


def _find_gap(result: Result) -> Result | None:
    """Return a checker's doubt if its check is incomplete, and not merely short of activity."""
    doubt = result.otherwise or result
    if doubt.verdict is not Verdict.UNKNOWN or (doubt.thin and not doubt.reason_code):
        return None
    # An ambiguous case of an anomaly adds nothing to a proven one.
    is_settled = doubt.reason_code == AMBIGUOUS and result.verdict is Verdict.INVALID
    return None if is_settled or has_accepted_hang(result) else doubt


def compute_verdict(
    history: History,
    context: CheckContext,
    checkers: Sequence[str],
    *,
    scheduled: int | None,
    problems: Sequence[Problem] = (),
    strict: bool = True,
    failures: Sequence[Failure] = (),
    accepted: Sequence[str] = (),
    signs: bool = False,
    final_ns: int | None = None,
) -> RunResult:
    """Run the named checkers on a history and merge their results into one verdict.

    `scheduled` is the number of scheduled faults, or None if the run had no nemesis. If `strict` is false, a
    history that tested too little is `valid` with a caveat in `reason`, instead of `unknown`. `failures`
    are violations unless their signatures are `accepted`. With `signs`, so are the checkers' anomalies.
    `final_ns` is the start of the final reads.
    """
    failures = review_stalls(failures, problems, accepted)
    findings = _Findings(failures, _list_problems(failures, problems, history), list(history.warnings))
    has_stalled = any(each.kind == STALL and not each.doubt for each in failures)
    context = msgspec.structs.replace(context, checkers=tuple(checkers), has_stalled=has_stalled)
    loaded = [(name, registry.load("checkers", name)) for name in checkers]
    _run_checkers(findings, loaded, history, context)
    _keep_proven_anomalies(findings, history, context, final_ns)
    has_anomaly = any(result.verdict is Verdict.INVALID for result in findings.results)
    # A violation may hide or explain others, so nothing is claimed after one, even if it is accepted.
    findings.held = {} if has_anomaly else _describe_held(loaded, findings.results, context)
    if signs:
        findings.results = sign_results(findings.results, context.workload, history, accepted)
    if has_anomaly:
        _excuse_symptoms(findings, context, accepted, signs=signs)
    findings.results = add_failures(findings.results, findings.failures, history, accepted)
    # An accepted failure must not block a gate by cutting the run short.
    if has_accepted_end(findings.failures, accepted):
        strict = False
        _excuse_early_end(findings)
    strict = strict or not history.outcome_counts
    if not strict:
        findings.results = [ignore_low_coverage(result) for result in findings.results]
    is_checked = any(checker.checks_coverage for _, checker in loaded)
    _assess_coverage(findings, history, scheduled, is_checked=is_checked, strict=strict)
    return _merge_findings(findings, history, context, strict=strict)


class _Findings(msgspec.Struct):
    """The evidence for a verdict, which the steps of `compute_verdict` collect and revise."""

    failures: Sequence[Failure]
    problems: list[Problem]
    warnings: list[str]
    results: list[Result] = []
    doubts: list[Problem] = []
    """The reasons for an `unknown` verdict that are not stored as problems of the run."""
    thin: list[str] = []
    """The reasons why too few operations succeeded."""
    remarks: list[str] = []
    faults: dict[str, int] = {}
    held: dict[str, str] = {}
    unproven: tuple[str, ...] = ()
    masked: tuple[str, ...] = ()


def _list_problems(
    failures: Sequence[Failure], problems: Sequence[Problem], history: History
) -> list[Problem]:
    """Return the problems of the run, including the failures whose cause is not established."""
    doubtful = [
        Problem(f"{each.describe()}; {each.doubt}", of_cluster=True, code=f"{UNPROVEN}{each.kind}")
        for each in failures
        if each.doubt
    ]
    # A cluster that did not recover explains the other problems, so it comes first.
    found = sorted(dict.fromkeys([*doubtful, *problems]), key=lambda problem: problem.code not in UNRECOVERED)
    return [_with_last_client_error(problem, history) for problem in found]


def _run_checkers(
    findings: _Findings, checkers: Sequence[tuple[str, Checker]], history: History, context: CheckContext
) -> None:
    if context.foreign and all(checker.operations for _, checker in checkers):
        reject_unknown_operations(history, {f for _, checker in checkers for f in checker.operations})
    for name, checker in checkers:
        meant = normalize_history_for_checker(history, checker, context, findings.warnings)
        findings.results.append(
            _run_checker_and_catch_errors(name, checker, meant, context, findings.problems, findings.warnings)
        )
        if context.foreign:
            findings.doubts = findings.doubts or find_missing_values(history, meant)


def _keep_proven_anomalies(
    findings: _Findings, history: History, context: CheckContext, final_ns: int | None
) -> None:
    """Withdraw the anomalies that skipped final reads, an overload or another anomaly can explain."""
    results = findings.results
    if any(problem.code == READS_SKIPPED for problem in findings.problems):
        results, suspected = withdraw_unproven(results, history, final_ns)
        if suspected:
            findings.remarks.append(f"only complete final reads could prove or refute {', '.join(suspected)}")
    findings.unproven = list_timed_anomalies(results) if context.is_overloaded else ()
    if findings.unproven:
        results = [doubt_timed_anomalies(result) for result in results]
    findings.results = drop_symptoms_across(results)


def _describe_held(
    checkers: Sequence[tuple[str, Checker]], results: Sequence[Result], context: CheckContext
) -> dict[str, str]:
    return {
        name: claim
        for (name, checker), result in zip(checkers, results, strict=True)
        if result.verdict is Verdict.VALID and not result.thin
        if (claim := checker.describe_held(result, context))
    }


def _excuse_symptoms(
    findings: _Findings, context: CheckContext, accepted: Sequence[str], *, signs: bool
) -> None:
    """Excuse the failures that may follow from an anomaly, and record the wrong replies that this masks."""
    failures = findings.failures
    # An accepted anomaly must not let a wrong reply pass the gate with it.
    is_waived = all(result.verdict is not Verdict.INVALID for result in findings.results)
    if signs and not is_waived:
        replies = (each for each in failures if each.kind == IMPOSSIBLE_REPLY and each.may_be_symptom)
        proven = (each.signature for each in replies if not (each.excuse or each.doubt))
        findings.masked = tuple(sorted({each for each in proven if not is_accepted(each, accepted)}))
    # Tests of an injected bug expect the anomalies that define it, and not all that follow from them.
    excuse = f"this may follow from the anomalies of the {'injected bug' if context.bugs else 'history'}"
    findings.failures = [
        msgspec.structs.replace(each, excuse=each.excuse or excuse)
        if context.bugs or (each.may_be_symptom and not (is_waived and each.kind == IMPOSSIBLE_REPLY))
        else each
        for each in failures
    ]


def _excuse_early_end(findings: _Findings) -> None:
    """Drop the problems that follow from the early end, and count missing final reads as low coverage."""
    findings.problems = [problem for problem in findings.problems if problem.code not in _CONSEQUENCES]
    findings.results = [
        msgspec.structs.replace(r, thin=r.thin or r.reason_code == NO_FINAL_READ) for r in findings.results
    ]


def _assess_coverage(
    findings: _Findings, history: History, scheduled: int | None, *, is_checked: bool, strict: bool
) -> None:
    """Count the faults, and record why the run tested too little, unless a checker does (`is_checked`)."""
    windows = effective_spans(history)
    overlapping = count_overlapping_faults(windows, history)
    findings.faults = {
        "scheduled": scheduled or 0,
        "fired": len(
            {
                get_fault_index_in_schedule(op.value)
                for op in history.injected_faults
                if op.type == "invoke" and op.f in fault_kinds()
            }
        ),
        "bitten": len({w.fault for w in windows}),
        "overlapping": overlapping,
    }
    if is_checked:
        return
    findings.thin = _explain_few_successes(history)
    if strict:
        findings.doubts += [Problem(text, code="too-few-operations") for text in findings.thin]
        if scheduled is not None:
            findings.doubts += _explain_ineffective_faults(
                findings.faults, _idle_network_faults(windows, history)
            )


def _merge_findings(
    findings: _Findings, history: History, context: CheckContext, *, strict: bool
) -> RunResult:
    results, failures = findings.results, findings.failures
    warnings, remarks = list(findings.warnings), list(findings.remarks)
    doubts = [*findings.problems, *findings.doubts]
    ops = _sum_counts(1, history.outcome_counts)
    verdict, reason = combine_verdicts(results, [doubt.reason for doubt in doubts])
    if findings.unproven and verdict is Verdict.INVALID:
        warnings.append(describe_unproven(findings.unproven))
    if verdict is not Verdict.INVALID and (unanswered := describe_unknown_outcomes(history)):
        warnings.append(unanswered)
    causes = [*(d.code for d in doubts), *(r.reason_code for r in results if r.verdict is Verdict.UNKNOWN)]
    codes = dict.fromkeys(code or "other" for code in causes if verdict is Verdict.UNKNOWN)
    if verdict is Verdict.VALID and not strict:
        caveats = [*(r.reason for r in results if r.reason is not None), *findings.thin]
        reason = "; ".join(dict.fromkeys(caveats)) or None
    if verdict is Verdict.INVALID:
        remarks[:0] = [problem.reason for problem in findings.problems if problem.code in ENDED_EARLY]
    remarks += {(e.node, e.signature): f"{e.describe()}; {e.excuse}" for e in failures if e.excuse}.values()
    held = findings.held if verdict is Verdict.VALID and not findings.thin else {}
    return RunResult(
        verdict=verdict,
        reason=reason,
        reason_codes=tuple(codes),
        results=tuple(map(add_units, results)),
        examined=(count_examined(results[0]) if results else None) or msgspec.UNSET,
        ops={outcome: ops.get(outcome, 0) for outcome in ("ok", "fail", "info")},
        faults=findings.faults,
        problems=tuple(findings.problems),
        warnings=tuple(warnings),
        is_overloaded=context.is_overloaded or msgspec.UNSET,
        unproven=findings.unproven or msgspec.UNSET,
        masked=findings.masked or msgspec.UNSET,
        held=held or msgspec.UNSET,
        remarks=tuple(remarks),
    )


def _with_last_client_error(problem: Problem, history: History) -> Problem:
    """Add the error of the last client operation to the message that the cluster did not recover in time,
    if operations were still failing when the run ended.
    """
    if problem.code != RECOVERY_TIMEOUT:
        return problem
    completions = (operation.completion for operation in reversed(history.operations))
    last = next((c for c in completions if c is not None and c.error != PHASE_ENDED), None)
    if last is None or last.type == "ok":
        return problem
    is_new = last.error and str(last.error).rpartition(": ")[2] not in problem.reason
    error = f"; the last '{last.f}' failed with: {str(last.error)[:MAX_ERROR_LENGTH]}" if is_new else ""
    return msgspec.structs.replace(problem, reason=problem.reason + error, code=STILL_FAILING)


def normalize_history_for_checker(
    history: History, checker: Checker, context: CheckContext, warnings: list[str]
) -> History:
    """Normalize an external history to the operations that `checker` expects, and append any new warnings
    to `warnings`.
    """
    if not context.foreign or not checker.operations:
        return history
    initial = context.options.get("initial") if checker.has_beginning else None
    meant = normalize_history(history, checker.operations, initial, strict_types=compares_strictly(context))
    warnings += [warning for warning in meant.warnings if warning not in warnings]
    return meant


_UNWRITTEN_VALUE_ANOMALIES: Final = frozenset({"phantom-read", "ThinAirRead"})
"""Anomalies that are false positives if a history records read results in a different form than written
values.
"""


def run_checker(history: History, checker: Checker, context: CheckContext) -> Result:
    """Run one checker on a history. If the history was imported from another tool, adjust the checker's
    messages to match the original file.

    Normalization replaces the initial value with null, so the messages are changed back to show the original
    value.
    """
    result = checker.check(history, context)
    if (
        context.foreign
        and checker.operations
        and any(found.name in _UNWRITTEN_VALUE_ANOMALIES for found in result.anomalies)
    ):
        check_read_types(history, context.options.get("initial"))
    if context.foreign and checker.has_beginning and "initial" not in context.options:
        return _add_initial_value_hint(result, history)
    if not context.foreign or "initial" not in context.options:
        return result
    initial = context.options["initial"]

    def replace_null_with_initial_value(text: str) -> str:
        text = text.replace("= null", f"= {separate_booleans(initial)!r}")
        return text.replace("`null`", f"`{initial}`") if checker.operations else text

    return msgspec.structs.replace(
        result,
        anomalies=tuple(
            msgspec.structs.replace(
                found,
                summary=replace_null_with_initial_value(found.summary),
                story=tuple(
                    msgspec.structs.replace(
                        moment,
                        **{
                            name: replace_null_with_initial_value(text)
                            for name in ("text", "label", "note")
                            if (text := getattr(moment, name))
                        },
                    )
                    for moment in found.story
                ),
            )
            for found in result.anomalies
        ),
    )


def _add_initial_value_hint(result: Result, history: History) -> Result:
    """Add a hint to pass `--initial 0` if a read returned 0 although no operation wrote 0. Usually the
    registers simply started at 0.
    """
    hint = " (if 0 is the initial value, pass --initial 0)"
    anomalies = tuple(
        msgspec.structs.replace(found, summary=found.summary + hint)
        if _is_read_of_unwritten_zero(found, history)
        else found
        for found in result.anomalies
    )
    return msgspec.structs.replace(result, anomalies=anomalies)


def _is_read_of_unwritten_zero(anomaly: Anomaly, history: History) -> bool:
    values: list[object] = []
    if anomaly.name == "garbage-read":
        steps = (step for txn in anomaly.data.get("transactions", ()) for step in txn["operations"])
        values = [step[-1] for step in steps if step[0] == "r"]
    elif anomaly.name in _UNWRITTEN_VALUE_ANOMALIES:
        indices = frozenset(anomaly.ops)
        reads = (o for o in history.operations if o.f.endswith(("read", "get")) and o.outcome == "ok")
        values = [read.value for read in reads if read.invoke.index in indices]
    return any(type(value) is int and value == 0 for value in values)


def _run_checker_and_catch_errors(
    name: str,
    checker: Checker,
    history: History,
    context: CheckContext,
    problems: list[Problem],
    warnings: list[str],
) -> Result:
    try:
        result = run_checker(history, checker, context)
    except UserError as error:
        if problems and not history.outcome_counts:
            # The run failed before its first operation. That failure is the reason, not the empty history.
            return Result(checker=name, verdict=Verdict.UNKNOWN, reason=str(error))
        raise
    except Exception as error:
        trace = "".join(traceback.format_exception(error))
        reason = f"the checker raised {type(error).__name__}: {error}"
        problems.append(Problem(f"{name}: {reason}", trace, code="checker-error"))
        return Result(checker=name, verdict=Verdict.UNKNOWN, reason=reason)
    with explaining(warnings):
        return result if context.system in SELF_REPORTING else annotate_target_nodes(result, history)
    return result  # type: ignore[unreachable]  # `explaining` swallows exceptions.


def _sum_counts(part: int, tally: Counter[tuple[str, str]]) -> Counter[str]:
    """Sum the operation counts by operation name (`part` 0) or by outcome (`part` 1)."""
    found: Counter[str] = Counter()
    for names, count in tally.items():
        found[names[part]] += count
    return found


def _explain_few_successes(history: History) -> list[str]:
    """Return the reasons why too few operations succeeded for the history to be conclusive, if any."""
    tried = _sum_counts(0, history.outcome_counts)
    succeeded = Counter(
        {f: count for (f, outcome), count in history.outcome_counts.items() if outcome == "ok"}
    )
    total = sum(succeeded.values())
    asked = sum(tried.values())
    if total < MIN_SUCCESSFUL_OPERATIONS:
        return [f"only {total}{f' of {asked}' if total < asked else ''} operations succeeded"]
    return [
        f"none of {count} '{f}' operations succeeded{_describe_last_operation_error(history, f)}"
        for f, count in sorted(tried.items())
        if count >= MAX_ATTEMPTS_WITHOUT_SUCCESS and not succeeded[f]
    ]


def _describe_last_operation_error(history: History, f: str) -> str:
    completions = (o.completion for o in reversed(history.operations) if o.f == f)
    error = next((c.error for c in completions if c is not None and c.error), None)
    return f": the last one failed with {format_value(error)}" if error else ""


def _explain_ineffective_faults(faults: Mapping[str, int], stopped_nothing: list[Problem]) -> list[Problem]:
    """Return messages that explain why the injected faults may not have affected any client. There are
    none if the faults were effective.
    """
    if not faults["scheduled"]:
        return [Problem("the nemesis scheduled no fault: increase --time-limit", code="no-fault-scheduled")]
    if stopped_nothing:
        return stopped_nothing
    if not faults["bitten"]:
        reason = f"none of {faults['scheduled']} scheduled faults is known to have taken effect"
        return [Problem(reason, code="no-fault-effective")]
    if not faults["overlapping"]:
        return [Problem(f"no operation overlapped any of {faults['bitten']} faults", code="no-overlap")]
    return []


def _idle_network_faults(windows: Sequence[FaultWindow], history: History) -> list[Problem]:
    """Return a problem for each kind of network fault that never blocked traffic, because its links were
    unused or bypassed.

    Such a fault kind was not tested, even if other faults took effect. Faults with the parameter `optional`
    are exempt, as are the cuts that lead up to a crash.
    """
    began: dict[str, dict[int, Any]] = {}
    awaited: dict[str, dict[str, None]] = {}
    for op in history.injected_faults:
        if op.type == "ok" and op.f in fault_kinds() and get_fault_kind(op.f).aimed_at == "links":
            if any(map(op.value.get("params", {}).get, ("optional", BEFORE_CRASH))):
                continue
            began.setdefault(op.f, {})[get_fault_index_in_schedule(op.value)] = op.value.get("verified")
            request = op.value.get("params", {}).get("request", ALL_REQUESTS)
            if op.f in (REQUEST_DELAY, RESPONSE_LOSS) and request != ALL_REQUESTS:
                awaited.setdefault(op.f, {})[request] = None
    bitten = {window.fault for window in windows}
    return [
        Problem(
            f"none of {len(faults)} '{kind}' faults took effect: they waited for "
            f"{' or '.join(awaited[kind])} requests, and their targets received none",
            code="request-not-sent",
        )
        if kind in awaited
        else Problem(
            f"none of {len(faults)} '{kind}' faults is known to have blocked any traffic: "
            + (
                "traffic bypassed the affected links"
                if False in faults.values()
                else "the affected links were not in use"
            ),
            code="links-bypassed" if False in faults.values() else "links-unused",
        )
        for kind, faults in began.items()
        if not bitten & faults.keys()
    ]
