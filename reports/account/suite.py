"""The account of a suite, which the terminal, JUnit, Markdown and HTML only lay out.

It is built from the results of the tests, as `chaos ci --json` prints them. Its texts are final, but neither
wrapped nor escaped.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from ...harness.api.bugs.hazards import UnshownHazard
from ...harness.api.text.formatting import format_count, shorten_path
from ...harness.campaign.limits import Reading
from ...harness.run.checking.advice import AdviceEntry
from ..advice import Line
from ..checklist import build_checklist_rows
from ..findings import split_summary
from ..hazards import read_hazards
from ..impact import read_impact
from .failure import Stored, build_failure
from .limits import OUTCOMES, LimitRow, describe_reading
from .model import Failure, Table

MAX_CELL_LENGTH = 44
"""A longer reason for a test that has not passed stands only below the table."""
_POINTER = re.compile(r"(reproduce|report)(?: ([^:]+))?: (.+)")
"""A note that is a command or a path, which must not be wrapped."""


class Closing(NamedTuple):
    """The facts that a suite reports besides the results of its tests."""

    models: Sequence[str] = ()
    """How the simulated systems relate to the real products."""
    caveat: str = ""
    """A clause that ends the verdict."""
    shard: str = ""
    is_interrupted: bool = False


class Measurement(NamedTuple):
    measured: str
    limit: str = ""


class FailedSeed(msgspec.Struct, frozen=True, kw_only=True):
    """A run that fails its test."""

    heading: str
    """The seed, with its unexpected anomalies or the limit that it broke."""
    failure: Failure | None
    """Only the first run of a test has steps, because each report has its own."""
    lines: tuple[Line, ...]


class TestAccount(msgspec.Struct, frozen=True, kw_only=True):
    __test__ = False

    name: str
    outcome: str
    runs: int
    seconds: float
    message: str
    """All that has decided the outcome, for a format without a table."""
    measurements: tuple[Measurement, ...]
    """The test's rows in the table."""
    reasons: tuple[str, ...]
    """The parts of `message` that neither the table nor `seeds` has."""
    seeds: tuple[FailedSeed, ...]
    details: tuple[Line, ...]
    """The findings of a search, or the lines below `tables`."""
    advice: tuple[AdviceEntry, ...]
    notes: tuple[Line, ...]
    hazards: tuple[UnshownHazard, ...]
    tables: tuple[Table, ...] = ()

    @property
    def has_section(self) -> bool:
        """False if the table and the notes of the suite say all about the test."""
        has_pointer = any(note.is_command for note in self.notes)
        return self.outcome != "passed" or bool(self.tables or self.details or self.advice or has_pointer)


class SuiteAccount(msgspec.Struct, frozen=True, kw_only=True):
    outcome: str
    """The worst outcome of the tests, or `interrupted`. Scripts read it."""
    summary: str
    """The number of tests with each outcome, the size of the suite, and what limits its verdict."""
    tests: tuple[TestAccount, ...]
    """Those that have failed come first, and then those that are `unknown`."""
    notes: tuple[Line, ...]
    """The notes of the tests without a section, the hazards and the models, each of them once."""


def build_suite_account(results: Sequence[Stored], seconds: float, closing: Closing) -> SuiteAccount:
    order = list(OUTCOMES.values())
    tests = sorted(map(build_test_account, results), key=lambda test: order.index(test.outcome))
    counts = Counter(test.outcome for test in tests)

    if tests:
        size = f"{format_count(sum(test.runs for test in tests), 'run')}, {seconds:.0f} s"
        summary = f"{', '.join(f'{count} {outcome}' for outcome, count in counts.items())} ({size})"
    elif closing.is_interrupted:
        summary = "no test finished"
    else:
        subject = f"shard {closing.shard}" if closing.shard else "the suite"
        summary = f"nothing was tested, because {subject} has no tests"

    stuck = [result.get("unrecovered") for result in results if result["outcome"] == "unknown"]
    folder = next(filter(None, stuck), None)
    unrecovered = f"the system did not recover in run {shorten_path(folder)}" if folder else ""
    return SuiteAccount(
        outcome="interrupted" if closing.is_interrupted else next(iter(counts), "passed"),
        summary="; ".join(filter(None, (summary, unrecovered, closing.caveat))),
        tests=tuple(tests),
        notes=(*_merge_notes(tests), *(Line("system", model) for model in closing.models)),
    )


def build_test_account(result: Stored) -> TestAccount:
    outcome, failures = result["outcome"], result["failures"]
    finding = result.get("finding", result["reason"])
    impacts = {failure["run"]["seed"]: read_impact(failure["run"]) for failure in failures}
    readings = msgspec.convert(result.get("limits") or (), list[Reading])
    limits = [(reading.seed, describe_reading(reading, impacts.get(reading.seed))) for reading in readings]

    cell = finding
    if outcome != "passed" and len(finding) > MAX_CELL_LENGTH:
        names = ", ".join(failures[0].get("unexpected") or () if failures else ())
        cell = names if 0 < len(names) <= MAX_CELL_LENGTH else "see below"
    measurements = [Measurement(cell)] if cell else []
    measurements += [Measurement(row.measured, row.limit) for _, row in limits]
    if (outage_s := result.get("outage_s")) and not limits:
        measurements.append(Measurement(f"longest outage {outage_s:.1f} s"))

    deciding = [(seed, row) for seed, row in limits if row.outcome != "passed" or outcome == "passed"]
    broken = [(seed, row) for seed, row in deciding if row.outcome == "failed" and seed in impacts]
    reasons = [finding] if finding != cell else []
    reasons += [_name_seed(*limit) for limit in deciding if limit not in broken and outcome != "passed"]
    seeds = [
        _describe_seed(failure, [row for seed, row in broken if seed == failure["run"]["seed"]], not place)
        for place, failure in enumerate(failures)
    ]
    return TestAccount(
        name=result["name"],
        outcome=outcome,
        runs=result.get("runs", 0),
        seconds=result.get("seconds", 0.0),
        message="; ".join(filter(None, (finding, *(_name_seed(*limit) for limit in deciding)))),
        measurements=tuple(measurements),
        reasons=tuple(reasons),
        seeds=tuple(seeds),
        details=(*_label_details(result), *(Line(*each) for each in result.get("remarks", ()))),
        tables=tuple(Table(**each) for each in result.get("tables", ())),
        advice=msgspec.convert(result.get("advice") or (), tuple[AdviceEntry, ...]),
        notes=tuple(line for note in result.get("notes", ()) for line in _label_note(note)),
        hazards=tuple(read_hazards(result)),
    )


def _name_seed(seed: int | None, limit: LimitRow) -> str:
    return limit.sentence if seed is None else f"seed {seed}: {limit.sentence}"


def _label_note(note: str) -> list[Line]:
    if not (pointer := _POINTER.fullmatch(note)):
        return [Line("note", note)]
    label, subject, text = pointer.groups()
    return [*([Line("finding", subject)] if subject else []), Line(label, text, is_command=True)]


def _label_details(result: Stored) -> Iterator[Line]:
    """Yield the findings of a search, in which the indented lines have labels and the last can be a key."""
    details = result.get("details", ())
    for number, detail in enumerate(details, start=1):
        if detail.startswith(" "):
            label, _, text = detail.strip().partition(" ")
            yield Line(label, text.strip(), is_command=label in ("repeat", "next"))
        elif result.get("accept") and number == len(details):
            yield Line("next", detail, is_command=True)
        else:
            yield Line("found", detail)


def _describe_seed(failed: Stored, limits: Sequence[LimitRow], is_first: bool) -> FailedSeed:
    run, anomaly = failed["run"], failed.get("anomaly")
    # Results of releases before 0.13 do not tell the expected anomalies apart.
    names = failed.get("unexpected", [found["name"] for found in run["anomalies"]])
    unexpected = [found for found in run["anomalies"] if found["name"] in names]

    failure = None
    if anomaly:
        # The advice of all runs follows the last of them.
        whole = build_failure({**run, "repro": failed["repro"]}, [anomaly])
        failure = replace(whole, further=())
        if not is_first:
            failure = replace(failure, meaning="", steps=(), explanation=(), price=None)

    lines = [Line("fault", limit.fault) for limit in limits]
    lines += [
        Line("also" if anomaly else "found", f"{found['name']}: {split_summary(found['summary'])[0]}")
        for found in unexpected[bool(anomaly) :]
    ]
    lines += [Line("signature", found.get("signature", "")) for found in unexpected]
    lines += _list_facts(failed)
    what = [*(limit.sentence for limit in limits), ", ".join(names)]
    return FailedSeed(
        heading=f"seed {run['seed']}: {'; '.join(filter(None, what)) or run.get('reason') or 'invalid'}",
        failure=failure,
        lines=tuple(line for line in dict.fromkeys(lines) if line.text),
    )


def _list_facts(failed: Stored) -> Iterator[Line]:
    """Yield the failed scenarios of a run, its flaws, whether it failed again, and how to look into it."""
    run = failed["run"]
    for row in build_checklist_rows(run):
        if row.status == "failed":
            yield Line("scenario", ": ".join(filter(None, (row.name, row.description))))
    flaws = dict.fromkeys(name for found in run["anomalies"] for name in found.get("flaws") or ())
    yield Line("flaw", ", ".join(flaws))
    yield Line("rerun", failed["again"])

    yield Line("reproduce", failed["repro"], is_command=True)
    if report := failed.get("report"):
        yield Line("report", report, is_command=True)
    elif (folder := run.get("dir")) and Path(folder).exists():
        yield Line("kept", shorten_path(folder), is_command=True)


def _merge_notes(tests: Sequence[TestAccount]) -> Iterator[Line]:
    owners: dict[Line, list[str]] = {}
    for test in tests:
        notes = [] if test.has_section else list(test.notes)
        for hazard in test.hazards:
            notes += [
                Line("not shown", hazard.describe()),
                Line("to see it", hazard.command, is_command=True),
            ]
        for note in dict.fromkeys(note for note in notes if note.text):
            owners.setdefault(note, []).append(test.name)
    for note, names in owners.items():
        owner = f"test '{names[0]}'" if len(names) == 1 else f"{len(names)} tests"
        yield note if len(tests) == 1 or note.is_command else note._replace(text=f"{note.text} ({owner})")
