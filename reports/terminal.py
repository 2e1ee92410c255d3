"""The summary of a run that is printed to the terminal. These functions return the text without printing
it, and add colour only if asked to.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from ..harness.api.formatting import format_count, format_seconds
from ..harness.api.impact import Impact
from ..harness.api.registry import get_system_display_name, is_simulated, list_names
from ..harness.api.settings import format_setting_value as as_written
from ..harness.run.checking.advice import collect_advice, read_advice, read_remarks
from .advice import LABEL_WIDTH, format_advice, format_entries, replace_control_characters
from .blame import summarize_blame
from .checklist import describe_omitted_scenarios, format_checklist
from .consequences import severity_sort_key
from .fault_costs import format_rows, list_spans
from .findings import (
    MAX_LINE_LENGTH,
    collect_definitions,
    describe_held,
    is_unacknowledged,
    list_deciding_checkers,
    split_summary,
)
from .hazards import format_hazards, read_hazards
from .impact import describe_safe_cost, list_figures, list_time_caveats, read_impact
from .needs import describe_needed_faults
from .page import build_repro_command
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
OUTCOMES = {"ok": "successful", "fail": "failed", "info": "with an unknown outcome"}


def format_run_summary(
    result: Mapping[str, Any],
    spec: Mapping[str, Any],
    report: Path | None,
    *,
    colour: bool = False,
    verbose: bool = False,
) -> str:
    """Return the account of a run: what held or broke, what each fault cost, and what limits the verdict.

    `result` and `spec` are the contents of `result.json` and `spec.json`. `report` is the path of the HTML
    report, or None. `verbose` adds the details that otherwise only the report has.
    """
    verdict = str(result.get("verdict", "unknown"))
    lines = {"valid": _format_valid, "invalid": _format_invalid}.get(verdict, _format_unknown)(result, spec)
    lines[0] += describe_omitted_scenarios([result])
    if colour:
        lines[0] = lines[0].replace(verdict, f"{COLOURS.get(verdict, '')}{verdict}{RESET}", 1)
    lines[1:1] = _label("panic", *describe_server_failures(result))
    lines += [f"  {line}" for line in format_stall_evidence(result, report.parent if report else None)]
    if verdict != "valid" and result.get("ops"):
        lines += _label("tested", _describe_scope(result, spec))
    lines += _format_faults(result, spec, verbose)
    lines += map(replace_control_characters, format_checklist(result))
    contracts = ((each.get("measures") or {}).get("contract_summary") for each in result.get("results") or ())
    lines += _label("contract", *contracts)
    lines += _format_details(result) if verbose else []
    lines += _format_caveats(result)
    if verdict != "valid":
        lines += _label("reproduce", _get_repro_command(result, spec))
    lines += _label("confirm", result.get("confirm"))
    lines += format_faultless_hint(result.get("without_faults"))
    lines += format_driver_hint(result.get("with_driver"))
    return "\n".join(lines + _label("report", report))


def _label(label: str, *texts: object) -> list[str]:
    """Return a labelled line for each text that is not empty."""
    return [f"  {label:<{LABEL_WIDTH}} {replace_control_characters(str(text))}" for text in texts if text]


def _format_faults(result: Mapping[str, Any], spec: Mapping[str, Any], verbose: bool) -> list[str]:
    """Return the rows of the faults, the figures of the whole run, and what was left untested."""
    impact = read_impact(result)
    rows, figures = [], []
    if impact is not None and spec.get("workload") in list_names("front_ends"):
        rows = _format_stopped_output(impact, verbose)
    elif impact is not None:
        spans = list_spans(impact)
        rows = format_rows(impact, spans, verbose=verbose)
        figures = list_figures(impact, has_rows=bool(spans), verbose=verbose)
    figures += describe_faults_reads_and_load(result, verbose=verbose, has_rows=bool(rows))
    if impact is not None and (rows or any(label in ("latency", "outages") for label, _ in figures)):
        figures += list_time_caveats(impact)
    return [*rows, *(line for label, text in figures for line in _label(label, text))]


def _format_stopped_output(impact: Impact, verbose: bool) -> list[str]:
    """Return the rows for a user's program. Requests other than its results measure only the brokers."""
    faults, unprovoked = (
        tuple(replace(each, writes=None, reads=None, latencies=(), lost=None) for each in spans)
        for spans in (impact.faults, impact.unprovoked)
    )
    impact = replace(impact, faults=faults, unprovoked=unprovoked)
    stopped = [each for each in list_spans(impact) if each.output and each.output.longest_s]
    return format_rows(impact, stopped, verbose=verbose)


def _format_details(result: Mapping[str, Any]) -> list[str]:
    ops = result.get("ops") or {}
    held = result.get("held") or {}
    situations = select_reachable_situations(result)
    reached = [name for name, count in situations.items() if count]
    names = f": {', '.join(reached)}" if reached else ""
    return [
        *_label("operations", ", ".join(f"{ops[key]:,} {OUTCOMES[key]}" for key in OUTCOMES if key in ops)),
        *_label("checkers", ", ".join(list_deciding_checkers(result))),
        *_label("held", *(list(held.values())[1:] if result.get("verdict") == "valid" else ())),
        *_label("guarantee", result.get("promise")),
        *_label("situations", situations and f"{len(reached)} of {len(situations)} reached{names}"),
    ]


def _format_caveats(result: Mapping[str, Any]) -> list[str]:
    drawn = (result.get("drawn") or {}).items()
    return [
        *format_hazards(read_hazards(result), "  "),
        *_label("signature", *describe_signatures(result)),
        *_label("flaw", *describe_flaws(result)),
        *_label("model", result.get("model")),
        *(f"  {replace_control_characters(remark)}" for remark in _collect_notes(result)),
        *format_entries(collect_advice((), read_remarks(result.get("results") or ())), "  "),
        *_label("randomized", ", ".join(f"{name}={as_written(value)}" for name, value in drawn)),
        *["  interrupted: only the recorded part of the run was checked"] * bool(result.get("interrupted")),
    ]


def _get_repro_command(result: Mapping[str, Any], spec: Mapping[str, Any]) -> str:
    return str(result.get("repro") or (build_repro_command(spec) if spec.get("system") else ""))


def format_driver_hint(command: object) -> list[str]:
    return _label("confirm", command and f"with another client: {command}")


def format_faultless_hint(command: object) -> list[str]:
    return _label("next", command and f"see whether it needs a fault: {command}")


def _format_valid(result: Mapping[str, Any], spec: Mapping[str, Any]) -> list[str]:
    scope = _describe_scope(result, spec)
    # The user of a front end such as `chaos app` does not choose checkers, so their names would mean nothing.
    held = describe_held(result, names_checkers=spec.get("workload") not in list_names("front_ends"))
    prevented = describe_prevented_reads(result)
    headline = f"valid, but {prevented}: {held} ({scope})" if prevented else f"valid: {held} ({scope})"
    if (result.get("ops") or {}).get("ok") == 0:
        headline = f"valid, but nothing was tested: no client operation succeeded ({scope})"
    if untested := describe_untested_failover(result):
        headline += f", but {untested}"
    if unchecked := result.get("unchecked"):
        headline += f"; unchecked: {unchecked}"
    lines = [replace_control_characters(headline)]
    if remark := result.get("reason"):
        lines.append(f"  weak evidence: {replace_control_characters(str(remark))}")
    allowed, counts = _count_by_severity([a for a in _collect_anomalies(result) if a.get("allowed")])
    return lines + _label("allowed", allowed and f"{', '.join(counts)}: {allowed[0].get('summary', '')}")


def _count_by_severity(
    anomalies: list[Mapping[str, Any]],
) -> tuple[list[Mapping[str, Any]], list[str]]:
    """Return the anomalies sorted by severity, and the count of each name, such as `lost-write ×3`."""
    counts: Counter[str] = Counter()
    for anomaly in anomalies:
        counts[str(anomaly.get("name"))] += int(anomaly.get("affected") or 1)
    worst = sorted(anomalies, key=lambda a: severity_sort_key(str(a.get("name")), [a]))
    return worst, [f"{n} ×{counts[n]}" for n in dict.fromkeys(str(a.get("name")) for a in worst)]


def _format_invalid(result: Mapping[str, Any], spec: Mapping[str, Any]) -> list[str]:
    worst, counts = _count_by_severity([a for a in _collect_anomalies(result) if not a.get("allowed")])
    failure = [f"  {replace_control_characters(text)}" for text in (why_not_recovered(result),) if text]
    if not worst:
        return ["invalid: a guarantee was violated", *failure]
    meaning = collect_definitions(result).get(str(worst[0].get("name")), "").partition("; ")[0]
    if all(is_unacknowledged(each) for each in worst if each.get("name") == worst[0].get("name")):
        meaning = "a write that a client had read is gone, but no acknowledged write is"
    lines = [
        replace_control_characters(f"invalid: {counts[0]}" + (f": {meaning}" if meaning else "")),
        *failure,
        *format_anomaly(worst[0]),
        *format_blame(worst[0]),
        *format_cost(result, worst[0]),
        *_label("needs", "; ".join(describe_needed_faults(result))),
    ]
    advice = collect_advice(worst)
    if read_advice(worst[0]):
        # The advice for the anomaly above needs no heading.
        lines += format_advice(advice.pop(0).advice)
    return [*lines, *_label("also found", ", ".join(counts[1:])), *format_entries(advice, "  ")]


def format_blame(anomaly: Mapping[str, Any]) -> list[str]:
    """Return the line that names the cause of an anomaly of `result.json`, or no line if none is known."""
    return _label("blame", summarize_blame(anomaly))


def format_cost(result: Mapping[str, Any], anomaly: Mapping[str, Any]) -> list[str]:
    """Return the line that says what the safe settings cost, or no line if they were not tried."""
    return _label("cost", describe_safe_cost(result, anomaly))


def format_anomaly(anomaly: Mapping[str, Any]) -> list[str]:
    """Return the indented lines for an anomaly of `result.json`: a headline, numbered steps and details."""
    headline, details = split_summary(replace_control_characters(str(anomaly.get("summary", ""))))
    return [f"  {headline}", *format_steps(anomaly), *_label("details", details)]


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


def _format_unknown(result: Mapping[str, Any], spec: Mapping[str, Any]) -> list[str]:
    reason = str(result.get("reason") or "the run was not checked")
    headline = why_not_recovered(result) or reason
    remedy = find_advice_for_unknown_verdict(
        reason, of_file=not _get_repro_command(result, spec), codes=result.get("reason_codes") or ()
    )
    return [
        f"unknown: {replace_control_characters(headline)}",
        *_label("also", reason.removeprefix(headline).removeprefix("; ")),
        *_label("try", remedy),
    ]


def _collect_notes(result: Mapping[str, Any]) -> list[str]:
    """Return the informational notes that the checkers and the plugin of the system under test added to a
    run's result.
    """
    answers = [(r.get("measures") or {}).get("told") for r in result.get("results") or ()]
    return [str(remark) for remark in (*answers, *(result.get("remarks") or ())) if remark]


def _describe_scope(result: Mapping[str, Any], spec: Mapping[str, Any]) -> str:
    """Return the numbers of operations and of the faults that took effect, and what they ran on."""
    ops = {outcome: n for outcome, n in (result.get("ops") or {}).items() if isinstance(n, int)}
    total = sum(ops.values())
    parts = [f"{total:,} operation{'s' * (total != 1)}"]
    if not spec.get("system") and (others := [key for key in ("fail", "info") if ops.get(key)]):
        # The outcomes show whether a history file was read as its author meant it.
        parts[0] += f", including {' and '.join(f'{ops[key]:,} {OUTCOMES[key]}' for key in others)}"
    faults = (result.get("faults") or {}).get("bitten", 0)
    if faults or spec.get("system"):
        parts.append(format_count(faults, "fault") if faults else "no faults")
    name = get_system_display_name(str(spec.get("system") or ""))
    server = " ".join(filter(None, (name, " and ".join(map(str, result.get("versions") or ())))))
    if name and (backend := str(spec.get("backend") or "")):
        place = "this machine" if backend == "local" else backend
        server = "" if spec.get("workload") in list_names("front_ends") else server
        server = (f"simulated {server}" if is_simulated(backend) else f"{server} on {place}").strip()
    parts += [server] if server else []
    return ", ".join(parts)


def _collect_anomalies(result: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    return [a for r in result.get("results") or () for a in r.get("anomalies") or ()]
