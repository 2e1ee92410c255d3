"""Callbacks that keep a finished run with its report, or delete it to save disk space."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from ..harness.api.results import Verdict
from ..harness.run.stored import store
from ..harness.run.stored.outcome import Outcome
from .hooks import try_write_report, write_unless_valid

if TYPE_CHECKING:
    from ..harness.campaign.limits import Limit


def delete_or_report(outcome: Outcome, limits: Iterable[Limit] = ()) -> tuple[str, ...]:
    """Delete a valid run unless it exceeds one of the `limits`. Write the report of any other run."""
    if outcome.folder is None or outcome.result.verdict is not Verdict.VALID:
        return write_unless_valid(outcome)
    if (impact := outcome.result.impact) and any(limit.is_exceeded(impact) for limit in limits):
        return try_write_report(outcome.folder)[1]
    store.remove_run_directory(outcome.folder)
    return ()


def report_or_remove(outcome: Outcome) -> tuple[str, ...]:
    """Write the report for an invalid run, and remove the directory of any other run."""
    if outcome.folder is not None and outcome.result.verdict is not Verdict.INVALID:
        store.remove_run_directory(outcome.folder)
        return ()
    return write_unless_valid(outcome)
