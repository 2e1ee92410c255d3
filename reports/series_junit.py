"""The JUnit test cases of a series of seeds, of a sweep and of a search."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from ..harness.api.errors import UserError
from ..harness.api.results import Verdict
from ..harness.api.text.formatting import format_count, shorten_path
from ..harness.campaign.decision import Decision, is_failure
from ..harness.campaign.exit_codes import INVALID, VALID
from ..harness.run.outcome import load_stored_run_outcome
from .advice import format_entries
from .hazards import format_hazards
from .junit import STATUSES, Case, Status
from .terminal import format_run_summary

if TYPE_CHECKING:
    from ..harness.campaign.runs import RunLine
    from ..harness.campaign.sweep.cells import Cell
    from ..harness.campaign.tally import Summary


def make_verdict_case(group: str, exit_code: int, sentence: str, seconds: float = 0) -> Case:
    """Return the case that agrees with the exit code, even if no single run has failed."""
    status: Status = "passed" if exit_code == VALID else "failed" if exit_code == INVALID else "unknown"
    return Case("verdict", group, status, sentence, seconds=seconds)


def list_seed_cases(group: str, summary: Summary, decision: Decision, omitted: str = "") -> Iterator[Case]:
    """Yield a case for the verdict and for each seed. `omitted` describes the seeds that were not run."""
    output = "\n".join(format_hazards(summary.not_shown or ()))
    yield Case("verdict", group, STATUSES[decision.verdict], decision.reason, output=output)
    for run in summary.runs:
        is_expected = run.verdict is Verdict.INVALID and not is_failure(run, decision.expected)
        status = "passed" if is_expected else STATUSES[run.verdict]
        message = ", ".join(found.name for found in run.anomalies) or run.reason or ""
        if status == "passed" and run.seed == decision.limits.seed:
            status, message = STATUSES[decision.limits.verdict], decision.limits.reason
        yield Case(
            f"seed {run.seed}",
            group,
            status,
            message,
            run.verdict.value,
            None if status == "passed" else _format_run(run),
            run.wall_seconds,
            "\n".join(format_entries(run.advice or ())) if status == "passed" else "",
        )
    if omitted:
        yield Case("remaining seeds", group, "skipped", omitted)


def _format_run(run: RunLine) -> str:
    """Return the account of a run, or its findings if its directory is gone or damaged."""
    replay = [f"chaos replay {shorten_path(run.dir)}"] if run.dir else []
    with contextlib.suppress(UserError):
        if run.dir and (stored := load_stored_run_outcome(Path(run.dir))):
            result, spec = msgspec.to_builtins((stored.result, stored.spec))
            account = format_run_summary(result, spec, None)
            return "\n".join([account, *replay])
    findings = (f"{found.name}: {found.summary}" for found in run.anomalies)
    return "\n".join([*findings, *format_entries(run.advice or ()), *replay])


def list_cell_cases(group: str, cells: Sequence[Cell]) -> Iterator[Case]:
    for cell in cells:
        name = f"{cell.row} under {cell.nemesis}"
        if cell.verdict is Verdict.INVALID:
            runs = [f"{e.anomaly}: chaos replay {shorten_path(e.dir)}" for e in cell.examples if e.dir]
            yield Case(name, group, "failed", "; ".join(cell.disagreements), details="\n".join(runs))
        elif cell.verdict is Verdict.VALID:
            yield Case(name, group, output="\n".join(format_hazards(cell.not_shown or ())))
        else:
            reason = cell.missed or cell.unrecovered or next(iter(cell.unknown), "not run")
            yield Case(
                name, group, "unknown", f"inconclusive after {format_count(cell.runs, 'run')}: {reason}"
            )
