"""Runs the `[[programs]]` entries of a suite for `chaos ci`, and reports each search as a test."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from ...reports import program_search as report
from ..api.errors import UserError
from ..api.formatting import shorten_path
from ..campaign.ci.run import SuiteTestResult, explain_not_run, make_untested
from ..campaign.ci.suite import Suite, split_command
from ..campaign.crash_states.programs.results import ProgramTest
from ..campaign.engine import Budget, Engine
from ..run.planning.config_parsing import convert_config_data_to_type, parse_duration_ms
from .ci_audits import OUTCOMES
from .programs import DEFAULT_TIMEOUT, build_program_test, run_search


class _Entry(msgspec.Struct, frozen=True, kw_only=True, rename="kebab", forbid_unknown_fields=True):
    """The keys are the options of `chaos explore` for a program."""

    name: str
    command: str | tuple[str, ...]
    checks: tuple[str, ...]
    setup: str = ""
    test_timeout: str | float = DEFAULT_TIMEOUT
    budget: str | float = "10m"
    seed: int = 0
    set: dict[str, Any] = {}


class Program(NamedTuple):
    name: str
    test: ProgramTest
    budget_s: float


def load_suite_programs(suite: Suite, path: Path) -> list[Program]:
    """Return the test of each entry, whose commands run in the suite's directory. Raises `UserError`."""
    names = [
        *(test.name for test in suite.tests),
        *(each.get("name") for each in (*suite.audits, *suite.compose)),
    ]
    programs = []
    for number, given in enumerate(suite.programs):
        at = f"programs[{number}]"
        try:
            programs.append(_parse_entry(given, at, path.parent.resolve()))
        except UserError as error:
            raise UserError(f"{path}: {error}") from None
        if programs[-1].name in names:
            raise UserError(f"{path}: {at}: another test is named '{programs[-1].name}' too")
        names.append(programs[-1].name)
    return programs


def _parse_entry(given: dict[str, Any], at: str, directory: Path) -> Program:
    entry = convert_config_data_to_type(given, _Entry, at)
    command = split_command(entry.command, at) if isinstance(entry.command, str) else entry.command
    if not (command and entry.checks):
        raise UserError(f"{at}: 'command' and 'checks' must not be empty")
    options = {"--seed": entry.seed, "--set": entry.set}
    try:
        test = build_program_test(
            options, tuple(command), entry.setup, entry.checks, str(entry.test_timeout), directory
        )
        return Program(entry.name, test, parse_duration_ms(str(entry.budget), "budget") / 1000)
    except UserError as error:
        raise UserError(f"{at}: {error}") from None


def run_suite_programs(
    programs: Sequence[Program], root: Path, cores: int | None, engine: Engine, *, quiet: bool
) -> Iterator[SuiteTestResult]:
    """Run the searches, each with what remains of the suite's budget at most."""
    for program in programs:
        if engine.stop_reason:
            yield make_untested(program.name, explain_not_run(engine))
            continue
        try:
            yield _run_program(program, root, cores, engine, quiet=quiet)
        except UserError as error:
            # A program that fails without a fault must not cost the results of the other tests.
            yield make_untested(program.name, str(error))


def _run_program(
    program: Program, root: Path, cores: int | None, engine: Engine, *, quiet: bool
) -> SuiteTestResult:
    left_s = engine.budget.remaining_seconds
    budget = Budget(program.budget_s if left_s is None else min(program.budget_s, left_s))
    result = run_search(program.test, budget, root, cores, quiet=quiet, fail_fast=engine.fail_fast)
    engine.interrupted = result.interrupted
    _, outcome = report.describe_outcome(result)
    return SuiteTestResult(
        name=program.name,
        outcome=OUTCOMES[result.verdict],
        reason="; ".join([outcome, *map(report.format_title, result.found)]),
        asked=result.states + result.errors,
        runs=result.states + result.injected_errors,
        found=dict(Counter(finding.kind for finding in result.found)),
        failures=(),
        seconds=result.seconds,
        notes=(
            *(f"reproduce {each.kind}: {report.format_replay_command(each)}" for each in result.found),
            *result.warnings,
            *report.list_notes(result),
            *([f"report: {shorten_path(result.page)}"] if result.page else []),
        ),
    )
