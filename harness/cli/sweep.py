"""`chaos sweep`: run configurations × nemeses × seeds and tabulate the anomalies."""

from __future__ import annotations

from collections.abc import Callable, Container, Mapping
from pathlib import Path
from typing import Any, TypeVar

import click
import msgspec
from click.core import ParameterSource

from ...reports.junit import Case
from ...reports.series_junit import list_cell_cases
from ..api.errors import StartError, UserError
from ..api.formatting import format_duration, shorten_path
from ..campaign.decision import EXIT_CODES
from ..campaign.engine import NOT_STARTED, Budget
from ..campaign.executors import LOCAL, create_executor
from ..campaign.exit_codes import BAD_INPUT, INTERRUPTED, INVALID, UNKNOWN, VALID
from ..campaign.resolution import build_test_from_user_options
from ..campaign.runs import RunLine
from ..campaign.shard import Shard
from ..campaign.sweep import folder as sweeps
from ..campaign.sweep import matrix
from ..campaign.sweep.answer import COMMON_MEASURES, reject_misspelled
from ..campaign.sweep.cells import Cell, group_unshown
from ..campaign.sweep.experiment import describe_experiment, list_unused_options
from ..campaign.sweep.figures import LOST, get_column
from ..campaign.sweep.study import answer_matrix
from ..campaign.sweep.table import Table
from ..campaign.sweep.trade_off import quote_rows
from ..campaign.tally import merge_verdicts
from . import options
from .help_sections import SectionedCommand
from .output import describe_models, print_models
from .progress import Progress
from .series_options import SeriesOptions, report_start_errors, with_series_options
from .unused_options import print_warning, warn_about_ineffective_flags

LIST = "list"
ALL = "all"
RESUME_COMPATIBLE_OPTIONS = ("where", "jobs", "budget", "fail_fast", "junit", "as_json", "debug")
MATRIX_DEFINED_OPTIONS = frozenset({"workload", "schedule", "vary"})
"""Options that conflict with `--matrix`, because the matrix defines them."""
DEFAULT_MATRIX = matrix.Matrix(name="sweep", nemeses=("none",), rows=())

F = TypeVar("F", bound=Callable[..., Any])


def add_sweep_options(command: F) -> F:
    """Add the options that `chaos sweep` and `chaos study` share."""
    for option in reversed(
        (
            options.with_test_options(
                DEFAULT_MATRIX,
                without=("episodes",),
                told={
                    "nemesis": (
                        "Nemeses to compare, one per column, such as kill,partition+kill. "
                        "Repeat the option to add columns."
                    ),
                    "seeds": "Number of runs per cell.",
                    "expect": (
                        "Anomalies to expect for each configuration and nemesis that has no expectation of "
                        "its own: 'A', 'A/B' (either), 'may C' (optional) or '-' (none)."
                    ),
                    "situations": (
                        "State of the system that each combination of configuration and nemesis must reach "
                        "if it injects faults (`chaos list situations`)."
                    ),
                },
            ),
            click.option(
                "--vary",
                multiple=True,
                metavar="KEY=A,B,C",
                help="Setting values to compare, one of which can be `default`. Each combination is one row.",
            ),
            click.option(
                "--executor",
                "where",
                default=LOCAL,
                show_default=True,
                help="Where to execute the runs: local or dask://host:port.",
            ),
        )
    ):
        command = option(command)
    return command


@click.command("sweep", cls=SectionedCommand, sections={"Matrix": "--matrix --vary --nemesis"})
@click.option(
    "--matrix",
    "named",
    multiple=True,
    metavar="NAME|FILE",
    help=(
        "A bundled matrix (see `--matrix list`), `all` for every bundled matrix, or a TOML file. "
        "Other options override its values."
    ),
)
@add_sweep_options
@with_series_options(
    "sweep",
    notes={
        "--fail-fast": "That is an anomaly that its cell does not expect.",
        "--shard": "The parts divide the configurations.",
        "--resume": "With DIR, continue that sweep without repeating its options.",
        "--junit": "Each cell is a test case.",
    },
    out=sweeps.DEFAULT_ROOT,
    has_test=True,
)
@options.add_debug_option
def command(
    named: tuple[str, ...], given: dict[str, Any], vary: tuple[str, ...], where: str, series: SeriesOptions
) -> int:
    """Run every configuration under every nemesis, with many seeds each, and print the anomalies found, the
    writes lost, the outages and the latency. `chaos study` runs the same tests, but leads with the answer.

    Example: chaos sweep --workload produce --nemesis kill,partition --vary acks=0,1,all --seeds 20

    The exit code is 1 if a cell (one configuration under one nemesis) contradicts its expected result, 3 if a
    cell is inconclusive, and otherwise 0. A cell is decided like `chaos test`, except that one run with a
    verdict is enough, and that any anomaly decides a cell that has no expected result.
    """
    if named == (LIST,):
        flags = {option.opts[0] for option in click.get_current_context().command.params}
        warn_about_ineffective_flags(" ".join(flags - {"--matrix", "--debug"}), "with --matrix list")
        for name in matrix.list_bundled_sweep_definitions():
            click.echo(f"{name:<14}{matrix.load_matrix(name).about.split('. ')[0]}")
        return VALID
    if isinstance(series.resume, Path):
        reject_resume_conflicts("--resume", "resume")
        return run_and_print_sweep(series.resume.resolve(), where, series)
    if named:
        asked = [
            load_matrix_with_options(name, given)
            for name in (matrix.list_bundled_sweep_definitions() if named == (ALL,) else named)
        ]
    else:
        asked = [build_matrix_from_options(given, vary)]
    # Validate every matrix up front, because the first one may run for hours.
    for one in asked:
        matrix.validate_matrix(one)
    return run_matrices(asked, where, series)


def run_matrices(matrices: list[matrix.Matrix], where: str, series: SeriesOptions) -> int:
    """Run the shard's part of each matrix within one budget, and return the exit code."""
    matrices = _select_rows(matrices, series.shard or Shard())
    if not matrices:
        return series.report_empty_shard('{"dir":null,"cells":[]}')
    budget = Budget(series.budget_s)
    codes: list[int] = []
    cases: list[Case] = []
    for one, folder in zip(matrices, find_sweeps_to_resume(matrices, series), strict=True):
        if INTERRUPTED in codes or (codes and budget.is_exhausted) or (series.fail_fast and INVALID in codes):
            left = matrices[len(codes) :]
            click.echo(f"not started: {' '.join(f'--matrix {later.name}' for later in left)}", err=True)
            cases += [Case("all cells", later.name, "unknown", "not started") for later in left]
            codes.append(UNKNOWN)
            break
        code, cells = _run_sweep(
            folder or sweeps.create_sweep_directory(series.out.resolve(), one), where, series, budget
        )
        codes.append(code)
        cases += _list_cases(one.name, cells, code)
    series.write_junit("chaos sweep", cases)
    return next(code for code in (INTERRUPTED, INVALID, BAD_INPUT, UNKNOWN, VALID) if code in codes)


def _select_rows(matrices: list[matrix.Matrix], shard: Shard) -> list[matrix.Matrix]:
    """Divide rows rather than runs, because an expectation applies to all seeds of a cell."""
    rows = shard.select([(at, row) for at, one in enumerate(matrices) for row in one.rows])
    return [
        one if own == one.rows else msgspec.structs.replace(matrix.without_answer(one), rows=own)
        for number, one in enumerate(matrices)
        if (own := tuple(row for at, row in rows if at == number))
    ]


def find_sweeps_to_resume(matrices: list[matrix.Matrix], series: SeriesOptions) -> list[Path | None]:
    """Return the directory that `--resume` continues for each matrix. A finished command starts again."""
    if series.resume:
        folders = [sweeps.find_latest_sweep(series.out.resolve(), one) for one in matrices]
        if any(folders) and any(
            each is None or sweeps.describe_unfinished_sweep(each, sweeps.summarize_sweep(each))
            for each in folders
        ):
            return folders
        series.print_nothing_to_resume()
    return [None] * len(matrices)


def load_matrix_with_options(name: str, given: Mapping[str, Any]) -> matrix.Matrix:
    """Load a sweep definition (matrix) that comes with chaos or from a TOML file, and apply the
    command-line options to it.
    """
    _reject_conflicting_options(
        MATRIX_DEFINED_OPTIONS, "--matrix", "the matrix defines its own rows and workload"
    )
    return matrix.apply_options_to_matrix(matrix.load_matrix(name), given)


def build_matrix_from_options(given: Mapping[str, Any], vary: tuple[str, ...]) -> matrix.Matrix:
    """Build a sweep definition (matrix) from the command-line options alone, without a definition file."""
    columns = matrix.normalize_nemesis_options({"--nemesis": "none", **given})
    if "--schedule" in given:
        warn_about_ineffective_flags(
            "--nemesis", "with --schedule, which lists all the faults: remove one of them"
        )
    asked = options.print_chosen_defaults(
        build_test_from_user_options(columns, msgspec.structs.replace(DEFAULT_MATRIX, nemeses=()))
    )
    rows = matrix.combination_rows(_parse_setting_values_to_compare(vary, asked.settings))
    only = matrix.Row(name=matrix.name_configuration(asked))
    return msgspec.structs.replace(asked, name=asked.workload, rows=rows if vary else (only,))


def reject_resume_conflicts(option: str, *but: str) -> None:
    every = {parameter.name or "" for parameter in click.get_current_context().command.params}
    _reject_conflicting_options(
        every - {*but, "out", *RESUME_COMPATIBLE_OPTIONS},
        option,
        "a resumed sweep keeps its original options",
    )
    warn_about_ineffective_flags("--out", "when a sweep is resumed: it continues in its own directory")


def run_sweep_with_progress(
    folder: Path,
    where: str,
    cores: int | None,
    *,
    quiet: bool,
    budget: Budget | None = None,
    fail_fast: bool = False,
    start_errors: list[StartError] | None = None,
) -> list[Cell]:
    """Execute the remaining runs of a sweep, showing a progress line unless `quiet` is set."""
    name = sweeps.read_stored_sweep_definition(folder).name
    if where != LOCAL and click.get_current_context(silent=True):
        warn_about_ineffective_flags(
            "--jobs", "with --executor, whose workers limit the number of parallel runs"
        )
    with Progress(quiet=quiet) as progress:

        def show_progress(so_far: sweeps.Progress, run: RunLine) -> None:
            left = so_far.estimated_remaining_seconds
            estimate = "" if left is None else f"  about {format_duration(round(left) * 1000)} left"
            progress.draw_progress_line(
                f"{name}  {so_far.done}/{so_far.total} runs  seed {run.seed} {run.verdict}{estimate}"
            )

        cells = sweeps.run_sweep(
            folder,
            create_executor(where, cores),
            show_progress,
            budget=budget,
            fail_fast=fail_fast,
            start_errors=start_errors,
        )
    if warning := Table(folder).describe_releases():
        print_warning(warning)
    return cells


def run_and_print_sweep(folder: Path, where: str, series: SeriesOptions) -> int:
    """Execute the remaining runs of a sweep, print its table and return the exit code."""
    code, cells = _run_sweep(folder, where, series, Budget(series.budget_s))
    series.write_junit(
        "chaos sweep", _list_cases(sweeps.read_stored_sweep_definition(folder).name, cells, code)
    )
    return code


def _list_cases(name: str, cells: list[Cell], code: int) -> list[Case]:
    cases = list(list_cell_cases(name, cells))
    if code == BAD_INPUT:
        cases.append(Case("remaining runs", name, "unknown", NOT_STARTED))
    return cases


def _run_sweep(folder: Path, where: str, series: SeriesOptions, budget: Budget) -> tuple[int, list[Cell]]:
    errors: list[StartError] = []
    cells = run_sweep_with_progress(
        folder,
        where,
        series.jobs,
        quiet=series.as_json,
        budget=budget,
        fail_fast=series.fail_fast,
        start_errors=errors,
    )
    _print_sweep_results(folder, cells, series.as_json)
    definition = sweeps.read_stored_sweep_definition(folder)
    check_measures(definition, cells)
    code = EXIT_CODES[merge_verdicts(cell.verdict for cell in cells)]
    asked = definition.seeds * len(cells)
    code = report_start_errors(errors, code)
    if errors and sum(cell.runs for cell in cells) + len(errors) == asked:
        click.echo(f"chaos: {sweeps.describe_unfinished_sweep(folder, cells, NOT_STARTED)}", err=True)
        return code, cells
    is_interrupted = report_early_stop(folder, cells, budget, has_failed=series.fail_fast and code == INVALID)
    return INTERRUPTED if is_interrupted else code, cells


def report_early_stop(
    folder: Path,
    cells: list[Cell],
    budget: Budget,
    *,
    has_failed: bool = False,
    command: str = sweeps.RESUME_COMMAND,
) -> bool:
    """Print why a sweep is unfinished, and the command that resumes it. Return True if it was interrupted."""
    reason = (
        "stopped at the first failure" if has_failed else "the budget is spent" if budget.is_exhausted else ""
    )
    text = sweeps.describe_unfinished_sweep(folder, cells, reason or "interrupted", command)
    if text is not None:
        click.echo(f"chaos: {text}", err=True)
    return text is not None and not reason


def _reject_conflicting_options(names: Container[str], option: str, why: str) -> None:
    """Raise `UserError` if the user combined the command-line option `option` with one of the options in
    `names`, which would then be ignored.
    """
    context = click.get_current_context()
    for parameter in context.command.params:
        given = context.get_parameter_source(parameter.name or "") is ParameterSource.COMMANDLINE
        if given and parameter.name in names:
            raise UserError(f"{parameter.opts[0]} cannot be combined with {option}: {why}")


def _parse_setting_values_to_compare(
    vary: tuple[str, ...], settings: Mapping[str, Any]
) -> dict[str, list[str]]:
    found: dict[str, list[str]] = {}
    for text in vary:
        key, equals, values = text.partition("=")
        if not equals or not all(v.strip() for v in values.split(",")):
            raise UserError(f"--vary {text}: expected KEY=A,B,C, as in --vary acks=0,1,all")
        if key.strip() in found:
            raise UserError(
                f"--vary {key.strip()} is given twice: list all its values in one option, "
                "as in --vary acks=0,1,all"
            )
        found[key.strip()] = [value.strip() for value in values.split(",")]
    if both := found.keys() & settings.keys():
        raise UserError(f"{min(both)} is given with --vary and with --set: remove one of them")
    return found


def _print_sweep_results(folder: Path, cells: list[Cell], as_json: bool) -> None:
    if as_json:
        click.echo(msgspec.json.encode({"dir": str(folder), "cells": cells}).decode())
        return
    asked = sweeps.read_stored_sweep_definition(folder)
    print_tables(asked, cells)
    for cell in cells:
        if cell.lost is not None and cell.lost.value and LOST not in cell.figures:
            click.echo(
                f"{cell.row} under {cell.nemesis} lost {100 * cell.lost.value:.2g} % "
                "of the acknowledged writes"
            )
        for sentence in cell.disagreements:
            click.echo(f"{cell.row} under {cell.nemesis}: {sentence}")
        if cell.missed:
            click.echo(f"{cell.row} under {cell.nemesis} is inconclusive: {cell.missed}")
    print_sweep_models(asked)
    click.echo(f"report  {shorten_path(write_sweep_report(folder, cells))}")
    click.echo(answer_matrix(asked, cells)[-1])
    print_unshown_hazards(cells)
    for cell in [cell for cell in cells if cell.unrecovered][:1]:
        click.echo(f"unknown: {cell.row} under {cell.nemesis}: {cell.unrecovered}")


def print_tables(asked: matrix.Matrix, cells: list[Cell]) -> None:
    """Print the table of the anomalies and that of the figures, which comes first if `measures` chose it."""
    from ...reports.matrix import render_markdown_table
    from ...reports.trade_offs import format_trade_offs, list_entries

    found = render_markdown_table(msgspec.to_builtins(asked), msgspec.to_builtins(cells))
    found += "\nEach cell gives the runs with an anomaly, out of all its runs."
    costs = "\n".join(format_trade_offs(list_entries(cells), measures=asked.measures or ())).strip()
    for table in filter(None, (costs, found) if asked.measures else (found, costs)):
        click.echo(f"{table}\n")


def check_measures(asked: matrix.Matrix, cells: list[Cell]) -> None:
    """Reject a misspelled measure of the workload, whose names only its runs reveal."""
    known = dict.fromkeys(name for cell in cells for name in cell.figures)
    unmeasured = [each.name for cell in cells if cell.worst for each in cell.worst.impact.measures]
    reject_misspelled(asked.measures or (), [*known, *unmeasured, *COMMON_MEASURES])
    for name in asked.measures or ():
        if known and get_column(name) not in known:
            print_warning(f"measures: no run measured '{name}': choose from {', '.join(known)}")


def print_unshown_hazards(cells: list[Cell]) -> None:
    from ...reports.hazards import format_hazards

    for rows, hazards in sorted(group_unshown(cells).items(), key=lambda group: bool(group[0])):
        if rows:
            click.echo(f"With {quote_rows(rows)}:")
        for line in format_hazards(hazards, "  "):
            click.echo(line)


def print_sweep_models(asked: matrix.Matrix) -> None:
    print_models(matrix.cell_spec(asked, row, "none", asked.seed) for row in asked.rows)


def write_sweep_report(folder: Path, cells: list[Cell]) -> Path:
    """Write the sweep's table as an HTML page and return its path. Raises `UserError` if it cannot be
    written.
    """
    from ...reports.html import write_report
    from ...reports.matrix import write_matrix_files

    for run in dict.fromkeys(e.dir for cell in cells for e in cell.examples if e.dir is not None):
        try:
            if Path(run).exists() and not (Path(run) / "report.html").exists():
                write_report(Path(run))
        except Exception as error:
            click.echo(
                f"chaos: the report of {run} could not be written: {type(error).__name__}: {error}", err=True
            )
    try:
        asked = sweeps.read_stored_sweep_definition(folder)
        models = describe_models(matrix.cell_spec(asked, row, "none", asked.seed) for row in asked.rows)
        path: Path = write_matrix_files(
            folder,
            answer_matrix(asked, cells, list_unused_options(asked) if asked.question else ()),
            describe_experiment(asked),
            models,
            Table(folder).describe_releases(),
        )
        return path
    except OSError as error:
        raise UserError(
            f"cannot write the report of {folder}: {error.strerror}; finished runs are kept: "
            f"{sweeps.format_sweep_resume_instructions(folder)}"
        ) from None
