"""The table of a run's faults in the HTML report, with the bounds of what each of them cost."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from ..harness.api.impact import FaultSpan, Impact, Latency
from .fault_costs import NO_FAULT, format_bounds, format_lost, format_share, list_spans
from .faults import FaultBand
from .impact import format_ms

LATENCY = "Latency: median / 99th percentile, failed"


class FaultRow(NamedTuple):
    number: str
    """The fault's position in the schedule, by which the timeline refers to it."""
    start_s: float | None
    label: str
    effect: str
    """The doubt about whether the fault took effect, if there is any."""
    detail: str
    cells: dict[str, list[str]]
    """The lines of each figure, by the heading of its column."""


class FaultTable(NamedTuple):
    headings: list[str]
    rows: list[FaultRow]


def build_fault_table(bands: Sequence[FaultBand], impact: Impact | None) -> FaultTable:
    """Return a row for each fault and each unprovoked outage, and one for the time outside faults."""
    spans: dict[str, list[FaultSpan]] = {}
    for span in list_spans(impact) if impact else ():
        spans.setdefault(span.label, []).append(span)
    rows = []
    for band in bands:
        same = spans.get(band.label)
        cells = _list_cells(same.pop(0)) if same else {}
        rows.append(
            FaultRow(str(band.fault), band.start / 1e6, band.label, _describe_doubt(band), band.detail, cells)
        )
    for span in (span for left in spans.values() for span in left):
        rows.append(FaultRow("", span.start_s, span.label or NO_FAULT, "", "", _list_cells(span)))
    rows.sort(key=lambda row: row.start_s or 0)
    used = {heading for row in rows for heading in row.cells}
    if impact and impact.latencies and LATENCY in used:
        rows.append(FaultRow("", None, "outside faults", "", "", {LATENCY: _list_lines(impact.latencies)}))
    order = ("Write outage", "Read outage", "Output outage", "Lost", LATENCY)
    return FaultTable([heading for heading in order if heading in used], rows)


def _describe_doubt(band: FaultBand) -> str:
    effect = {None: "its effect could not be verified", False: "had no effect", True: ""}[band.verified]
    return {"fail": "had no target", "info": "raised an error"}.get(band.outcome, effect)


def _list_cells(span: FaultSpan) -> dict[str, list[str]]:
    cells = {"Write outage": [format_bounds(span.writes)], "Read outage": [format_bounds(span.reads)]}
    if span.output is not None:
        cells["Output outage"] = [format_bounds(span.output)]
        if span.has_own_faults:
            cells["Output outage"].append("(the workload also crashed or stalled a client)")
    if span.lost is not None:
        cells["Lost"] = ["none" if span.lost.high == 0 else format_lost(span.lost)]
    if span.latencies:
        cells[LATENCY] = _list_lines(span.latencies)
    return cells


def _list_lines(latencies: Iterable[Latency]) -> list[str]:
    return [
        f"{each.operation}: "
        + (f"{format_ms(each.median_ms)} / {format_ms(each.p99_ms)}" if each.samples else "no success")
        + ("" if each.failed_share is None else f", {format_share(each.failed_share)}")
        for each in latencies
    ]
