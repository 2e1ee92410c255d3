"""`chaos study QUESTION.toml`: run a sweep and summarize its results in prose."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import click
import msgspec

from ..api.errors import UserError
from ..api.formatting import shorten_path
from ..campaign.engine import Budget
from ..campaign.exit_codes import INTERRUPTED, UNKNOWN, VALID
from ..campaign.sweep import folder as sweeps
from ..campaign.sweep.answer import list_objections
from ..campaign.sweep.cells import list_unshown_by_rows
from ..campaign.sweep.experiment import describe_experiment, list_unused_options
from ..campaign.sweep.matrix import list_studies, load_matrix
from ..campaign.sweep.study import anomaly_rate_bound, answer_matrix
from . import options
from .help_sections import SectionedCommand
from .series_options import SeriesOptions, with_series_options
from .sweep import find_sweeps_to_resume, report_early_stop, run_sweep_with_progress
from .sweep_options import (
    add_sweep_options,
    build_matrix_from_options,
    load_matrix_with_options,
    reject_resume_conflicts,
)
from .sweep_output import (
    check_measures,
    print_sweep_models,
    print_tables,
    print_unshown_hazards,
    write_sweep_report,
)


@click.command("study", cls=SectionedCommand, sections={"Matrix": "--vary --nemesis"})
@click.argument("question", required=False)
@add_sweep_options
@with_series_options("study", out=sweeps.DEFAULT_ROOT, has_test=True)
@options.add_debug_option
def command(
    question: str | None, given: dict[str, Any], vary: tuple[str, ...], where: str, series: SeriesOptions
) -> int:
    """Run the same tests as `chaos sweep`, and answer in prose what each setting loses and what it costs.

    QUESTION is the name of a bundled study or matrix, a matrix file with a `question` key, the directory of
    an interrupted study, or the question itself, combined with the options of `chaos sweep`. Without it, the
    bundled studies are listed.

    Example: chaos study "Does acks=1 lose data?" --workload produce --nemesis kill --vary acks=1,all

    chaos does not interpret the question. It states the question that the options test, and answers that one.
    The summary states which anomalies occurred under which conditions, in how many runs, and the statistical
    confidence for those that did not occur. The exit code is 3 if a cell of the matrix is inconclusive.
    """
    if question is None:
        if given or vary or series.resume:
            raise UserError('name a study, or ask a question: chaos study "Does acks=1 lose data?" OPTIONS')
        _print_studies(series.as_json)
        return VALID
    folder = _find_or_create_sweep(question, given, vary, series)
    asked = sweeps.read_stored_sweep_definition(folder)
    budget = Budget(series.budget_s)
    cells = run_sweep_with_progress(folder, where, series.jobs, quiet=series.as_json, budget=budget)
    summary = answer_matrix(asked, cells, list_unused_options(asked))
    tested, *details = describe_experiment(asked)
    code = VALID if all(cell.is_conclusive for cell in cells) else UNKNOWN
    if report_early_stop(folder, cells, budget, command="chaos study"):
        code = INTERRUPTED
    if series.as_json:
        result: dict[str, object] = {
            "question": asked.question,
            "tested": [tested, *details],
            "answer": summary,
            "cells": cells,
        }
        if asked.answer:
            result["objections"] = list_objections(asked.answer, asked.claims or (), cells)
        if hazards := list_unshown_by_rows(cells):
            result["not_shown"] = hazards
        click.echo(msgspec.json.encode(result | {"dir": str(folder)}).decode())
        check_measures(asked, cells)
        return code
    click.secho(summary[-1], bold=True)
    click.echo(f"\nAsked: {asked.question or asked.about}")
    if asked.question and asked.about:
        click.echo(f"Setup: {asked.about}")
    click.echo()
    print_tables(asked, cells)
    if asked.answer:
        for cell in cells:
            if cell.untested:
                click.echo(f"With '{cell.row}', {cell.untested}.")
    print_unshown_hazards(cells)
    if asked.measures and all(cell.is_conclusive for cell in cells):
        # The matrix says what it tests, and the answer above is about that.
        if runs := [cell.verdicts["valid"] for cell in cells if not cell.found]:
            bound = anomaly_rate_bound(min(runs))
            click.echo(
                f"These seeds can miss an anomaly that occurs in up to {bound:.0%} of runs (95% confidence)."
            )
    else:
        click.secho(f"Tested: {tested}", bold=True)
        for line in details:
            click.echo(f"  {line}")
        click.secho("Answer to the tested question:", bold=True)
        for paragraph in summary[:-1]:
            click.echo(f"  {paragraph}")
    print_sweep_models(asked)
    click.echo(f"report  {shorten_path(write_sweep_report(folder, cells))}")
    check_measures(asked, cells)
    return code


def _print_studies(as_json: bool) -> None:
    questions = {name: load_matrix(name).question for name in list_studies()}
    if as_json:
        click.echo(msgspec.json.encode({"studies": questions}).decode())
        return
    width = max(map(len, questions))
    for name, question in questions.items():
        click.echo(f"{name:<{width}}  {question}")
    click.echo("\nRun one with `chaos study NAME`. `chaos study --help` shows how to ask your own question.")


def _find_or_create_sweep(
    question: str, given: Mapping[str, Any], vary: tuple[str, ...], series: SeriesOptions
) -> Path:
    """Return the directory of the sweep for `question`: the given directory if a study is resumed, or else
    a new one.
    """
    path = Path(question)
    exists = os.access(path, os.F_OK)  # `Path.exists` raises for a question that is too long for a name.
    if exists and path.is_dir() and (question not in list_studies() or (path / sweeps.MATRIX).exists()):
        reject_resume_conflicts(question, "question", "resume")
        return path.resolve()
    is_file = exists or path.suffix.lower() == ".toml"
    if question.strip().endswith("?") or (" " in question.strip() and not is_file):
        asked = msgspec.structs.replace(build_matrix_from_options(given, vary), question=question)
    else:
        asked = load_matrix_with_options(question, given)
    if not asked.question and not asked.about:
        raise UserError(
            f"{question} has no question for the study to answer: "
            'add a line such as question = "Does acks=1 lose data?"'
        )
    (folder,) = find_sweeps_to_resume([asked], series)
    return folder or sweeps.create_sweep_directory(series.out.resolve(), asked)
