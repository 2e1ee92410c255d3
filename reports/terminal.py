"""The summary of a run that is printed to the terminal. These functions return the text without printing
it, and add colour only if asked to.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from ..harness.api.formatting import format_seconds
from ..harness.api.registry import list_names
from ..harness.api.settings import format_setting_value as as_written
from ..harness.run.checking.advice import collect_advice, read_advice, read_remarks
from .advice import format_advice, format_entries, replace_control_characters
from .blame import summarize_blame
from .checklist import describe_omitted_scenarios, format_checklist
from .consequences import severity_sort_key
from .hazards import format_hazards, read_hazards
from .impact import describe_impact, describe_safe_cost, read_impact
from .needs import describe_needed_faults
from .page import build_repro_command, list_deciding_checkers
from .remedies import find_advice_for_unknown_verdict
from .stalls import format_stall_evidence
from .tested import (
    describe_faults_reads_and_load,
    describe_flaws,
    describe_prevented_reads,
    describe_server_failures,
    describe_signatures,
    describe_untested_failover,
    select_reachable_situations,
    why_not_recovered,
)

COLOURS = {"valid": "\x1b[32m", "invalid": "\x1b[31m", "unknown": "\x1b[33m"}
RESET = "\x1b[0m"
OUTCOMES = ("ok", "fail", "info")
MAX_LINE_LENGTH = 160
"""A longer summary is split into a headline and details, and a longer step is truncated. The HTML report
has the full text.
"""
_HEADLINE = re.compile(r"(\S+ \(\w+\) -> [^:]+|(?:`[^`]*`|\([^()]*\)|[^`(]){40,}?)[:;] (.+)")
"""Splits a summary after the path of a cycle, or else at the first colon or semicolon that follows
its subject.
"""


def format_run_summary(
    result: Mapping[str, Any], spec: Mapping[str, Any], report: Path | None, *, colour: bool = False
) -> str:
    """Return the text that `chaos test` prints at the end of a run.

    `result` and `spec` are the contents of `result.json` and `spec.json`. `report` is the path of the HTML
    report, or None.
    """
    verdict = str(result.get("verdict", "unknown"))
    lines = {"valid": _format_summary_of_valid_run, "invalid": _format_summary_of_invalid_run}.get(
        verdict, _format_inconclusive
    )(result, spec)
    lines[0] += describe_omitted_scenarios([result])
    if colour:
        lines[0] = lines[0].replace(verdict, f"{COLOURS.get(verdict, '')}{verdict}{RESET}", 1)
    lines += [f"  {line}" for line in format_stall_evidence(result, report.parent if report else None)]
    lines += format_hazards(read_hazards(result), "  ")
    # The requests of a front end such as `chaos app` measure the brokers, and not the user's program.
    impact = None if spec.get("workload") in list_names("front_ends") else read_impact(result)
    if impact and (text := describe_impact(impact)):
        lines.append(f"  measured   {replace_control_characters(text)}")
    lines[1:1] = [
        f"  panic      {replace_control_characters(text)}" for text in describe_server_failures(result)
    ]
    lines += [f"  signature  {replace_control_characters(text)}" for text in describe_signatures(result)]
    if versions := result.get("versions"):
        server = f"{Path(str(spec.get('system', ''))).stem} {', '.join(map(str, versions))}"
        lines.append(f"  version    {replace_control_characters(server)}")
    lines += [f"  flaw       {replace_control_characters(text)}" for text in describe_flaws(result)]
    if model := result.get("model"):
        lines.append(f"  model      {replace_control_characters(str(model))}")
    if confirm := result.get("confirm"):
        lines.append(f"  confirm    {replace_control_characters(str(confirm))}")
    lines += format_faultless_hint(result.get("without_faults"))
    lines += format_driver_hint(result.get("with_driver"))
    lines += [
        f"  {label:<10} {replace_control_characters(text)}"
        for label, text in describe_faults_reads_and_load(result)
    ]
    lines += map(replace_control_characters, format_checklist(result))
    contracts = ((each.get("measures") or {}).get("contract_summary") for each in result.get("results") or ())
    lines += [f"  contract   {replace_control_characters(each)}" for each in contracts if each]
    lines += [f"  {replace_control_characters(remark)}" for remark in _collect_notes(result)]
    lines += format_entries(collect_advice((), read_remarks(result.get("results") or ())), "  ")
    if drawn := result.get("drawn"):
        settings = ", ".join(f"{name}={as_written(value)}" for name, value in drawn.items())
        lines.append(f"  randomized {replace_control_characters(settings)}")
    if result.get("interrupted"):
        lines.append("  interrupted: only the recorded part of the run was checked")
    if report is not None:
        lines.append(f"  report     {replace_control_characters(str(report))}")
    return "\n".join(lines)


def format_driver_hint(command: object) -> list[str]:
    if not command:
        return []
    return [f"  confirm    with another client: {replace_control_characters(str(command))}"]


def format_faultless_hint(command: object) -> list[str]:
    if not command:
        return []
    return [f"  next       see whether it needs a fault: {replace_control_characters(str(command))}"]


def _format_summary_of_valid_run(result: Mapping[str, Any], spec: Mapping[str, Any]) -> list[str]:
    checkers = list_deciding_checkers(result)
    # The user of a front end such as `chaos app` does not choose checkers, so their names would mean nothing.
    checked = "" if spec.get("workload") in list_names("front_ends") else f" by {', '.join(checkers)}"
    finding = f"no violation found{checked}" if checkers else "no checker ran that can find a violation"
    prevented = replace_control_characters(describe_prevented_reads(result))
    verdict = f"valid, but {prevented}" if prevented else "valid"
    lines = [f"{verdict}: {_describe_how_much_was_tested(result, spec)}; {finding}"]
    if (result.get("ops") or {}).get("ok") == 0:
        lines = [
            (
                "valid, but nothing was tested: "
                f"no client operation succeeded in this run of {_describe_how_much_was_tested(result, spec)}"
            )
        ]
    if untested := describe_untested_failover(result):
        lines[0] += f", but {replace_control_characters(untested)}"
    if unchecked := result.get("unchecked"):
        lines[0] += f"; unchecked: {replace_control_characters(str(unchecked))}"
    if remark := result.get("reason"):
        lines.append(f"  weak evidence: {replace_control_characters(str(remark))}")
    allowed, names = _count_by_severity([a for a in _collect_anomalies(result) if a.get("allowed")])
    if allowed:
        lines.append(
            f"  allowed    {names}: {replace_control_characters(str(allowed[0].get('summary', '')))}"
        )
    return lines


def _count_by_severity(
    anomalies: list[Mapping[str, Any]],
) -> tuple[list[Mapping[str, Any]], str]:
    """Return the anomalies sorted by severity, and a list of their counts such as `lost-write ×3,
    duplicate ×1`.
    """
    counts: Counter[str] = Counter()
    for anomaly in anomalies:
        counts[str(anomaly.get("name"))] += int(anomaly.get("affected") or 1)
    worst = sorted(anomalies, key=lambda a: severity_sort_key(str(a.get("name")), [a]))
    return worst, ", ".join(f"{n} ×{counts[n]}" for n in dict.fromkeys(str(a.get("name")) for a in worst))


def _format_summary_of_invalid_run(result: Mapping[str, Any], spec: Mapping[str, Any]) -> list[str]:
    worst, names = _count_by_severity([a for a in _collect_anomalies(result) if not a.get("allowed")])
    lines = [
        f"invalid: {names or 'a guarantee was violated'}, in {_describe_how_much_was_tested(result, spec)}"
    ]
    if failure := why_not_recovered(result):
        lines.append(f"  {replace_control_characters(failure)}")
    if worst:
        lines += format_anomaly(worst[0])
        lines += format_blame(worst[0])
        lines += format_cost(result, worst[0])
        if needs := describe_needed_faults(result):
            lines.append(f"  needs      {replace_control_characters('; '.join(needs))}")
        advice = collect_advice(worst)
        if read_advice(worst[0]):
            # The advice for the anomaly above needs no heading.
            lines += format_advice(advice.pop(0).advice)
        lines += format_entries(advice, "  ")
    again = result.get("repro") or (build_repro_command(spec) if spec.get("system") else None)
    return [*lines, f"  reproduce  {replace_control_characters(str(again))}"] if again else lines


def format_blame(anomaly: Mapping[str, Any]) -> list[str]:
    """Return the line that names the cause of an anomaly of `result.json`, or no line if none is known."""
    blame = summarize_blame(anomaly)
    return [f"  blame      {replace_control_characters(blame)}"] if blame else []


def format_cost(result: Mapping[str, Any], anomaly: Mapping[str, Any]) -> list[str]:
    """Return the line that says what the safe settings cost, or no line if they were not tried."""
    cost = describe_safe_cost(result, anomaly)
    return [f"  cost       {replace_control_characters(cost)}"] if cost else []


def format_anomaly(anomaly: Mapping[str, Any]) -> list[str]:
    """Return the indented lines for an anomaly of `result.json`: a headline, numbered steps and details."""
    text = replace_control_characters(str(anomaly.get("summary", "")))
    parts = _HEADLINE.fullmatch(text) if len(text) > MAX_LINE_LENGTH else None
    if parts is None:
        return [f"  {text}", *format_steps(anomaly)]
    return [f"  {parts[1]}", *format_steps(anomaly), f"  details    {parts[2]}"]


def format_steps(anomaly: Mapping[str, Any]) -> list[str]:
    """Return the numbered steps of the timeline of an anomaly of `result.json`."""
    steps = sorted(anomaly.get("story") or (), key=lambda step: step["time"])
    # A history file without timestamps uses event indices as times, which would all print as 0.000 s.
    has_times = any(step["time"] >= 1_000_000 for step in steps)
    lines = []
    for number, step in enumerate(steps, start=1):
        text = str(step["text"])
        node = step.get("node")
        if node and step.get("op") is None and node not in text:
            text = f"{node}: {text}"
        if len(text) > MAX_LINE_LENGTH:
            text = text[: MAX_LINE_LENGTH - 1] + "…"
        time = f"{format_seconds(step['time']):>9}  " if has_times else ""
        lines.append(f"   {number:>2}. {time}{replace_control_characters(text)}")
    return lines


def _format_inconclusive(result: Mapping[str, Any], spec: Mapping[str, Any]) -> list[str]:
    reason = str(result.get("reason") or "the run was not checked")
    headline = why_not_recovered(result) or reason
    others = reason.removeprefix(headline).removeprefix("; ")
    lines = [
        f"unknown: {replace_control_characters(headline)}",
        *([f"  also       {replace_control_characters(others)}"] if others else []),
        f"  checked    {_describe_how_much_was_tested(result, spec)}",
    ]
    again = str(result.get("repro") or (build_repro_command(spec) if spec.get("system") else ""))
    remedy = find_advice_for_unknown_verdict(
        reason, of_file=not again, codes=result.get("reason_codes") or ()
    )
    if remedy:
        lines.append(f"  try        {remedy}")
    return [*lines, f"  reproduce  {replace_control_characters(again)}"] if again else lines


def _collect_notes(result: Mapping[str, Any]) -> list[str]:
    """Return the informational notes that the checkers and the plugin of the system under test added to a
    run's result.
    """
    answers = [(r.get("measures") or {}).get("told") for r in result.get("results") or ()]
    return [str(remark) for remark in (*answers, *(result.get("remarks") or ())) if remark]


def _describe_how_much_was_tested(result: Mapping[str, Any], spec: Mapping[str, Any]) -> str:
    """Describe how much the run tested: the number of operations, the faults that took effect, and the
    noteworthy system states ("situations") that it reached.
    """
    ops = result.get("ops") or {}
    total = sum(n for n in ops.values() if isinstance(n, int))
    outcomes = ", ".join(f"{ops[name]:,} {name}" for name in OUTCOMES if name in ops)
    parts = [f"{total:,} operations ({outcomes})"]
    faults = (result.get("faults") or {}).get("bitten", 0)
    if faults or spec.get("system"):
        parts.append(f"{faults} fault{'' if faults == 1 else 's'} that took effect")
    if situations := select_reachable_situations(result):
        parts.append(f"{sum(1 for n in situations.values() if n)} of {len(situations)} situations reached")
    return ", ".join(parts)


def _collect_anomalies(result: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    return [a for r in result.get("results") or () for a in r.get("anomalies") or ()]
