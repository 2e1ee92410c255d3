"""`chaos audit --against`: compare configuration files with their earlier version."""

from __future__ import annotations

import os
import sys
from pathlib import Path

import click
from msgspec.structs import replace

from ...reports.junit import STATUSES, Case
from ...reports.tools.review import build_dry_run_account, build_review_account, format_review
from ..api.errors import UserError
from ..campaign.decision import EXIT_CODES
from ..campaign.engine import Budget
from ..campaign.exit_codes import INTERRUPTED, VALID
from ..run.stored import store
from ..tools.audit.request import AuditRequest
from ..tools.audit.review.run import Review, ReviewResult, Study
from .series_options import SeriesOptions
from .study import run_comparison
from .study_output import write_study_page


def review_files(
    request: AuditRequest, against: str, series: SeriesOptions, *, verbose: bool, dry_run: bool
) -> int:
    """Print the review of the files in `request`, and return the exit code."""
    # After a first review, `./*` also matches the directory of its runs.
    paths = tuple(path for path in request.files.paths if Path(path).absolute() != series.out.absolute())
    request = replace(request, files=replace(request.files, paths=paths))
    review, budget = Review(request, against), Budget(series.budget_s)
    if dry_run:
        result = review.conclude({})
        account = build_dry_run_account(result, len(review.plans))
    else:
        result = run_review(review, series.out, series.jobs, quiet=series.as_json, budget=budget)
        account = build_review_account(result, verbose=verbose)

    case = Case(
        "review", against, STATUSES[result.verdict], account.answer, account.outcome, format_review(account)
    )
    if not dry_run:
        series.write_junit("chaos audit", [case])
    if series.as_json:
        click.echo(store.encode_pretty_json(result).decode(), nl=False)
    else:
        click.echo(format_review(account, colour=sys.stdout.isatty() and not os.environ.get("NO_COLOR")))
    if result.interrupted and not budget.is_exhausted:
        return INTERRUPTED
    return VALID if dry_run else EXIT_CODES[result.verdict]


def run_review(
    review: Review, out: Path, jobs: int | None, *, quiet: bool, budget: Budget | None = None
) -> ReviewResult:
    """Run the comparisons of a review under `out`, showing progress unless `quiet` is set."""
    finished, is_cut_short = {}, False
    for key, plan in review.plans.items():
        _keep_out_of_git(out)
        finished[key] = results = run_comparison(plan.matrix, root=out, jobs=jobs, quiet=quiet, budget=budget)
        is_late = bool(budget and budget.is_exhausted and results.comparison.doubts)
        if is_cut_short := results.is_interrupted or is_late:
            break

    studies = {
        key: Study(
            topics=review.plans[key].topics, comparison=each.comparison, runs=each.runs, page=str(each.page)
        )
        for key, each in finished.items()
    }
    result = review.conclude(studies, interrupted=is_cut_short)
    for each in finished.values():
        write_study_page(each, build_review_account(result).headline)
    return result


def _keep_out_of_git(out: Path) -> None:
    """Create the directory of the runs so that git ignores it, as pytest does with its cache."""
    try:
        out.mkdir(parents=True)
        (out / ".gitignore").write_text("*\n")
    except FileExistsError:
        pass
    except OSError as error:
        raise UserError(
            f"cannot write to {out}: {error.strerror}: choose another directory with --out"
        ) from None
