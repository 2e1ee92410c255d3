"""`chaos compare RUN RUN`: show how the settings and results of two stored runs differ."""

from __future__ import annotations

from itertools import groupby
from pathlib import Path

import click
import msgspec

from ...reports.run_summary import Difference, find_differences_between_runs, read_run_summary
from ...reports.trade_offs import Entry, format_trade_offs
from ..api.text.formatting import join_names_as_english_list
from ..run.stored import store
from . import options


@click.command("compare")
@click.argument("first", type=click.Path(path_type=Path))
@click.argument("second", type=click.Path(path_type=Path))
@click.option("--metrics", is_flag=True, help="Also compare the checkers' metrics, such as latencies.")
@options.add_json_option
@options.add_debug_option
def command(first: Path, second: Path, metrics: bool, as_json: bool) -> int:
    """Print the options, settings and results that differ between two run directories, and what each run
    lost and cost.
    """
    directories = [store.find_run_directory(run) for run in (first, second)]
    summaries = [read_run_summary(directory) for directory in directories]
    for directory, summary in zip(directories, summaries, strict=True):
        for problem in summary.problems:
            click.echo(f"chaos: {directory}: {problem}", err=True)
    differences = [
        each for each in find_differences_between_runs(*summaries) if metrics or each.section != "Metrics"
    ]
    impacts = [each.impact for each in summaries]
    if as_json:
        runs = [str(directory) for directory in directories]
        click.echo(
            msgspec.json.encode({"runs": runs, "differences": differences, "impact": impacts}).decode()
        )
    else:
        click.echo(f"first:  {directories[0]}\nsecond: {directories[1]}")
        _print_differences_between_runs(differences)
        for line in format_trade_offs(list(map(Entry.of_run, ("first", "second"), impacts)), "run"):
            click.echo(line)
    return 0


def _print_differences_between_runs(differences: list[Difference]) -> None:
    if not differences:
        click.echo("The runs have the same options, settings and results.")
    width = max((len(each.name) for each in differences), default=0)
    for section, group in groupby(differences, key=lambda each: each.section):
        click.echo(f"\n{section}")
        for each in group:
            first, second = (
                "(none)" if value is None else value or '""' for value in (each.first, each.second)
            )
            click.echo(f"  {each.name:<{width}}  {first} -> {second}")
    if differences:
        sections = dict.fromkeys(each.section.lower() for each in differences)
        click.echo(f"\nThe runs differ in their {join_names_as_english_list(list(sections))}.")
