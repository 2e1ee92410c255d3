"""The JUnit test cases of a series of seeds, of a sweep and of a search."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from ..harness.api.formatting import format_count, shorten_path
from ..harness.api.results import Verdict
from ..harness.campaign.decision import Decision, is_failure
from ..harness.campaign.exit_codes import INVALID, VALID
from .advice import format_entries
from .hazards import format_hazards
from .junit import STATUSES, Case, Status

if TYPE_CHECKING:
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
        lines = [f"{found.name}: {found.summary}" for found in run.anomalies]
        advice = format_entries(run.advice or ())
        lines += advice
        status = "passed" if is_expected else STATUSES[run.verdict]
        yield Case(
            f"seed {run.seed}",
            group,
            status,
            ", ".join(found.name for found in run.anomalies) or run.reason or "",
            run.verdict.value,
            "\n".join([*lines, f"chaos replay {shorten_path(run.dir)}"] if run.dir else lines),
            run.wall_seconds,
            "\n".join(advice) if status == "passed" else "",
        )
    if omitted:
        yield Case("remaining seeds", group, "skipped", omitted)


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
