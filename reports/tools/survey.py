"""The table of workloads against faults that begins the summary of an adapter's search, and its suite."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Sequence
from pathlib import Path

from ...harness.api.errors import UserError
from ...harness.api.text.formatting import format_count, shorten_path
from ...harness.campaign.ci.suite import OWN_FILE, find_suite_file
from ...harness.files.first_error import PORT_IN_USE
from ...harness.tools.explore.cells import BUSY, FAILOVERS, NO_FAILOVER, Cell
from ...harness.tools.explore.results import WrittenSuite
from ...harness.tools.explore.triggers import format_flags
from ..advice import replace_control_characters


def build_table(cells: Sequence[Cell]) -> list[list[str]]:
    """Return the heading, and a row for each workload. A dash marks a run that is not planned."""
    faults = sorted(dict.fromkeys(cell.fault for cell in cells), key=lambda fault: fault == BUSY)
    rows: dict[str, dict[str, str]] = {}
    for cell in (cell for cell in cells if not cell.is_trial):
        rows.setdefault(cell.workload, dict.fromkeys(faults, "-"))[cell.fault] = _format_status(cell)
    return [["workload", *faults], *([name, *row.values()] for name, row in rows.items())]


def _format_status(cell: Cell) -> str:
    if cell.is_omitted:
        return "omitted"
    if cell.lacks_only_failover:
        return "no failover"
    return f"({cell.status})" if _is_unexplained(cell) else cell.status


def _is_unexplained(cell: Cell) -> bool:
    return cell.has_failed and cell.has_faults and cell.control != "passed" and not cell.lacks_only_failover


def list_notes(cells: Sequence[Cell]) -> Iterator[str]:
    """Yield the options that provoke failures, and the reasons why runs have no verdict."""
    if any(map(_is_unexplained, cells)):
        yield "(failed): the fault is not blamed, because the run has not passed without it"
    if any(cell.is_omitted for cell in cells):
        yield "omitted: not run, because the workload fails without faults"
    replaced = {cell.fault for cell in cells if cell.has_takeover or NO_FAILOVER in cell.findings}
    remarks = {cell.fault: cell.failover for cell in cells if cell.failover and cell.fault in FAILOVERS}
    yield from (f"{fault}: {remark}" for fault, remark in remarks.items() if fault not in replaced)
    yield from (f"{each.workload}: {each.trigger}" for each in cells if each.trigger)
    reduced: dict[tuple[str, str], list[str]] = {}
    for cell in (each for each in cells if each.without and not each.is_trial):
        reduced.setdefault((cell.workload, format_flags(cell.without)), []).append(cell.fault)
    for (workload, flags), faults in reduced.items():
        yield f"{workload} ({', '.join(faults)}) ran with {flags}"
    for cell in (each for each in cells if each.reason):
        what = f"{cell.workload} cannot run" if cell.status == "not run" else f"{cell.workload}, {cell.fault}"
        place = f" ({shorten_path(cell.folder)})" if cell.folder else ""
        yield replace_control_characters(f"{what}: {_summarize(cell.reason)}{place}")
    if any(re.search(PORT_IN_USE, cell.reason, re.IGNORECASE) for cell in cells):
        yield "if the server listens on a port that chaos does not choose, declare it in `fixed_ports`"
    if any(cell.fault == BUSY for cell in cells):
        yield f"{BUSY}: up to ten quick kills, while the clients write as fast as they can"
    if left := sum(each.is_missing for each in cells):
        yield f"the search ended before {left} of the short runs: continue it with --resume"


def _summarize(reason: str) -> str:
    """Return the first line of a reason, and the last line of the log that it introduces."""
    first, *rest = reason.splitlines()
    log = [line.strip() for line in rest if line.strip() and not line.startswith("note: ")]
    return f"{first} {log[-1]}" if log and first.endswith(":") else first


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
        return f"{tests}, of which {suite.confirmed} passed with two seeds"
    return f"{tests}, which passed with two seeds" + ("" if suite.is_settled else ", but may still change")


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
    for state, bugs in (("not tested", suite.known_bugs), ("still tested", suite.tested_bugs)):
        for summary, command in bugs:
            lines += [replace_control_characters(f"known  and {state}: {summary}"), f"       {command}"]
    if not suite.is_confirmed:
        lines.append(f"next   {suite.resume}  # confirms the suite")
    elif suite.tests:
        lines.append(f"adopt  {format_adoption(suite)}")
    return "\n".join(lines)
