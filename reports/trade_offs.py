"""The tables that show what each configuration lost and what it cost, for sweeps, studies and `compare`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from ..harness.api.impact import Impact
from ..harness.campaign.sweep.cells import Cell
from ..harness.campaign.sweep.figures import LOST, READ_OUTAGE, WRITE_OUTAGE, Figure, summarize_impacts
from ..harness.campaign.sweep.trade_off import describe_faults
from .advice import replace_control_characters
from .impact import NOT_MEASURED, describe_time_scale

MAX_COLUMNS = 5
IMPACT_FIELDS = {LOST: "loss", WRITE_OUTAGE: "writes", READ_OUTAGE: "reads"}

Table = list[list[str]]
"""The headings, and then the rows."""


class Entry(NamedTuple):
    """The runs of one row of the tables. `impact` is that of any of them."""

    label: str
    runs: int
    figures: dict[str, Figure]
    impact: Impact | None

    @classmethod
    def of_run(cls, label: str, impact: Impact | None) -> Entry:
        return cls(label, 1, summarize_impacts([impact] if impact else []), impact)


def list_entries(cells: Sequence[Cell]) -> list[Entry]:
    """Return an entry for each cell that was run, with those of one nemesis next to each other."""
    nemeses = list(dict.fromkeys(cell.nemesis for cell in cells))
    return [
        Entry(
            f"{cell.row} {describe_faults(nemesis)}" if len(nemeses) > 1 else cell.row,
            cell.runs,
            cell.figures,
            cell.worst.impact if cell.worst else None,
        )
        for nemesis in nemeses
        for cell in cells
        if cell.nemesis == nemesis and cell.runs
    ]


def build_tables(entries: Sequence[Entry], heading: str = "configuration") -> list[Table]:
    """Return the figures in as many tables as their width needs, or in none if no run has any."""
    if not any(each.impact for each in entries):
        return []
    is_own = {name: figure.kind == "workload" for each in entries for name, figure in each.figures.items()}
    names = list(dict.fromkeys([*IMPACT_FIELDS, *sorted(is_own, key=is_own.__getitem__)]))
    parts = [names[start : start + MAX_COLUMNS] for start in range(0, len(names), MAX_COLUMNS)]
    return [
        [
            [heading, *part],
            *([each.label, *(_format_figure(each, name) for name in part)] for each in entries),
        ]
        for part in parts
    ]


def _format_figure(entry: Entry, name: str) -> str:
    figure = entry.figures.get(name)
    if figure is None:
        return NOT_MEASURED
    text = (
        "none" if name in IMPACT_FIELDS and not (figure.high or figure.at_least) else figure.format_median()
    )
    if span := figure.format_range():
        text += f" ({span})"
    seconds = figure.format_longest()
    if figure.largest and figure.largest < figure.high:
        text += f", up to {figure.largest:,}{seconds and f' or {seconds}'} in one fault"
    elif seconds:
        text += f", {'up to ' * (figure.runs > 1)}{seconds}"
    if figure.partial:
        text += ", partial"
    return text if figure.runs == entry.runs else f"{text}, measured in {figure.runs} of {entry.runs} runs"


def list_notes(entries: Sequence[Entry]) -> Iterator[str]:
    """Yield what a reader of the tables needs to know, each remark once."""
    impacts = [each.impact for each in entries if each.impact]
    if not impacts:
        return
    per_run = "Figures are per run: the median (and the range) over the seeds. "
    yield per_run * any(each.runs > 1 for each in entries) + "A latency is the median outside faults."
    if any(figure.partial for each in entries for figure in each.figures.values()):
        yield "In a partial outage, some requests were served."
    if any(figure.at_least for each in entries for figure in each.figures.values()):
        yield "'At least' means that a run ended first, or that for a while no request could show an outage."
    for name, field in IMPACT_FIELDS.items():
        reasons = {
            each.label: each.impact.unmeasured[field]
            for each in entries
            if each.impact and name not in each.figures and field in each.impact.unmeasured
        }
        if reasons:
            label, reason = next(iter(reasons.items()))
            example = f" (as with '{label}')" if len(set(reasons.values())) > 1 else ""
            yield f"Not measured: {name}, because {reason}{example}."
    if note := describe_time_scale(impacts):
        yield note


def format_table(table: Table) -> str:
    """Return a Markdown table whose columns also line up in a terminal."""
    rows = [[replace_control_characters(text).replace("|", "\\|") for text in row] for row in table]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    rows.insert(1, ["-" * width for width in widths])
    return "\n".join(f"| {' | '.join(map(str.ljust, row, widths))} |" for row in rows)


def format_trade_offs(entries: Sequence[Entry], heading: str = "configuration") -> list[str]:
    """Return the lines of the tables and their notes."""
    return [*(f"\n{format_table(table)}" for table in build_tables(entries, heading)), *list_notes(entries)]
