"""The table of workloads against faults with which the search of an adapter ends."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from ..harness.api.formatting import shorten_path
from ..harness.campaign.explore.search import Cell
from ..harness.campaign.explore.triggers import format_flags
from .advice import replace_control_characters


def build_table(cells: Sequence[Cell]) -> list[list[str]]:
    """Return the heading, and a row for each workload."""
    faults = list(dict.fromkeys(each.fault for each in cells))
    rows: dict[str, dict[str, str]] = {}
    for cell in (each for each in cells if not each.is_trial):
        rows.setdefault(cell.workload, dict.fromkeys(faults, "not run"))[cell.fault] = cell.status
    return [["workload", *faults], *([name, *row.values()] for name, row in rows.items())]


def list_notes(cells: Sequence[Cell]) -> Iterator[str]:
    """Yield the options that provoke failures, and the reasons why runs have no verdict."""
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
    if left := sum(each.status == "not run" and not each.reason for each in cells):
        yield f"the search ended before {left} of the short runs: continue it with --resume"


def format_survey(cells: Sequence[Cell]) -> str:
    table = build_table(cells)
    widths = [max(map(len, column)) for column in zip(*table, strict=True)]
    return "\n".join(
        [*("  ".join(map(str.ljust, row, widths)).rstrip() for row in table), *list_notes(cells)]
    )
