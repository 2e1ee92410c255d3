"""Prints a study: its answer, one table, a few notes, and what to do next."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from itertools import zip_longest
from pathlib import Path
from typing import NamedTuple

import click
import msgspec

from ...reports.advice import LABEL_WIDTH, replace_control_characters
from ...reports.trade_offs import build_tables, format_table, list_entries, list_time_notes
from ..api import registry
from ..api.spec import Spec
from ..api.standard_failures import NO_FAULT
from ..api.text.formatting import format_count, shorten_path
from ..campaign.sweep.answer import list_objections
from ..campaign.sweep.cells import Cell, list_unshown_by_rows
from ..campaign.sweep.comparison import SEPARATOR, Comparison
from ..campaign.sweep.experiment import describe_experiment, list_ignored_settings
from ..campaign.sweep.matrix import NO_FAULTS, Matrix, cell_spec
from ..campaign.sweep.phrases import join_words
from ..campaign.sweep.study import answer_matrix, compare_rows, write_answer
from ..campaign.sweep.table import Table
from .options import is_verbose
from .output import describe_models
from .sweep_output import print_tables, print_unshown_hazards, write_sweep_report

MAX_NOTES = 3


class Results(NamedTuple):
    """The runs of a study."""

    folder: Path
    matrix: Matrix
    cells: list[Cell]
    failures: Results | None = None
    """Those of its standard failures, if `matrix` is a search with nemeses."""

    @property
    def timed(self) -> Results:
        return self.failures or self


def print_study(results: Results, *, as_json: bool, is_question: bool = False) -> None:
    """Print a study. It `is_question` if the command line had its question in place of a file."""
    folder, asked, cells, failures = results
    comparison = compare_rows(asked, cells, (failures.matrix, failures.cells) if failures else None)
    if as_json:
        click.echo(msgspec.json.encode(_build_json(results, comparison, is_question)).decode())
        return

    for line in write_answer(asked, cells, comparison):
        click.secho(replace_control_characters(line), bold=True)
    chosen = build_tables(list_entries(cells), measures=asked.measures) if asked.measures else []
    is_enough = chosen and (asked.answer or not results.timed.matrix.failures)
    for table in chosen if is_enough else [list(_split_cells(comparison.build_table())), *chosen]:
        click.echo(f"\n{format_table(table)}")
    click.echo()
    for note in _list_notes(results, comparison)[:MAX_NOTES]:
        click.echo(replace_control_characters(note))

    if is_verbose():
        _print_details(results, comparison)
    if failures:
        write_sweep_report(failures.folder, failures.cells)
    lines = [
        *_list_footer(results, comparison),
        ("report", shorten_path(write_sweep_report(folder, cells, comparison))),
    ]
    for label, text in lines:
        click.echo(f"  {label:<{LABEL_WIDTH}} {replace_control_characters(text)}")


def _split_cells(table: list[list[str]]) -> Iterator[list[str]]:
    """Give each effect a line of its own, if several cells stand side by side."""
    for label, *cells in table:
        parts = [cell.split(SEPARATOR) if len(cells) > 1 else [cell] for cell in cells]
        yield from map(list, zip_longest([label], *parts, fillvalue=""))


def _build_json(results: Results, comparison: Comparison, is_question: bool) -> dict[str, object]:
    folder, asked, cells, failures = results
    result: dict[str, object] = {
        "question": asked.question,
        "tested": describe_experiment(asked),
        "answer": answer_matrix(asked, cells, comparison),
        "table": comparison.build_table(),
        "notes": _list_notes(results, comparison),
        "cells": cells,
    }
    if failures:
        result["failures"] = failures.cells
    elif is_question and asked.failures:
        # Scripts for 0.13 look up the runs without a fault as `none`, and those for 0.14 as `no fault`.
        calm = [msgspec.structs.replace(c, nemesis=NO_FAULTS) for c in cells if c.nemesis == NO_FAULT.name]
        result |= {"cells": [*calm, *cells], "failures": cells}
    if asked.answer:
        result["objections"] = list_objections(asked.answer, asked.claims or (), cells)
    if hazards := list_unshown_by_rows(cells):
        result["not_shown"] = hazards
    return result | {"dir": str(folder)}


def _list_notes(results: Results, comparison: Comparison) -> list[str]:
    """Return the notes, the most important first."""
    notes = [*list_ignored_settings(results.timed.matrix), *comparison.list_notes()]
    if results.matrix.answer:
        notes = [f"With '{cell.row}', {cell.untested}." for cell in results.cells if cell.untested]
    if any(trial.is_timed for trial in comparison.trials) or results.matrix.measures:
        impacts = [cell.worst.impact for cell in results.timed.cells if cell.worst]
        if results.timed.matrix.failures:
            # At real defaults, any shorter timeout is one that the user chose.
            impacts = [msgspec.structs.replace(impact, timeouts={}) for impact in impacts]
        notes += list_time_notes(impacts)
    if not results.matrix.measures and any(trial.is_timed for trial in comparison.trials):
        notes.append("A stop is the total for the worst partition. '-' means no loss, anomaly or stop.")
    return notes


def _print_details(results: Results, comparison: Comparison) -> None:
    click.echo()
    for part in filter(None, (results.failures, results)):
        print_tables(part.matrix, part.cells)
    print_unshown_hazards(results.cells)
    tested, *details = describe_experiment(results.matrix)
    click.secho(f"Tested: {tested}", bold=True)
    for line in [*details, *answer_matrix(results.matrix, results.cells, comparison)[:-1]]:
        click.echo(f"  {line}")


def _list_footer(results: Results, comparison: Comparison) -> Iterator[tuple[str, str]]:
    asked, timed = results.matrix, results.timed.matrix
    specs = [cell_spec(timed, row, NO_FAULTS, timed.seed) for row in timed.rows]
    if asked.question:
        yield "asked", asked.question
    if asked.about:
        yield "setup", asked.about
    yield "tested", _describe_runs(timed, specs)
    for model in describe_models(specs):
        yield "model", model
    for hazard in () if asked.answer else comparison.list_hazards():
        if hazard.command:
            yield "to see it", hazard.command
    if command := _format_confirmation(results.timed, comparison):
        yield "confirm", command


def _describe_runs(matrix: Matrix, specs: list[Spec]) -> str:
    workloads = join_words(list(dict.fromkeys(spec.workload for spec in specs)))
    nodes = join_words(list(dict.fromkeys(str(spec.nodes) for spec in specs)))
    cell = "each standard failure" if matrix.failures else "each cell"
    runs = f"{format_count(matrix.seeds, 'run')} of {cell}"
    return f"--system {matrix.system} --workload {workloads} --nodes {nodes}: {runs}"


def _format_confirmation(results: Results, comparison: Comparison) -> str:
    """Return the command that repeats the run behind the answer on the product that the system models."""
    releases = registry.load("systems", results.matrix.system).releases
    cell = comparison.find_leading_cell()
    if releases is None or cell is None or not registry.is_simulated(results.matrix.backend):
        return ""
    products = [
        name
        for name, other in registry.load_available("systems")
        if other.releases is releases and other.programs
    ]
    runs = [
        run["dir"]
        for run in Table(results.folder).read_rows()
        if (run["row"], run["nemesis"]) == (cell.row, cell.nemesis) and run["dir"]
    ]
    return (
        shlex.join(["chaos", "replay", shorten_path(runs[0]), "--system", products[0]])
        if runs and products
        else ""
    )
