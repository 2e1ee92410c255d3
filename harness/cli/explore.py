"""`chaos explore`: a search for anomalies that is guided by the states it reaches."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import Any

import click

from ..api.errors import UserError
from ..api.settings import ANY
from ..campaign.definition import Test
from ..campaign.engine import Budget, Engine
from ..campaign.executors import LOCAL
from ..campaign.explore.branching.start import find_reason_against_branching, run_branching_search
from ..campaign.explore.search import Exploration, Search
from ..campaign.journal import Journal, is_journal_of_runs
from ..campaign.process_pool import ProcessPool
from ..campaign.resolution import build_test_from_user_options
from ..run import store
from ..run.random_settings import mark_random_settings
from . import options
from .exploration import BAR_WIDTH, draw_search_progress, report_exploration, write_report_if_invalid  # noqa: F401
from .help_sections import SectionedCommand
from .progress import Progress
from .unused_options import warn_about_ineffective_flags

BRANCHING_DEFAULTS = Test(nemesis=ANY, time_limit_ms=60_000)
DEFAULT_TEST = Test(nemesis="partition+kill+pause", time_limit_ms=30_000)
"""The defaults of `--strategy mutate`."""


@click.command("explore", cls=SectionedCommand)
@options.with_test_options(BRANCHING_DEFAULTS, without=("seeds", "expect", "situations", "episodes"))
@click.option("--budget", default="10m", show_default=True, help="Wall-clock time limit.")
@click.option(
    "--runs",
    type=click.IntRange(min=1),
    help="Maximum number of runs. The branches from one checkpoint count as one run.",
)
@click.option("--cores", type=click.IntRange(min=1), help="Number of parallel runs.  [default: all cores]")
@click.option(
    "--strategy",
    type=click.Choice(["branch", "mutate"]),
    help="Branch simulations at new states, or mutate whole schedules.  [default: branch, if the test allows it]",
)
@click.option(
    "--executor",
    default=LOCAL,
    show_default=True,
    help="Where to run the branches: local or dask://host:port.",
)
@click.option(
    "--keep",
    type=click.Path(path_type=Path),
    metavar="FOLDER",
    help="Save the schedules that increased coverage in this directory.",
)
@click.option(
    "--out",
    type=click.Path(path_type=Path),
    default=store.DEFAULT_ROOT,
    show_default=True,
    help="Parent directory for the first run that shows each anomaly.",
)
@options.add_journal_option
@options.add_json_option
@options.add_debug_option
def command(
    given: dict[str, Any],
    budget: str,
    runs: int | None,
    cores: int | None,
    keep: Path | None,
    out: Path,
    journal: Path | None,
    as_json: bool,
    strategy: str | None = None,
    executor: str = LOCAL,
) -> int:
    """Search for anomalies until the budget is spent: keep a checkpoint of a simulation whenever it reaches a
    new state, and try many short continuations from the rarest states.

    The nemesis limits the kinds of fault. Settings that you have not set are varied within the same guarantees. A
    test that cannot be branched, such as one on a real cluster, is searched by mutating fault schedules, by
    default those of partition+kill+pause for 30 s.

    The command prints the growth of coverage, the situations (coverage points) that were never reached, the anomalies
    found, and the verdict as its last line. The exit code is 1 if it found an anomaly. It is 3 if every run was
    inconclusive, or if no mutated run reached the situations that the nemesis targets.
    """
    is_branching = _should_branch(given, strategy, journal)
    test = build_test_from_user_options(given, BRANCHING_DEFAULTS if is_branching else DEFAULT_TEST)
    spec = mark_random_settings(options.print_chosen_defaults(test).to_run_spec())
    limit = Budget(options.parse_duration_ms(budget, "--budget") / 1000, runs)
    with Progress(quiet=as_json, budget_s=limit.remaining_seconds) as progress:
        observe = partial(draw_search_progress, progress)
        if is_branching:
            exploration = run_branching_search(
                spec,
                limit,
                root=out.resolve(),
                executor=executor,
                cores=cores,
                journal=journal,
                observe=observe,
            )
        else:
            warn_about_ineffective_flags("--executor", "with --strategy mutate")
            engine = Engine(
                ProcessPool(cores, of_command=True),
                root=out.resolve(),
                after=write_report_if_invalid,
                budget=limit,
                journal=None if journal is None else Journal(journal),
                reaching=True,
            )
            exploration = Search(spec, engine, observe).run()
    if keep is not None:
        _save_novel_schedules(keep, exploration)
    return report_exploration(exploration, spec, as_json)


def _should_branch(given: dict[str, Any], strategy: str | None, journal: Path | None) -> bool:
    """Return True for the branching search. Print the reason if the other one is chosen in its place."""
    if strategy == "mutate":
        return False
    reason = find_reason_against_branching(
        build_test_from_user_options(given, BRANCHING_DEFAULTS).test.to_run_spec()
    )
    if not reason and journal is not None and is_journal_of_runs(journal):
        reason = f"{journal} is the journal of a search that mutates schedules"
    if reason and strategy == "branch":
        raise UserError(f"--strategy branch: {reason}: use --strategy mutate")
    if reason:
        click.echo(f"chaos: using --strategy mutate, because {reason}", err=True)
    return not reason


def _save_novel_schedules(folder: Path, exploration: Exploration) -> None:
    try:
        folder.mkdir(parents=True, exist_ok=True)
        for kept in exploration.kept:
            path = folder / f"{kept.run_number:06}-seed-{kept.spec.seed}.json"
            path.write_bytes(store.encode_pretty_json(kept.spec.schedule or kept.spec))
    except OSError as error:
        raise UserError(f"cannot write to {folder}: {error.strerror}") from None
