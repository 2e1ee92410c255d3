"""Terminal text for a campaign (a series of test runs): one line per run, and a summary of all runs."""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence
from pathlib import Path

import click
import msgspec

from ..harness.api.results import Verdict
from ..harness.api.settings import format_setting_value
from ..harness.api.text.formatting import format_count
from ..harness.campaign.runs import RunLine, list_advice_of_series
from ..harness.campaign.shrink.failure_rate import FailureRate
from ..harness.campaign.tally import Summary, Tally
from ..harness.faults.failovers import Failovers
from ..harness.run.checking.tested import Tested, sum_fault_counts_of_runs
from ..harness.run.outcome import load_stored_run_outcome
from .account.build import list_confirmations
from .account.failure import build_price
from .account.faults import describe_costliest
from .advice import format_entries, replace_control_characters
from .checklist import describe_omitted_scenarios, format_checklist_totals
from .hazards import format_hazards
from .impact import describe_worst, list_time_caveats
from .terminal import format_anomaly, format_blame, format_lines, format_price
from .tested import describe_faults_reads_and_load

COLOURS = {Verdict.VALID: "green", Verdict.INVALID: "red", Verdict.UNKNOWN: "yellow"}


def format_one_line_run_result(run: RunLine) -> str:
    """Return the line that is printed when one run of a campaign finishes."""
    verdict = click.style(f"{run.verdict.value:<8}", fg=COLOURS[run.verdict])
    what = (
        ", ".join(f"{f.name} ×{f.affected or f.count}" for f in run.anomalies)
        or run.reason
        or f"{run.ops['ok']} ok"
    )
    folder = f"  {run.dir}" if run.dir and run.verdict is not Verdict.VALID else ""
    like = f"  --episodes {run.episodes}" if run.episodes else ""
    chosen = (
        f"  with {', '.join(f'{name}={format_setting_value(one)}' for name, one in run.drawn.items())}"
        if run.drawn
        else ""
    )
    if flaws := dict.fromkeys(name for found in run.anomalies for name in found.flaws or ()):
        what += f" (flaw: {', '.join(flaws)})"
    if remarks := sum(not entry.anomalies for entry in run.advice or ()):
        what += f", {format_count(remarks, 'remark')}"
    return f"seed {run.seed:<6} {verdict} {what}{like}{chosen}{folder}"


def format_campaign_summary(
    summary: Summary, relevant: Container[str] | None = None, *, verbose: bool = True
) -> str:
    """Return the summary printed after a series of runs: the number of runs per verdict, the anomalies
    found, and the noteworthy system states ("situations") that the runs reached. A situation is
    listed as never reached only if some run could reach it, and it is among the `relevant` ones. Those that
    were reached need `verbose`.
    """
    tally = Tally.from_runs(summary.runs)
    verdicts = ", ".join(f"{n} {verdict}" for verdict, n in sorted(tally.verdicts.items()))
    omitted = describe_omitted_scenarios(run.tested for run in summary.runs if run.tested)
    lines = [f"{format_count(tally.runs, 'run')}: {verdicts}{omitted}"]
    if tally.found:
        found = ", ".join(f"{name} {n}" for name, n in sorted(tally.found.items()))
        lines.append(f"anomalies (runs): {found}")
        lines += _format_first_failed_run(summary.runs)
    lines += format_entries(list_advice_of_series(summary.runs))
    if tally.found:
        lines.append(_describe_runs_to_confirm(tally))
    lines += _format_fault_and_load_summary(summary.runs)
    lines += _format_costs(summary.runs)
    reachable = {
        name
        for run in summary.runs
        for name in run.situations
        if not (run.tested and name in (run.tested.unreachable or ()))
        and (relevant is None or name in relevant)
    }
    lines += _format_situations(
        {name: n for name, n in tally.situations.items() if (verbose if n else name in reachable)}
    )
    return "\n".join(
        [
            *lines,
            f"{_format_verdict(summary, tally)}{omitted}",
            *format_hazards(summary.not_shown or (), "  "),
        ]
    )


def _format_verdict(summary: Summary, tally: Tally) -> str:
    runs = format_count(tally.runs, "run")
    if summary.verdict is Verdict.INVALID:
        names = f" ({', '.join(tally.found)})" if tally.found else ""
        return f"invalid: {tally.verdicts[Verdict.INVALID]} of {runs} found a violation{names}"
    if summary.verdict is Verdict.VALID:
        seen = [run.tested.failovers for run in summary.runs if run.tested and run.tested.failovers]
        caveat = f", but {seen[0].untested}" if seen and all(each.untested for each in seen) else ""
        claims = {run.held for run in summary.runs if run.verdict is Verdict.VALID}
        if len(claims) == 1 and (held := claims.pop()):
            count = tally.verdicts[Verdict.VALID]
            return f"valid: {held} ({runs if count == tally.runs else f'{count} of {runs}'}){caveat}"
        return f"valid: no violation in {runs}{caveat}"
    return f"unknown: {summary.reason}"


def _format_costs(runs: Sequence[RunLine]) -> list[str]:
    """Return the worst figures of the runs, the costliest fault, and what limits their times."""
    impacts = {run.seed: run.impact for run in runs if run.impact}
    if not (worst := describe_worst(list(impacts.values()))):
        return []
    lines = [f"measured: {worst}"]
    if costliest := describe_costliest(impacts):
        lines.append(f"worst fault: {replace_control_characters(costliest)}")
    busiest = max(impacts.values(), key=lambda impact: impact.cpu_wait_share or 0)
    return lines + [f"{label}: {text}" for label, text in list_time_caveats(busiest)]


def _format_fault_and_load_summary(runs: Sequence[RunLine]) -> list[str]:
    """Return lines that summarize the faults of all runs. If any run fell short of the requested operation
    rate, also describe the first such run.
    """
    tested = [run.tested for run in runs if run.tested is not None]
    missed = next((one.rate for one in tested if one.rate is not None and one.rate.missed), None)
    total = Tested(
        faults=sum_fault_counts_of_runs(tested),
        rate=missed,
        failovers=Failovers(
            tuple(each for one in tested if one.failovers for each in one.failovers.takeovers),
            unwritable=tuple(each for one in tested if one.failovers for each in one.failovers.unwritable),
        ),
        history_full=any(one.history_full for one in tested),
    )
    return [
        f"{label}: {text}"
        for label, text in describe_faults_reads_and_load({"tested": msgspec.to_builtins(total)})
    ] + format_checklist_totals(tested)


def _format_first_failed_run(runs: Sequence[RunLine]) -> list[str]:
    """Return lines that describe the first run with an anomaly: its steps, blame, reproduction command
    and report path.
    """
    run = next(run for run in runs if run.anomalies)
    outcome = load_stored_run_outcome(Path(run.dir)) if run.dir else None
    first = run.anomalies[0]
    found = next((a for a in outcome.result.anomalies if a.name == first.name), None) if outcome else None
    summary, *steps = format_anomaly(msgspec.to_builtins(found or first), verbose=False)
    lines = [f"seed {run.seed}: {summary.strip()}", *steps]
    if outcome is not None:
        result = msgspec.to_builtins(outcome.result)
        if anomaly := msgspec.to_builtins(found):
            price = build_price(result, anomaly)
            lines += [*format_blame(anomaly), *(format_price(price) if price else ())]
        lines += [f"  reproduce  {outcome.result.repro}"] if outcome.result.repro else []
        lines += format_lines(list_confirmations(result))
    return [*lines, f"  report     {run.dir}/report.html"] if run.dir else lines


def _describe_runs_to_confirm(tally: Tally) -> str:
    """Return a sentence that gives the number of clean runs needed to confirm a fix, based on the rarest
    anomaly found.
    """
    silent = FailureRate(min(tally.found.values()), tally.runs).runs_needed_to_reproduce_failure
    return f"after a fix, {silent} runs without a failure confirm the fix with 95 % confidence"


def _format_situations(situations: Mapping[str, int]) -> list[str]:
    lines: list[str] = []
    reached = {name: n for name, n in sorted(situations.items()) if n}
    never = [name for name, n in sorted(situations.items()) if not n]
    if reached:
        lines.append("situations reached: " + ", ".join(f"{name} {n}" for name, n in reached.items()))
    if never:
        lines.append("never reached: " + ", ".join(never))
    return lines
