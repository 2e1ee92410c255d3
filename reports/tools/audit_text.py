"""The wording of an audit's result, and its rendering for a terminal.

The HTML page uses the same sentences.
"""

from __future__ import annotations

import os
import textwrap
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from ...harness.api.registry import is_simulated
from ...harness.api.results import Verdict
from ...harness.tools.audit.experiments.assessment import RiskResult, TopicResult
from ...harness.tools.audit.experiments.fixes import Fix, format_settings_change
from ...harness.tools.audit.experiments.limits import Limit
from ...harness.tools.audit.experiments.table import Cell, Row
from ...harness.tools.audit.model import Inputs, Patch, Setting
from ...harness.tools.audit.request import PRODUCTS, find_product_of
from ...harness.tools.audit.run import AuditResult
from ..advice import replace_control_characters
from ..html import REPORT
from ..impact import describe_time_scale
from ..terminal import COLOURS, RESET
from . import audit_flaws, audit_limits
from .audit_advice import MAX_NAMED_TOPICS as MAX_NAMED_TOPICS
from .audit_advice import RISK_STATES as RISK_STATES
from .audit_advice import (
    Block,
    build_fix_block,
    build_risk_block,
    describe_cost,
    describe_impacts,
    describe_inline,
    list_loss_blocks,
    name_fix,
    name_topics,
    read_risk_advice,
    read_side_effect_advice,
    wrap_advice,
)
from .audit_advice import describe_fix as describe_fix
from .audit_advice import describe_risk as describe_risk
from .audit_goals import describe_goals
from .audit_verdict import (
    describe_side_effect,
    find_leading_limit,
    format_headline,
    list_conditions,
    list_limits,
    list_own_risks,
)
from .audit_verdict import describe_unresolved as describe_unresolved

HEADINGS = {
    "lost": "acknowledged data lost",
    "resurrected": "deleted data back",
    "duplicated": "duplicated",
    "reordered": "reordered",
    "unavailable": "writes unavailable",
}
STATUSES = {"tested": "tested", "not-modelled": "not modelled", "irrelevant": "irrelevant to safety"}
SYSTEMS = {system: label for product in PRODUCTS for system, label in product.systems.items()}
LEGEND = (
    "Each table cell shows how many runs had the problem named in its column, out of the runs that tested "
    "for that problem. Faults are timed for the worst moment, so these counts are not probabilities."
)
IN_THE_LOG = "Even without duplicates in the log, a consumer may process a record twice."
GENERAL_CAVEATS = "General caveats and all scenarios are in the report, and in the output of --verbose."
REST = "  The rest is in the report."
STEPS_ELSEWHERE = "its steps are in the report, and in the output of --verbose."
WIDTH = 110
LIMITS_WIDTH = 120
MAX_LISTED_TOPICS = 50
MAX_SUMMARY_LINES = 30


class _Finding(NamedTuple):
    """Lines of the summary that cannot be split, and those that replace them if there is no room."""

    lines: list[str]
    short: Sequence[str] = ()


def format_audit_inputs(
    configuration: Inputs | None, assumptions: Sequence[str], limits: Sequence[Limit] = ()
) -> str:
    """Return text that describes how the audited configuration files were read, the status of each
    setting, and the audit's assumptions.
    """
    lines: list[str] = []
    if configuration is not None:
        lines += _format_section("Unresolved", map(describe_unresolved, configuration.unresolved))
        lines += _format_section(
            "Risks",
            (
                f"{risk.name}{' (accepted)' * risk.accepted}, {risk.origin}: {risk.problem}."
                for risk in configuration.risks
            ),
        )
        lines += _format_section(
            f"{name_members(configuration).title()} with equal safety settings",
            (name_topics(group, MAX_LISTED_TOPICS) for group in configuration.topic_groups),
        )
        lines += _format_settings(configuration)
    if limits:
        lines += ["", "Limits, not tested yet", *_format_limits(limits)]
        lines += _wrap_text(audit_limits.describe_conditions(limits))
    return _join_lines_for_terminal([*lines, *_format_section("Assumptions", assumptions)][1:])


def name_members(configuration: Inputs | None) -> str:
    """Return the product's word for what `topic_groups` holds."""
    return find_product_of(configuration).members


def _format_settings(configuration: Inputs) -> list[str]:
    files = (
        (file.path, f"{file.format}: {', '.join(file.roles)}", f"({file.reason})")
        for file in configuration.files
    )
    lines = ["", "Files", *_align_table_columns(files)]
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
    return lines


def _format_section(title: str, items: Iterable[str]) -> list[str]:
    lines = [line for text in items for line in _wrap_text(text, "- ")]
    return ["", title, *lines] if lines else []


def format_audit_summary(
    result: AuditResult, page: Path, *, colour: bool = False, lines: int = MAX_SUMMARY_LINES
) -> str:
    """Return at most `lines` lines about what is specific to the configuration: the verdict, as many of the
    findings as fit, the limits, the conditions, the scenarios that decide against it, and the report's path.
    """
    deciding = audit_limits.select_for_summary(result.limits)
    limits = ["", audit_limits.choose_heading(deciding), *_format_limits(deciding)] if deciding else []
    conditions = _format_conditions(result, deciding)
    # With unresolved settings, the table describes a guess.
    table = [] if result.unresolved else [describe_runs(result), *_format_table(result, brief=True)]
    closing = ["", *table, GENERAL_CAVEATS, f"report  {_shorten_path(page)}"]
    lines -= len(_format_goals(result))
    first, rest = _list_findings(result)
    findings = [*first, *rest]
    room = lines - 1 - sum(len(finding.lines) for finding in findings)
    end = [*limits, *conditions, *closing]
    # After a loss, its fix matters more than the conditions, and than limits that are long enough.
    if len(end) > room and result.verdict is Verdict.INVALID:
        end = [*limits, *closing]
        if sum(len(each.lines) for each in first) + len(end) + 2 > lines and not find_leading_limit(result):
            end = closing
    shown: list[str] = []
    for finding in findings:
        # One line is for the verdict, and one says that something was left out.
        left = lines - 2 - len(end) - len(shown)
        if len(end) > room and len(finding.lines) > left:
            shown += finding.short if 0 < len(finding.short) <= left + 1 else [REST]
            break
        shown += finding.lines
    return _add_verdict(result, [*shown, *end], colour)


def _list_findings(result: AuditResult) -> tuple[list[_Finding], list[_Finding]]:
    """Return the findings up to the steps of the fixes, and those that matter less than the limits."""
    risks = [risk for risk in list_own_risks(result) if risk.state not in ("accepted", "not-found")]
    groups = sorted(result.topics, key=lambda group: group.verdict is Verdict.VALID)
    required = [fix for fix in result.fixes if fix.required]
    flaws = _format_flaws(result)
    texts = [
        *(f"{text[0].upper()}{text[1:]}." for text in list_limits(result, brief=True)),
        *(
            f"Unresolved: {describe_unresolved(item)}"
            for item in result.unresolved[result.verdict is Verdict.UNKNOWN :]
        ),
        *(_summarize_risk(risk, format_headline(result)) for risk in risks),
    ]
    fixed = {name for fix in required for name in fix.change}
    # The first line or a fix already has the advice of the other risks.
    unanswered = [
        risk
        for risk in risks
        if not (advice := read_risk_advice(risk)).steps or fixed.isdisjoint(advice.steps[-1].change)
        if not (describe_inline(advice) and describe_inline(advice) in format_headline(result))
    ]
    first = [
        *(_Finding(_wrap_text(text)) for text in texts),
        # If nothing else is wrong, the flaws matter more than the list of safe topics.
        *(flaws if result.verdict is Verdict.VALID else ()),
        *(_Finding(_wrap_text(describe_topics(group, MAX_NAMED_TOPICS))) for group in groups),
        *(_Finding(_format_block(build_fix_block(fix)), _summarize_fix(fix)) for fix in required),
    ]
    rest = [
        *(_Finding(_format_patch(patch)) for fix in required for patch in fix.patches if patch.diff),
        *(_Finding(_format_block(block)) for block in list_loss_blocks(result)),
        *(_Finding(_format_block(build_risk_block(risk))) for risk in unanswered),
        *(() if result.verdict is Verdict.VALID else flaws),
    ]
    return first, rest


def _summarize_fix(fix: Fix) -> list[str]:
    cost = describe_cost(fix)
    return _wrap_text(f"{name_fix(fix)}: {STEPS_ELSEWHERE}" + (cost and f" Cost: {cost}."))


def _summarize_risk(risk: RiskResult, headline: str) -> str:
    problem = "" if risk.problem in headline else f": {risk.problem}"
    return f"Risk {risk.name} ({RISK_STATES[risk.state]}): {risk.origin}{problem}"


def _format_goals(result: AuditResult) -> list[str]:
    return _wrap_text(describe_goals(result), "Goal: ")


def _format_flaws(result: AuditResult) -> list[_Finding]:
    """Return each known flaw that the summary names, with its advice."""
    found: list[_Finding] = []
    for flaw in audit_flaws.select_for_summary(result.flaws):
        fix = next((fix for fix in result.fixes if flaw.name in fix.prevents), None)
        advice = (fix and fix.advice) or audit_flaws.read_advice(flaw)
        heading = [] if found else _wrap_text(f"{audit_flaws.choose_heading(flaw)}:")
        text = _wrap_text(audit_flaws.describe_briefly(flaw), "- ")
        found.append(_Finding([*heading, *text, *wrap_advice(advice, WIDTH, "    ")]))
    return found


def _format_block(block: Block) -> list[str]:
    return ["", *_wrap_text(block.heading, indent=""), *wrap_advice(block.advice, WIDTH)]


def _format_blocks(title: str, blocks: Iterable[Block]) -> list[str]:
    lines = [
        line
        for block in blocks
        for line in (*_wrap_text(block.heading, "- "), *wrap_advice(block.advice, WIDTH, "    "))
    ]
    return ["", title, *lines] if lines else []


def list_side_effect_blocks(result: AuditResult) -> list[Block]:
    """Return the side effects whose steps are too long for their sentence."""
    return [
        Block(f"{text[0].upper()}{text[1:].rpartition(', because')[0]}", advice)
        for effect in result.side_effects
        if (advice := read_side_effect_advice(effect)).safe_steps
        if "stopped" in effect.harms or not describe_inline(advice)
        if (text := describe_side_effect(effect))
    ]


def _format_conditions(result: AuditResult, limits: Iterable[Limit]) -> list[str]:
    """Return a line for each specific condition of the verdict or a limit, with the means to check it."""
    conditions = dict.fromkeys(
        [*list_conditions(result), *(each for limit in limits for each in limit.conditions)]
    )
    rows = [(each.text, each.option) for each in conditions if each.text not in result.product.general]
    return ["", "Conditions, and how to check them", *_align_table_columns(rows, WIDTH)] if rows else []


def _format_limits(limits: Iterable[Limit]) -> list[str]:
    """Return a table of limits, whose last column wraps."""
    rows = list(dict.fromkeys(map(audit_limits.list_columns, limits)))
    starts = _align_table_columns((*row[:-1], "|") for row in rows)
    return [
        line
        for start, row in zip(starts, rows, strict=True)
        for line in textwrap.wrap(
            row[-1],
            max(LIMITS_WIDTH, len(start) + WIDTH // 2),
            initial_indent=start[:-1],
            subsequent_indent=" " * (len(start) - 1),
            break_on_hyphens=False,
        )
        or [start[:-1].rstrip()]
    ]


def _describe_limits(result: AuditResult) -> list[str]:
    if not result.limits:
        return []
    tests = (
        f"{' '.join(filter(None, audit_limits.list_columns(limit)[:2]))}"
        f"{f', {limit.setting} ({limit.origin})' * bool(limit.setting)}: {audit_limits.describe_test(limit)}"
        + f" Unresolved: {limit.unresolved}."
        * bool(limit.unresolved)
        for limit in result.limits
    )
    return [
        "",
        audit_limits.choose_heading(result.limits),
        *_format_limits(result.limits),
        *_wrap_text(audit_limits.describe_conditions(result.limits)),
        *(line for text in tests for line in _wrap_text(text, "- ")),
    ]


def _add_verdict(result: AuditResult, lines: Sequence[str], colour: bool) -> str:
    verdict = result.verdict.value
    label = f"{COLOURS[verdict]}{verdict}{RESET}" if colour else verdict
    return f"{label}: {_join_lines_for_terminal([format_headline(result), *_format_goals(result), *lines])}"


def select_columns(result: AuditResult) -> list[str]:
    """Return the columns of the table. The one for deleted data needs a scenario that deletes."""
    deletes = any("resurrected" in row.cells for row in result.rows)
    return [column for column in HEADINGS if deletes or column != "resurrected"]


def _format_table(result: AuditResult, *, brief: bool = False) -> list[str]:
    """Return the table of scenarios. With `brief`, it has only the required ones that may lose data."""
    shown = [
        row
        for row in result.rows
        if not brief or (row.failure in result.tolerated and not row.conclusively_shows_no_data_loss)
    ]
    if not shown:
        return []
    columns = [
        column
        for column in select_columns(result)
        if not brief or any(row.get_cell(column).state != "not-tested" for row in shown)
    ]
    rows = [
        (
            f"{row.failure}{' *' * (row.failure not in result.tolerated)}",
            *(format_cell(row.get_cell(column)) for column in columns),
        )
        for row in shown
    ]
    has_optional = any(row.failure not in result.tolerated for row in shown)
    heading = "scenario (* optional)" if has_optional else "scenario"
    table = _align_table_columns([(heading, *map(HEADINGS.__getitem__, columns)), *rows])
    # A side effect that no run has shown may still be outside what the runs look at.
    is_scoped = any(cell.scope for row in shown for cell in row.cells.values())
    return table + (_wrap_text(IN_THE_LOG) if is_scoped and not (brief or result.side_effects) else [])


def _format_patch(patch: Patch) -> list[str]:
    return ["", *patch.diff.splitlines(), *_wrap_text(patch.note)]


def _format_fix(fix: Fix, result: AuditResult) -> list[str]:
    return [
        *_format_block(build_fix_block(fix)),
        *(line for text in list_fix_facts(fix, result) for line in _wrap_text(text, "- ")),
        *(line for patch in fix.patches if patch.diff for line in _format_patch(patch)),
    ]


def format_audit_result_for_terminal(
    result: AuditResult, page: Path, *, colour: bool = False, show_settings: bool = False
) -> str:
    """Return the terminal text of an audit: the verdict and what it requires, followed by the details."""
    lines = [line for text in list_limits(result) for line in _wrap_text(text)]
    lines += _format_section("Unresolved", map(describe_unresolved, result.unresolved))
    lines += [line for fix in result.fixes if fix.required for line in _format_fix(fix, result)]
    lines += [line for block in list_loss_blocks(result) for line in _format_block(block)]
    lines += _format_blocks("Risks", map(build_risk_block, result.risks))
    lines += _format_section(
        name_members(result.inputs).title(),
        (describe_topics(group, MAX_LISTED_TOPICS) for group in result.topics),
    )
    lines += _describe_limits(result)
    lines += ["", describe_runs(result), *_format_table(result), *_wrap_text(LEGEND)]
    lines += _wrap_text(describe_time_scale(row.impact for row in result.rows[:1] if row.impact))
    if any(row.failure not in result.tolerated for row in result.rows):
        lines += _wrap_text(
            "A loss in this scenario does not fail the audit unless you name it in --tolerate.", "* "
        )
    doubts = (
        cell.detail
        for row in result.rows
        for column, cell in row.cells.items()
        if cell is not row.loss and cell.state == "inconclusive"
    )
    lines += [line for doubt in dict.fromkeys(doubts) for line in _wrap_text(f"Inconclusive: {doubt}.")]
    lines += _format_blocks("Side effects", list_side_effect_blocks(result))
    for first in result.flaws[:1]:
        lines += _format_blocks(
            audit_flaws.choose_heading(first),
            (Block(audit_flaws.describe_fully(flaw), audit_flaws.read_advice(flaw)) for flaw in result.flaws),
        )
    lines += [line for fix in result.fixes if not fix.required for line in _format_fix(fix, result)]
    if result.unfixed:
        lines += ["", *_wrap_text(describe_unfixed(result), indent="")]
    for row in result.rows:
        if details := list(_describe_scenario(row, result)):
            lines += ["", f"{row.failure}: {row.title}", *details]
    if show_settings and result.inputs:
        lines += _format_settings(result.inputs)
    lines += [*_format_section("Assumptions", result.assumptions), "", f"report  {_shorten_path(page)}"]
    return _add_verdict(result, lines, colour)


def _shorten_path(path: Path) -> str:
    return os.path.relpath(path) if path.is_relative_to(Path.cwd()) else str(path)


def group_settings(configuration: Inputs) -> list[tuple[str, list[Setting]]]:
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
        "not-found": f"no  {counts} {cell.scope}".rstrip(),
        "inconclusive": "inconclusive",
        "not-tested": "not tested",
    }[cell.state]


def describe_runs(result: AuditResult) -> str:
    where = "in simulation" if is_simulated(result.backend) else f"on {result.backend}"
    seeds = f"{result.seeds} seed{'s' * (result.seeds != 1)} per variant from seed {result.seed}"
    return f"{result.runs} run{'s' * (result.runs != 1)} of {SYSTEMS[result.system]} {where}, {seeds}" + (
        f", for {name_topics(result.topics[0].topics)}" if result.topics[1:] else ""
    )


def describe_verdict(result: AuditResult) -> str:
    """Return the verdict's cause, remedy, goals and limits as one line."""
    goals = describe_goals(result).rstrip(".")
    return "; ".join(
        filter(None, [format_headline(result), goals and f"goal: {goals}", *list_limits(result)])
    )


def describe_topics(group: TopicResult, limit: int | None = None) -> str:
    """Return the result for a group of topics.

    At most `limit` of them are named, and fewer if they are safe.
    """
    if group.verdict is Verdict.VALID:
        outcome = "safe within the limits"
        limit = limit and MAX_NAMED_TOPICS
    elif group.verdict is Verdict.INVALID:
        outcome = f"AT RISK under {', '.join((*group.lost, *group.limits))}"
    else:
        doubts = ", ".join((*group.risks, *group.limits))
        outcome = f"unknown ({doubts})" if doubts else "unknown"
    return f"{name_topics(group.topics, limit)}: {outcome}; {format_settings_change(dict(group.settings))}"


def list_fix_facts(fix: Fix, result: AuditResult) -> list[str]:
    """Return sentences about the runs with the final settings of a fix: what they showed, which of the
    settings each failure needs, and what they cost.
    """
    safe = [row for row in fix.rows if row.loss.state == "not-found"]
    runs = sum(row.loss.runs for row in safe)
    facts = [
        (
            f"With the final settings, {runs} run{'s' * (runs != 1)} lost no data under "
            f"{_join_failure_scenario_names(safe)}."
        )
    ] * bool(fix.rows)
    facts += [
        f"With the final settings, {limit.setting or 'nothing'} limits {limit.name}"
        f"{f' to {audit_limits.format_value(limit)}' * (not limit.is_endless)}. "
        f"{audit_limits.describe_test(limit)}"
        for limit in fix.limits
        if limit.probes
    ]
    cost = fix.cost
    changes = (describe_impacts(name, *pair) for name, pair in cost.impacts.items() if name in cost.measured)
    facts += [f"Cost {change}." for change in changes if change]
    # Audits before 0.12 stored no measures.
    if cost.measured and not (cost.unavailable or cost.impacts):
        facts.append(f"Cost in availability: none (measured for {', '.join(cost.measured)}).")
    if cost.available:
        facts.append(f"Writes now continue during {', '.join(cost.available)}.")
    by_part: dict[str, list[str]] = {}
    for name, part in fix.parts.items():
        if part != fix.change:
            by_part.setdefault(format_settings_change(part), []).append(name)
    facts += [f"For {', '.join(names)} alone, {part} is enough." for part, names in by_part.items()]
    if fix.cost.latency_ms is not None and not cost.impacts:
        simulated = " in simulation" if is_simulated(result.backend) else ""
        facts.append(
            f"Median write latency{simulated}: {fix.cost.latency_ms[0]:g} ms before, "
            f"{fix.cost.latency_ms[1]:g} ms after."
        )
    return facts


def describe_unfixed(result: AuditResult) -> str:
    return (
        "No combination of the settings that chaos tries was verified to prevent the loss under "
        f"{', '.join(result.unfixed)}."
    )


def use_topic_name(text: str, result: AuditResult) -> str:
    """Replace the name of the test runs' topic with that of the audited topic."""
    return result.product.rename(result.inputs, text) if result.inputs else text


def _describe_scenario(row: Row, result: AuditResult) -> Iterator[str]:
    lost = row.loss
    found = "Data is lost" if row.shows("lost") else "Deleted data comes back"
    if lost.state in ("found", "inconclusive"):
        yield from _wrap_text(
            f"{found if row.loses_data else 'Inconclusive'} when {lost.scenario}: "
            f"{use_topic_name(lost.detail, result)}",
            "- ",
        )
        if lost.run:
            yield f"    {_shorten_path(Path(lost.run) / REPORT)}"
    for note in row.notes:
        yield from _wrap_text(note, "- ")


def _join_failure_scenario_names(rows: Iterable[Row]) -> str:
    return ", ".join(row.failure for row in rows)


def _align_table_columns(rows: Iterable[Sequence[str]], widest: int = WIDTH // 2) -> list[str]:
    table = list(rows)
    widths = [min(widest, max(map(len, column))) for column in zip(*table, strict=True)]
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
    return "\n".join("\t".join(map(replace_control_characters, line.split("\t"))) for line in lines)
