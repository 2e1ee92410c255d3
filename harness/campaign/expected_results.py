"""Comparison of the results of runs with `--expect`, and the resulting exit code."""

from __future__ import annotations

import json
import shlex
from collections.abc import Callable, Iterable, Sequence

from ..api import registry
from ..api.results import Verdict
from ..run.checking.overload import describe_unproven
from .exit_codes import INTERRUPTED, INVALID, UNKNOWN, VALID
from .expect import Decision, Expectation, parse_expected_anomalies
from .runs import Finding, RunLine, list_unshown_hazards
from .tally import Summary, Tally


def compute_exit_code(
    summary: Summary, expected: Sequence[str] = (), *, has_ended_early: bool = False
) -> int:
    """Return the exit code for the runs. If `expected` is given, the code is 0 only if the anomalies found
    match it.
    """
    if any(run.interrupted for run in summary.runs):
        return INTERRUPTED
    verdict = summary.verdict
    found = Tally.from_runs(summary.runs).found
    if expected and (found or verdict is not Verdict.UNKNOWN):
        verdict = decide_runs(summary.runs, expected, has_ended_early=has_ended_early).verdict
    return {Verdict.VALID: VALID, Verdict.INVALID: INVALID, Verdict.UNKNOWN: UNKNOWN}[verdict]


def list_findings(runs: Iterable[RunLine]) -> list[Finding]:
    return [finding for run in runs for finding in run.anomalies]


def resolve_expectation(expected: Sequence[str], runs: Sequence[RunLine]) -> Expectation:
    """Return the values of `--expect`, with the settings on which the runs blame these anomalies."""
    return parse_expected_anomalies(expected).with_causes(list_findings(runs), list_unshown_hazards(runs))


class FailureWatch:
    """Recognizes the failures of a series before it ends, given the blame in the runs so far."""

    def __init__(self, expected: Sequence[str]) -> None:
        self._expected = parse_expected_anomalies(expected)

    def has_failed(self, run: RunLine) -> bool:
        self._expected = self._expected.with_causes(run.anomalies, run.not_shown or ())
        return is_failure(run, self._expected)


def decide_runs(
    runs: Sequence[RunLine], expected: Sequence[str], *, has_ended_early: bool = False
) -> Decision:
    """Compare the anomalies of the runs with the values of `--expect`."""
    expectation = resolve_expectation(expected, runs)
    return expectation.decide(
        expectation.list_names(list_findings(runs)),
        unproven={name for run in runs for name in run.unproven or ()},
        has_ended_early=has_ended_early,
    )


def is_failure(run: RunLine, expected: Expectation) -> bool:
    """Return True if the run is invalid for a reason that is not expected."""
    if not run.anomalies:
        return run.verdict is Verdict.INVALID
    return bool(expected.list_unexpected(run.anomalies))


def validate_expected_anomalies(names: Sequence[str]) -> None:
    """Raise `UserError` if `--expect` is malformed or names an anomaly that no checker reports."""
    if names:
        parse_expected_anomalies(names, registry.list_anomaly_names())


def format_as_option(items: Sequence[str]) -> str:
    return f"--expect {shlex.quote('; '.join(items))}"


def format_as_key(items: Sequence[str]) -> str:
    """Format an expectation for chaos.toml or for Python."""
    return f"expect = {json.dumps(items)}"


def describe_expectation(
    summary: Summary, expected: Sequence[str], format_items: Callable[[Sequence[str]], str] = format_as_option
) -> str | None:
    """Return a sentence that compares the anomalies found with the expected ones, or None if nothing was
    expected.
    """
    if not expected:
        return None
    decision = decide_runs(summary.runs, expected)
    if decision.unproven:
        return describe_unproven(decision.unproven)
    expectation = resolve_expectation(expected, summary.runs)
    findings = sorted(list_findings(summary.runs), key=lambda each: each.name)
    missing, surplus = decision.missing, decision.unexpected
    if not missing and not surplus:
        return f"expected and found: {expectation.describe_found(findings)}"
    parts = [f"expected but not found: {', '.join(sorted(missing))}"] if missing else []
    if surplus:
        parts.append(f"found but not expected: {', '.join(surplus)}")
        parts.append(f"if that is acceptable, use {format_items(expectation.widen(findings))}")
    return "; ".join(parts)
