"""The tests of a suite whose system is an adapter: their settings, and the search of `chaos explore`."""

from __future__ import annotations

import json
from collections import Counter

import click
from msgspec.structs import replace

from ..api.errors import UserError
from ..api.formatting import shorten_path
from ..campaign.ci.run import FAILED, PASSED, UNKNOWN, SuiteTestResult, explain_not_run, make_untested
from ..campaign.ci.suite import AdapterSearch, Test
from ..campaign.engine import Engine
from ..campaign.probe import can_probe, fit_series
from ..run.planning.config_parsing import parse_duration_ms
from .exploration import write_reports
from .explore import BRANCHING_DEFAULTS, SearchRequest, run_search
from .series_options import SeriesOptions

SHOWN_LABELS = ("signature", "cause", "blame", "note", "steps", "repeat", "next")


def fit_test(test: Test, engine: Engine) -> Test:
    """Return the test with the settings that its workload needs on the server, and print them."""
    if engine.budget.is_exhausted or not can_probe(test):
        return test
    probe = fit_series(test.to_run_spec())
    for choice in probe.choices:
        click.echo(f"test '{test.name}': {choice}", err=True)
    return replace(test, settings=probe.spec.settings)


def search_adapter(test: AdapterSearch, engine: Engine, series: SeriesOptions) -> SuiteTestResult:
    """Search for the test's `explore` time, or for what remains of the suite's budget.

    The search continues after a finding, so that the list of signatures is complete.
    """
    if engine.stop_reason:
        return make_untested(test.name, explain_not_run(engine))
    wanted_s = parse_duration_ms(str(test.explore), "explore") / 1000
    left_s = engine.budget.remaining_seconds
    seconds = wanted_s if left_s is None else min(wanted_s, left_s)
    asked = replace(test.to_run_spec(), time_limit_ms=BRANCHING_DEFAULTS.time_limit_ms)
    try:
        exploration, spec, _ = run_search(asked, test.given, seconds, series, SearchRequest())
    except UserError as error:
        # A server that does not start must not cost the results of the other tests.
        return make_untested(test.name, str(error))
    engine.interrupted = exploration.interrupted
    findings, verdict = write_reports(exploration, spec, series.out)
    details = []
    for finding, _, lines in findings:
        details.append(f"{finding.name}: {finding.summary}")
        details += [f"  {label:<9} {text}" for label, text in lines if label in SHOWN_LABELS]
    accept = tuple(sorted({*test.accept, *exploration.accept})) if exploration.accept else ()
    if accept:
        details.append(f"if these findings are known, use accept = {json.dumps(accept, ensure_ascii=False)}")
    notes = []
    if seconds < wanted_s:
        notes.append(f"searched for {seconds:.0f} of {wanted_s:g} s: the budget is spent")
    if left := sum(each.status == "not run" and not each.reason for each in exploration.survey):
        notes.append(f"the search ended before {left} of its short runs")
    if unfit := [each.workload for each in exploration.survey if each.status == "not run" and each.reason]:
        notes.append(f"cannot run: {', '.join(unfit)}")
    if off := {name for each in exploration.survey if not each.is_trial for name in each.without}:
        notes.append(f"turned off in some or all runs: {', '.join(sorted(off))}")
    if exploration.page:
        notes.append(f"report: {shorten_path(exploration.page)}")
    has_passed = exploration.is_conclusive and not exploration.interrupted
    return SuiteTestResult(
        name=test.name,
        outcome=FAILED if findings else PASSED if has_passed else UNKNOWN,
        reason=verdict.partition(": ")[2],
        asked=exploration.runs,
        runs=exploration.runs,
        found=dict(Counter(finding.name for finding, _ in exploration.found)),
        failures=(),
        seconds=exploration.seconds,
        notes=tuple(notes),
        unrecovered=exploration.unrecovered and exploration.unrecovered[1],
        details=tuple(details),
        accept=accept,
    )
