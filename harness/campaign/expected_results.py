"""Comparison of the results of runs with `--expect`, and the resulting exit code."""

from __future__ import annotations

from collections.abc import Sequence

from ..api import registry
from ..api.results import Verdict
from ..run.checking.overload import describe_unproven
from .exit_codes import INTERRUPTED, INVALID, UNKNOWN, VALID
from .expect import Expectation, parse_expected_anomalies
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
        verdict = parse_expected_anomalies(expected).decide(found, has_ended_early=has_ended_early)
        if list_unproven(summary.runs, expected):
            verdict = Verdict.UNKNOWN
    return {Verdict.VALID: VALID, Verdict.INVALID: INVALID, Verdict.UNKNOWN: UNKNOWN}[verdict]


def list_unproven(runs: Sequence[RunLine], expected: Sequence[str]) -> list[str]:
    """Return the anomalies that an overload left unproven, if they decide whether the expectation is met."""
    unproven = {name for run in runs for name in run.unproven or ()}
    asked, found = parse_expected_anomalies(expected), set(Tally.from_runs(runs).found)
    if asked.find_unexpected_anomalies(found) or asked.find_missing_anomalies(found | unproven):
        return []
    if asked.find_missing_anomalies(found):
        return sorted(unproven - found)
    return asked.find_unexpected_anomalies(unproven)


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
    if unproven := list_unproven(summary.runs, expected):
        return describe_unproven(unproven)
    found, asked = Tally.from_runs(summary.runs).found, parse_expected_anomalies(expected)
    missing, surplus = asked.find_missing_anomalies(found), asked.find_unexpected_anomalies(found)
    if not missing and not surplus:
        return f"expected and found: {', '.join(sorted(found)) or 'nothing'}"
    parts = [f"expected but not found: {', '.join(sorted(missing))}"] if missing else []
    parts += [f"found but not expected: {', '.join(surplus)}"] if surplus else []
    return "; ".join(parts)
