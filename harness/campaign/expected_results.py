"""Comparison of the results of runs with `--expect`, and the resulting exit code."""

from __future__ import annotations

from collections.abc import Sequence

from ..api import registry
from ..api.results import Verdict
from ..run.checking.overload import describe_unproven
from .exit_codes import INTERRUPTED, INVALID, UNKNOWN, VALID
from .expect import Decision, Expectation, parse_expected_anomalies
from .runs import RunLine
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


def decide_runs(
    runs: Sequence[RunLine], expected: Sequence[str], *, has_ended_early: bool = False
) -> Decision:
    """Compare the anomalies of the runs with the values of `--expect`."""
    return parse_expected_anomalies(expected).decide(
        Tally.from_runs(runs).found,
        unproven={name for run in runs for name in run.unproven or ()},
        has_ended_early=has_ended_early,
    )


def is_failure(run: RunLine, expected: Expectation) -> bool:
    """Return True if the run is invalid for a reason that is not expected."""
    if not run.anomalies:
        return run.verdict is Verdict.INVALID
    return bool(expected.find_unexpected_anomalies(finding.name for finding in run.anomalies))


def validate_expected_anomalies(names: Sequence[str]) -> None:
    """Raise `UserError` if `--expect` is malformed or names an anomaly that no checker reports."""
    if names:
        parse_expected_anomalies(names, registry.list_anomaly_names())


def describe_expectation(summary: Summary, expected: Sequence[str]) -> str | None:
    """Return a sentence that compares the anomalies found with the expected ones, or None if nothing was
    expected.
    """
    if not expected:
        return None
    decision = decide_runs(summary.runs, expected)
    if decision.unproven:
        return describe_unproven(decision.unproven)
    found, missing, surplus = Tally.from_runs(summary.runs).found, decision.missing, decision.unexpected
    if not missing and not surplus:
        return f"expected and found: {', '.join(sorted(found)) or 'nothing'}"
    parts = [f"expected but not found: {', '.join(sorted(missing))}"] if missing else []
    parts += [f"found but not expected: {', '.join(surplus)}"] if surplus else []
    return "; ".join(parts)
