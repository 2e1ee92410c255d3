"""`chaos ci`: run the test suite defined in chaos.toml or [tool.chaos], as a check in continuous
integration.
"""

from __future__ import annotations

import dataclasses
import os
import time
from collections import Counter
from collections.abc import Iterable
from functools import partial
from pathlib import Path

import click
import msgspec
from click.core import ParameterSource

from ...reports.hooks import report_or_remove, try_write_report, write_unless_valid
from ..api import registry
from ..api.errors import UserError
from ..api.formatting import shorten_path
from ..api.results import Verdict
from ..api.spec import Spec
from ..campaign.ci import corpus, run, suite
from ..campaign.ci.searches import run_search_of_test
from ..campaign.engine import Budget
from ..campaign.exit_codes import INTERRUPTED, INVALID, UNKNOWN, VALID
from ..campaign.limits import Limit
from ..campaign.process_pool import ProcessPool
from ..campaign.runs import RunLine
from ..campaign.shard import Shard
from ..campaign.shrink.case import Case, count_operations, replace_spec_fields
from ..campaign.shrink.search import DEFAULT_MAX_RUNS, RUNS_PER_PROCESS, Search
from ..run.planning.plan import resolve_plan
from ..run.stored import store
from ..run.stored.build_id import hash_build
from ..run.stored.outcome import Outcome
from . import options
from .ci_adapters import fit_test, search_adapter
from .ci_audits import load_suite_audits, run_suite_audits
from .ci_compose import load_suite_projects, run_suite_projects
from .ci_programs import load_suite_programs, run_suite_programs
from .help_sections import SectionedCommand
from .output import print_models
from .output_files import prepare_output_files
from .progress import Progress
from .series_options import SeriesOptions, report_start_errors, with_series_options
from .unused_options import print_warning

COLOURS = {run.PASSED: "green", run.FAILED: "red", run.UNKNOWN: "yellow"}
SHRINK_S = 60.0


@click.command(
    "ci",
    cls=SectionedCommand,
    sections={"Suite": "--record", "Output": "--summary --html"},
)
@click.argument("file", required=False, type=click.Path(path_type=Path))
@click.option("--record", is_flag=True, help="Shrink each new failure and add it to the regression corpus.")
@click.option("--summary", type=click.Path(path_type=Path), metavar="FILE", help="Write a Markdown summary.")
@click.option(
    "--html", type=click.Path(path_type=Path), metavar="FILE", help="Write an HTML index of the failures."
)
@with_series_options(
    "ci",
    notes={"--shard": "The parts divide the tests.", "--junit": "Each test is a test case."},
    defaults={
        "--jobs": "from the file, or all cores",
        "--budget": "from the file, or unlimited",
        "--seed": "that of each test",
        "--out": "from the file, or chaos-runs beside it",
    },
)
@options.add_debug_option
def command(
    file: Path | None, record: bool, summary: Path | None, html: Path | None, series: SeriesOptions
) -> int:
    """Run the test suite in chaos.toml, or in [tool.chaos] of pyproject.toml, and exit with 0 if every test
    passes.

    Recorded failures (the regression corpus) are replayed first. On GitHub Actions, a step summary and
    annotations are also written.
    """
    started = time.monotonic()
    path = suite.find_suite_file(file, Path())
    asked = suite.load_suite(path, options.print_chosen_defaults, seed=series.seed)
    series = _apply_suite_defaults(series, asked, path)
    shard, jobs, as_json = series.shard or Shard(), series.jobs, series.as_json
    tests = run.select_tests_for_shard(asked.tests, *shard)
    # Each kind is counted separately, because a job may rely on its entries, for example by having Docker.
    audits = shard.select(load_suite_audits(asked, path))
    projects = shard.select(load_suite_projects(asked, path))
    programs = shard.select(load_suite_programs(asked, path))
    folder = path.parent / asked.corpus
    if asked.corpus != suite.CORPUS and not folder.is_dir() and not record:
        raise UserError(
            f"{path}: corpus: the directory {folder} does not exist: "
            "`chaos ci --record` creates it when it records a failure"
        )
    entries = corpus.read_regression_corpus(folder) if shard.number == 1 else []

    def show_progress(done: int, total: int, finished: RunLine) -> None:
        progress.draw_progress_line(f"{done}/{total} runs  seed {finished.seed} {finished.verdict}")

    prepare_output_files(series.junit, summary, html)
    errors: list[UserError] = []
    progress = Progress(quiet=as_json, budget_s=series.budget_s)
    with progress:
        with ProcessPool(jobs, of_command=True) as pool:
            root = series.out.resolve()
            after = partial(delete_or_report, limits=[each for test in tests for each in test.parse_limits()])
            engine = series.create_engine(pool, root=root, after=after, start_errors=[])
            gate = run.SuiteRunner(
                asked,
                tuple(fit_test(test, engine) for test in tests if test.explore is None),
                engine,
                show_progress,
                report_or_remove,
            )
            answers: list[run.SuiteTestResult] = []

            def report(results: Iterable[run.SuiteTestResult]) -> None:
                for result in results:
                    answers.append(result)
                    _print_test_result(result, progress, as_json)
                    if result.outcome == run.FAILED:
                        engine.record_failure()
                    elif not result.runs and engine.budget.is_exhausted:
                        engine.record_omission()

            report(gate.replay_regression_corpus(entries))
            report(gate.run())
            report(gate.resume_searches())
        for test in tests:
            if isinstance(test, suite.AdapterSearch):
                report([search_adapter(test, engine, series)])
            elif test.explore is not None and engine.has_failed_fast:
                report([run.make_untested(test.name, run.explain_not_run(engine))])
            elif test.explore is not None and not engine.interrupted:
                progress.draw_progress_line(f"exploring {test.name}")
                report([run_search_of_test(test, engine.budget, root, jobs, write_unless_valid)])
        report(run_suite_audits(audits, root, jobs, engine, quiet=as_json))
        report(run_suite_projects(projects, root, engine, errors, quiet=as_json))
        report(run_suite_programs(programs, root, jobs, engine, quiet=as_json))
        if record and not engine.interrupted:
            _record_failures(folder, engine.budget, jobs, tests, answers, progress, as_json)
    series.finish(engine)
    _write_ci_reports(answers, time.monotonic() - started, series.junit, summary, html)
    if as_json:
        click.echo(msgspec.json.encode({"tests": answers}).decode())
    else:
        print_models(tests)
        click.echo(_format_verdict(answers, series.shard, is_interrupted=engine.interrupted))
    if errors:
        raise errors[0]
    return report_start_errors(
        engine.start_errors, INTERRUPTED if engine.interrupted else _exit_code_of(answers)
    )


def _apply_suite_defaults(series: SeriesOptions, asked: suite.Suite, path: Path) -> SeriesOptions:
    """Take from the suite's file the options that the command line leaves out."""
    budget_s = series.budget_s
    if budget_s is None and asked.budget is not None:
        budget_s = options.parse_duration_ms(str(asked.budget), "budget") / 1000
    has_out = click.get_current_context().get_parameter_source("out") is not ParameterSource.DEFAULT
    return dataclasses.replace(
        series,
        jobs=series.jobs or asked.jobs or asked.cores,
        budget_s=budget_s,
        fail_fast=series.fail_fast or asked.fail_fast,
        junit=series.junit or (path.parent / asked.junit if asked.junit else None),
        out=series.out if has_out else path.parent / asked.out,
    )


def delete_or_report(outcome: Outcome, limits: Iterable[Limit] = ()) -> tuple[str, ...]:
    """Delete the directory of a valid run, to save disk space on CI machines. Write the report for any
    other run, and for one that exceeds one of the `limits`.
    """
    import shutil

    if outcome.folder is not None and outcome.result.verdict is Verdict.VALID:
        if (impact := outcome.result.impact) and any(limit.is_exceeded(impact) for limit in limits):
            return try_write_report(outcome.folder)[1]
        shutil.rmtree(outcome.folder, ignore_errors=True)
        return ()
    return write_unless_valid(outcome)


def _format_verdict(answers: list[run.SuiteTestResult], shard: Shard | None, *, is_interrupted: bool) -> str:
    counts = Counter(answer.outcome for answer in answers)
    outcomes = [outcome for outcome in (run.FAILED, run.UNKNOWN, run.PASSED) if counts[outcome]]
    if not outcomes and not is_interrupted:
        return (
            f"passed: nothing was tested, because {f'shard {shard}' if shard else 'the suite'} has no tests"
        )
    tally = ", ".join(f"{counts[outcome]} {outcome}" for outcome in outcomes) or "no test finished"
    if folder := next((a.unrecovered for a in answers if a.unrecovered and a.outcome == run.UNKNOWN), None):
        tally += f"; the system did not recover in run {shorten_path(folder)}"
    return f"{'interrupted' if is_interrupted else outcomes[0]}: {tally}"


def _print_test_result(answer: run.SuiteTestResult, progress: Progress, as_json: bool) -> None:
    if as_json:
        return
    progress.clear()
    outcome = click.style(f"{answer.outcome:<8}", fg=COLOURS[answer.outcome])
    click.echo(f"{outcome} {answer.name}: {'; '.join([answer.reason, *answer.notes])}")
    if answer.failures or answer.advice or answer.not_shown or answer.details:
        from ...reports.ci import format_details

        click.echo("\n".join(format_details(msgspec.to_builtins(answer), "  ")))


def _record_failures(
    folder: Path,
    budget: Budget,
    max_cores: int | None,
    tests: tuple[suite.Test, ...],
    answers: list[run.SuiteTestResult],
    progress: Progress,
    as_json: bool,
) -> None:
    by_name = {test.name: test for test in tests}
    for answer in answers:
        test = by_name.get(answer.name)
        if test is None or not answer.failures or not answer.failures[0].unexpected:
            continue
        if not registry.is_simulated(test.backend):
            print_warning(
                f"test '{test.name}': --record has no effect with on = \"{test.backend}\": "
                "use `chaos shrink` to export the failure as a pytest file"
            )
            continue
        failed = answer.failures[0].run
        found = next(each for each in failed.anomalies if each.name in answer.failures[0].unexpected)
        spec = test.to_run_spec(failed.seed)
        failing = spec if test.explore is None else _read_spec_of_stored_run(failed)
        plan = resolve_plan(failing)
        case = Case(
            replace_spec_fields(
                plan.spec, schedule=plan.schedule, nemesis="none", settings={**failing.settings, **plan.drawn}
            ),
            count_operations(failed),
        )
        seconds = SHRINK_S if budget.remaining_seconds is None else min(SHRINK_S, budget.remaining_seconds)
        if seconds <= 0:
            click.echo(
                f"chaos: {answer.name}: the failure was not recorded, because the time budget is spent: "
                "run `chaos ci --record` with a larger --budget",
                err=True,
            )
            continue
        progress.draw_progress_line(f"shrinking {answer.name}")
        with ProcessPool(max_cores, RUNS_PER_PROCESS, of_command=True) as cores:
            shrunk = Search(cores, found.name, Budget(seconds, DEFAULT_MAX_RUNS)).run(case)
        entry = corpus.Entry(
            anomaly=found.name,
            test=answer.name,
            summary=found.summary,
            spec=shrunk.case.spec,
            asked=spec,
            build=hash_build(),
        )
        path = corpus.write_corpus_entry(folder, entry)
        progress.clear()
        if not as_json:
            click.echo(f"recorded {path}: {shrunk.final_size}")


def _read_spec_of_stored_run(finished: RunLine) -> Spec:
    assert finished.dir is not None
    folder = Path(finished.dir)
    return replace_spec_fields(store.read_run_spec(folder), schedule=store.read_fault_schedule(folder))


def _write_ci_reports(
    answers: list[run.SuiteTestResult],
    seconds: float,
    junit: Path | None,
    summary: Path | None,
    html: Path | None,
) -> None:
    from ...reports import ci as reports

    encoded = [msgspec.to_builtins(answer) for answer in answers]
    try:
        if junit is not None:
            junit.write_bytes(reports.render_junit_xml(encoded))
        if summary is not None:
            summary.write_text(reports.render_markdown_summary(encoded, seconds), encoding="utf-8")
        if html is not None:
            reports.write_html_index_of_test_results(html, encoded, seconds)
        step = os.environ.get("GITHUB_STEP_SUMMARY")
        if step:
            with Path(step).open("a", encoding="utf-8") as file:
                file.write(
                    reports.render_github_step_summary(encoded, seconds, reports.SUMMARY_BYTES - file.tell())
                )
    except OSError as error:
        raise UserError(f"cannot write {error.filename}: {error.strerror}") from None
    if os.environ.get("GITHUB_ACTIONS") == "true":
        for line in reports.render_github_annotations(encoded):
            click.echo(line)


def _exit_code_of(answers: list[run.SuiteTestResult]) -> int:
    outcomes = {answer.outcome for answer in answers}
    if run.FAILED in outcomes:
        return INVALID
    return UNKNOWN if run.UNKNOWN in outcomes else VALID
