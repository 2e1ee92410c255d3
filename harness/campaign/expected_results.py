"""The exit code and the sentence that compare the anomalies of runs with `--expect`."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from msgspec import UNSET, UnsetType

from ..api import registry
from ..api.results import Verdict
from ..run.checking.overload import describe_unproven
from .conditions import require_limits
from .decision import Requirements, decide
from .exit_codes import INTERRUPTED
from .expect import format_as_option, parse_expected_anomalies
from .runs import list_findings
from .tally import Summary


def compute_exit_code(
    summary: Summary, expected: Sequence[str] = (), limits: Mapping[str, str] | UnsetType = UNSET
) -> int:
    """Return the exit code of runs that have no requirement except `expected` anomalies and `Spec.limits`."""
    if any(run.interrupted for run in summary.runs):
        return INTERRUPTED
    doubts = [str(summary.reason)] if summary.verdict is Verdict.UNKNOWN else []
    return decide(summary.runs, require_limits(limits, expected), doubts=doubts).exit_code


def validate_expected_anomalies(names: Sequence[str]) -> None:
    """Raise `UserError` if `--expect` is malformed or names an anomaly that no checker reports."""
    if names:
        parse_expected_anomalies(names, registry.list_anomaly_names())


def describe_expectation(
    summary: Summary, expected: Sequence[str], format_items: Callable[[Sequence[str]], str] = format_as_option
) -> str | None:
    """Return a sentence that compares the anomalies found with the expected ones, or None if nothing was
    expected.
    """
    if not expected:
        return None
    decision = decide(summary.runs, Requirements(expect=tuple(expected)))
    expectation, comparison = decision.expected, decision.comparison
    if comparison.unproven:
        return describe_unproven(comparison.unproven)

    findings = sorted(list_findings(summary.runs), key=lambda finding: finding.name)
    missing, unexpected = comparison.missing, comparison.unexpected
    if not missing and not unexpected:
        found = f"expected and found: {expectation.describe_found(findings)}"
        reservation = decision.get_reason("unproven", "unrecovered")
        return f"{found}, but {reservation}" if reservation else found

    parts = [f"expected but not found: {', '.join(sorted(missing))}"] if missing else []
    if unexpected:
        parts.append(f"found but not expected: {', '.join(unexpected)}")
        parts.append(f"if that is acceptable, use {format_items(expectation.widen(findings))}")
    return "; ".join(parts)
