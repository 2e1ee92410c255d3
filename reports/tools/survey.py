"""The table of workloads against faults that begins the summary of an adapter's search, and its suite."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from pathlib import Path

from ...harness.api.errors import UserError
from ...harness.api.formatting import format_count, shorten_path
from ...harness.campaign.ci.suite import OWN_FILE, find_suite_file
from ...harness.tools.explore.cells import Cell
from ...harness.tools.explore.results import WrittenSuite
from ...harness.tools.explore.triggers import format_flags
from ..advice import replace_control_characters


def build_table(cells: Sequence[Cell]) -> list[list[str]]:
    """Return the heading, and a row for each workload."""
    faults = list(dict.fromkeys(each.fault for each in cells))
    rows: dict[str, dict[str, str]] = {}
    for cell in (each for each in cells if not each.is_trial):
        rows.setdefault(cell.workload, dict.fromkeys(faults, "not run"))[cell.fault] = (
            f"({cell.status})" if _is_unexplained(cell) else cell.status
        )
    return [["workload", *faults], *([name, *row.values()] for name, row in rows.items())]


def _is_unexplained(cell: Cell) -> bool:
    return cell.status == "failed" and cell.has_faults and cell.control != "passed"


def list_notes(cells: Sequence[Cell]) -> Iterator[str]:
    """Yield the options that provoke failures, and the reasons why runs have no verdict."""
    if any(map(_is_unexplained, cells)):
        yield "(failed): the fault is not blamed, because the run has not passed without it"
    yield from (f"{each.workload}: {each.trigger}" for each in cells if each.trigger)
    reduced: dict[tuple[str, str], list[str]] = {}
    for cell in (each for each in cells if each.without and not each.is_trial):
        reduced.setdefault((cell.workload, format_flags(cell.without)), []).append(cell.fault)
    for (workload, flags), faults in reduced.items():
        yield f"{workload} ({', '.join(faults)}) ran with {flags}"
    for cell in (each for each in cells if each.reason):
        what = f"{cell.workload} cannot run" if cell.status == "not run" else f"{cell.workload}, {cell.fault}"
        place = f" ({shorten_path(cell.folder)})" if cell.folder else ""
        yield replace_control_characters(f"{what}: {cell.reason.splitlines()[0]}{place}")
    if left := sum(each.is_missing for each in cells):
        yield f"the search ended before {left} of the short runs: continue it with --resume"


def format_survey(cells: Sequence[Cell]) -> str:
    table = build_table(cells)
    widths = [max(map(len, column)) for column in zip(*table, strict=True)]
    return "\n".join(
        [*("  ".join(map(str.ljust, row, widths)).rstrip() for row in table), *list_notes(cells)]
    )


def describe_suite(suite: WrittenSuite) -> str:
    """Say how many tests a suite has, and whether a second seed has confirmed them."""
    if not suite.tests:
        return "no tests, because all are omitted"
    tests = format_count(suite.tests, "test")
    if suite.confirmed < suite.tests:
        return f"{tests}, of which {suite.confirmed} passed with two seeds: --resume confirms the others"
    return f"{tests}, which passed with two seeds" + ("" if suite.is_settled else "; --resume may add more")


def format_adoption(suite: WrittenSuite) -> str:
    """Return the command that makes a suite the project's own, and replaces no other."""
    path = shlex.quote(shorten_path(suite.path))
    try:
        own = find_suite_file(None, Path())
    except UserError:
        return f"cp {path} {OWN_FILE} && chaos ci"
    return f"chaos ci {path}  # then copy its tests to {own}"


def format_suite(suite: WrittenSuite) -> str:
    lines = [f"suite  {shorten_path(suite.path)} has {describe_suite(suite)}"]
    lines += [replace_control_characters(f"       it {sentence}") for sentence, _ in suite.omissions]
    return "\n".join([*lines, f"adopt  {format_adoption(suite)}"] if suite.tests else lines)
