"""The wording of an audit's result, and its rendering for a terminal. The HTML page uses the same sentences."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

from ..harness.api.results import Verdict
from ..harness.audit.config import Configuration, Setting
from ..harness.audit.experiments.audit import AuditResult
from ..harness.audit.experiments.fixes import Fix, format_settings_change
from ..harness.audit.experiments.table import Cell, Row
from .html import REPORT
from .terminal import COLOURS, RESET, _replace_control_characters

HEADINGS = {
    "lost": "acknowledged data lost",
    "duplicated": "duplicated",
    "reordered": "reordered",
    "unavailable": "writes unavailable",
}
STATUSES = {"tested": "tested", "not-modelled": "not modelled", "irrelevant": "irrelevant to safety"}
SYSTEMS = {
    "broker": "the bundled Kafka-compatible broker",
    "kafka": "Apache Kafka",
    "quorum": "the quorum store",
}
LEGEND = "Each table cell shows how many runs had the problem named in its column, out of the runs that tested for that problem. Faults are timed for the worst moment, so these counts are not probabilities."
WIDTH = 110


def format_audit_inputs(configuration: Configuration | None, assumptions: Sequence[str]) -> str:
    """Return text that describes how the audited configuration files were read, the status of each
    setting, and the audit's assumptions.
    """
    lines: list[str] = []
    if configuration is not None:
        lines += [
            "Files",
            *_align_table_columns(
                (file.path, f"{file.format}: {', '.join(file.roles)}", f"({file.reason})")
                for file in configuration.files
            ),
        ]
        for status, settings in group_settings(configuration):
            lines += ["", f"Settings: {status}"]
            if status == STATUSES["irrelevant"]:
                lines += _wrap_text(
                    ", ".join(dict.fromkeys(setting.spelling or setting.name for setting in settings))
                )
            else:
                lines += _align_table_columns(
                    (f"{s.name}={s.value}", s.role, f"{s.origin}{f'; {s.note}' if s.note else ''}")
                    for s in settings
                )
        lines.append("")
    lines += ["Assumptions", *(line for text in assumptions for line in _wrap_text(text, "- "))]
    return _join_lines_for_terminal(lines)


def format_audit_result_for_terminal(result: AuditResult, page: Path, *, colour: bool = False) -> str:
    """Return the terminal text of an audit: the table of results, the data losses found, the suggested
    fixes and the verdict.
    """
    header = ("failure", *HEADINGS.values())
    rows = [
        (
            f"{row.failure}{' *' * (row.failure not in result.tolerated)}",
            *map(format_cell, row.cells.values()),
        )
        for row in result.rows
    ]
    lines = [describe_runs(result), *_align_table_columns([header, *rows]), *_wrap_text(LEGEND)]
    if any(row.failure not in result.tolerated for row in result.rows):
        lines += _wrap_text(
            "A loss under this failure does not fail the audit unless you name it in --tolerate.", "* "
        )
    doubts = (
        cell.detail
        for row in result.rows
        for column, cell in row.cells.items()
        if column != "lost" and cell.state == "inconclusive"
    )
    lines += [line for doubt in dict.fromkeys(doubts) for line in _wrap_text(f"Inconclusive: {doubt}.")]
    for row in result.rows:
        if details := list(_describe_scenario(row)):
            lines += ["", f"{row.failure}: {row.title}", *details]
    for fix in result.fixes:
        lines += [
            "",
            describe_fix(fix),
            *(line for text in list_fix_facts(fix, result) for line in _wrap_text(text, "- ")),
        ]
        for patch in fix.patches:
            lines += [
                "",
                *patch.diff.splitlines(),
                *(f"  $ {command}" for command in patch.commands),
                *_wrap_text(patch.note),
            ]
    if result.unfixed:
        lines += ["", *_wrap_text(describe_unfixed(result), indent="")]
    verdict = result.verdict.value
    label = f"{COLOURS[verdict]}{verdict}{RESET}" if colour else verdict
    return f"{_join_lines_for_terminal(lines)}\n\n{label}: {describe_verdict(result)}\n  report  {_replace_control_characters(str(page))}"


def group_settings(configuration: Configuration) -> list[tuple[str, list[Setting]]]:
    groups = [
        (title, [setting for setting in configuration.settings if setting.status == status])
        for status, title in STATUSES.items()
    ]
    return [(title, settings) for title, settings in groups if settings]


def format_cell(cell: Cell) -> str:
    """Format one cell of the audit's result table: whether the harm occurred, and in how many of the runs,
    as in `YES 2/4` or `no 0/4`.
    """
    counts = f"{cell.found}/{cell.runs}"
    return {
        "found": f"YES {counts}",
        "not-found": f"no  {counts}",
        "inconclusive": "inconclusive",
        "not-tested": "not tested",
    }[cell.state]


def describe_runs(result: AuditResult) -> str:
    where = "in simulation" if result.backend == "sim" else f"on {result.backend}"
    seeds = f"{result.seeds} seed{'s' * (result.seeds != 1)} per scenario from seed {result.seed}"
    return f"{result.runs} run{'s' * (result.runs != 1)} of {SYSTEMS[result.system]} {where}, {seeds}"


def describe_verdict(result: AuditResult) -> str:
    """Return one or two sentences that state whether the audited configuration can lose acknowledged data."""
    tolerated = [row for row in result.rows if row.failure in result.tolerated]
    if result.verdict is Verdict.INVALID:
        answer = f"this configuration loses acknowledged data under {_join_failure_scenario_names(row for row in tolerated if row.loses_data)}"
    elif result.verdict is Verdict.UNKNOWN:
        answer = f"the runs were inconclusive for {_join_failure_scenario_names(row for row in tolerated if not row.conclusively_shows_no_data_loss)}"
    else:
        answer = (
            "no acknowledged data was lost under the failures that must be tolerated"
            if tolerated
            else "no failure that must be tolerated was tested"
        )
    if others := [row for row in result.rows if row.loses_data and row not in tolerated]:
        answer += f"; it is {'also ' * (result.verdict is Verdict.INVALID)}lost under {_join_failure_scenario_names(others)}, which need not be tolerated"
    return answer + (f" (not run: {', '.join(result.omitted)})" if result.omitted else "")


def describe_fix(fix: Fix) -> str:
    return f"{'Fix' if fix.required else 'Optional fix'} for {', '.join(fix.prevents)}: {format_settings_change(fix.change)}"


def list_fix_facts(fix: Fix, result: AuditResult) -> list[str]:
    """Return sentences about a suggested fix: how it was verified, which of its settings each failure
    needs, and what it costs.
    """
    safe = [row for row in fix.rows if row.cells["lost"].state == "not-found"]
    facts = [
        f"Verified: with this change, {sum(row.cells['lost'].runs for row in safe)} runs lost no data under {_join_failure_scenario_names(safe)}.",
        *fix.requirements,
    ]
    by_part: dict[str, list[str]] = {}
    for name, part in fix.parts.items():
        if part != fix.change:
            by_part.setdefault(format_settings_change(part), []).append(name)
    facts += [f"For {', '.join(names)} alone, {part} is enough." for part, names in by_part.items()]
    stops = (
        f"writes now stop during {', '.join(fix.cost.unavailable)}"
        if fix.cost.unavailable
        else "no further failure stops writes"
    )
    continues = f"; writes now continue during {', '.join(fix.cost.available)}" if fix.cost.available else ""
    facts.append(f"Cost in availability: {stops}{continues}.")
    if fix.cost.latency_ms is not None:
        simulated = " in simulation" if result.backend == "sim" else ""
        facts.append(
            f"Median write latency{simulated}: {fix.cost.latency_ms[0]:g} ms before, {fix.cost.latency_ms[1]:g} ms after."
        )
    return facts


def describe_unfixed(result: AuditResult) -> str:
    return f"No combination of the settings that chaos tries was verified to prevent the loss under {', '.join(result.unfixed)}."


def _describe_scenario(row: Row) -> Iterator[str]:
    lost = row.cells["lost"]
    if lost.state in ("found", "inconclusive"):
        yield from _wrap_text(
            f"{'Data is lost' if row.loses_data else 'Inconclusive'} when {lost.scenario}: {lost.detail}",
            "- ",
        )
        yield f"    {Path(lost.run or '') / REPORT}"
    for note in row.notes:
        yield from _wrap_text(note, "- ")


def _join_failure_scenario_names(rows: Iterable[Row]) -> str:
    return ", ".join(row.failure for row in rows)


def _align_table_columns(rows: Iterable[Sequence[str]]) -> list[str]:
    table = list(rows)
    widths = [min(WIDTH // 2, max(map(len, column))) for column in zip(*table, strict=True)]
    return [
        "  " + "  ".join(text.ljust(width) for text, width in zip(row, widths, strict=True)).rstrip()
        for row in table
    ]


def _wrap_text(text: str, bullet: str = "", indent: str = "  ") -> list[str]:
    hanging = indent + " " * len(bullet)
    return textwrap.wrap(
        text,
        WIDTH,
        initial_indent=indent + bullet,
        subsequent_indent=hanging,
        break_long_words=False,
        break_on_hyphens=False,
    )


def _join_lines_for_terminal(lines: Iterable[str]) -> str:
    """Join lines that can contain the user's text. Tabs are kept, so that a diff still applies."""
    return "\n".join("\t".join(map(_replace_control_characters, line.split("\t"))) for line in lines)
