"""Runs the `[[compose]]` entries of a suite for `chaos ci`, and reports each checklist as a test."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from ...reports.hooks import write_unless_valid
from ..api.errors import UserError
from ..api.formatting import shorten_path
from ..campaign.ci.run import SuiteRunner, SuiteTestResult, explain_not_run, make_untested
from ..campaign.ci.suite import Suite, Test, split_command
from ..campaign.engine import Engine
from ..campaign.process_pool import ProcessPool
from ..run.planning.config_parsing import convert_config_data_to_type
from .ci_audits import OUTCOMES

if TYPE_CHECKING:
    from ..compose.request import Subject


def load_suite_projects(suite: Suite, path: Path) -> list[tuple[str, Subject]]:
    """Resolve the project of each entry, and return it with the entry's name. Raises `UserError`."""
    if not suite.compose:
        return []
    # Imported here, because most suites have no Compose project.
    from ..compose.request import Request, Subject
    from ..compose.series import Series

    projects: dict[str, Subject] = {}
    for number, given in enumerate(suite.compose):
        at = f"compose[{number}]"
        entry = dict(given)
        name = entry.pop("name", None)
        try:
            if not isinstance(name, str):
                raise UserError(f"{at}: 'name' is missing")
            if name in projects or any(test.name == name for test in suite.tests):
                raise UserError(f"{at}: another test is named '{name}' too")
            if isinstance(entry.get("command"), str):
                entry["command"] = split_command(entry["command"], at)
            projects[name] = Subject(convert_config_data_to_type(entry, Request, at), path.parent)
            projects[name].validate()
            if projects[name].request.is_series:
                Series(projects[name])
        except UserError as error:
            raise UserError(f"{path}: {error}") from None
    return list(projects.items())


def run_suite_projects(
    projects: Sequence[tuple[str, Subject]],
    root: Path,
    engine: Engine,
    errors: list[UserError],
    *,
    quiet: bool,
) -> Iterator[SuiteTestResult]:
    """Run the checklists, each with what remains of the suite's budget at most.

    The error of a project that does not work is added to `errors`, so that the other results are reported.
    """
    for name, subject in projects:
        if engine.stop_reason:
            yield make_untested(name, explain_not_run(engine))
            continue
        try:
            if subject.request.is_series:
                yield from _run_series(name, subject, root, engine, quiet=quiet)
            else:
                yield _run_project(name, subject, root, engine, quiet=quiet)
        except UserError as error:
            errors.append(UserError(f"{name}: {error}"))
            yield make_untested(name, str(error))


def _run_series(
    name: str, subject: Subject, root: Path, engine: Engine, *, quiet: bool
) -> list[SuiteTestResult]:
    """Run an entry with a nemesis or a schedule. With `vary`, each cell of the table is a test."""
    from ..compose.series import Series
    from .compose_series import observe_project

    series = Series(subject)
    observe_project(series, root, quiet=quiet)
    start = Test(name=name, seeds=subject.request.seeds)
    tests = [
        msgspec.structs.replace(
            test,
            name=f"{name} ({', '.join(filter(None, [row, nemesis]))})",
            settings={**test.settings, **changes},
        )
        for row, changes in series.variants.items()
        for nemesis in series.nemeses or [""]
        for test in [series.build(start, nemesis)]
    ] or [series.build(start)]
    with ProcessPool(subject.jobs, of_command=True) as pool:
        own = Engine(
            pool, root=root, after=write_unless_valid, budget=engine.budget, fail_fast=engine.fail_fast
        )
        results = SuiteRunner(Suite(tests=tuple(tests)), tuple(tests), own).run()
    engine.interrupted = own.interrupted
    return results


def _run_project(name: str, subject: Subject, root: Path, engine: Engine, *, quiet: bool) -> SuiteTestResult:
    from ...reports.compose_text import list_remarks
    from .compose import run_checklist

    summary = run_checklist(
        subject, root, quiet=quiet, command="chaos ci", limit_s=engine.budget.remaining_seconds
    )
    engine.interrupted = summary.interrupted
    findings = [group for group in summary.findings if not group.is_accepted]
    tried = sum(bool(row.run) for row in summary.scenarios)
    return SuiteTestResult(
        name=name,
        outcome=OUTCOMES[summary.verdict],
        reason=summary.headline,
        asked=len(summary.scenarios) - summary.count("unavailable"),
        runs=tried,
        found=dict(Counter(group.finding.anomaly for group in findings)),
        failures=(),
        seconds=summary.seconds,
        notes=(
            *(f"reproduce {group.scenario}: chaos replay {shorten_path(group.run)}" for group in findings),
            *summary.coverage,
            *list_remarks(summary),
            f"report: {shorten_path(summary.report)}",
        ),
    )
