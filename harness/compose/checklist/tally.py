"""Enters the results of runs into the summary, and groups the scenarios that fail in the same way."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from ...api.failures import is_accepted
from ..scenarios import split_name
from ..summary import FindingGroup, HitRate, RunRow, ScenarioRow, Summary, list_names
from ..testing.records import ScenarioFinding, ScenarioRecord
from .runs import Order, Purpose, Run

ROUND_NOTE = "several faults shared runs of the tests; --isolate separates them"
RESUMED_NOTE = "--resume took over the results of scenarios that had passed"
AMBIGUOUS = "a property failed after several scenarios, which --only can tell apart"


class _GroupKey(NamedTuple):
    anomaly: str
    cause: str
    is_accepted: bool
    suspect: str
    """The service that has to cope with a fault at a request. Two services have two different bugs."""


class Tally:
    """`announce` receives each failure when it is found."""

    def __init__(self, summary: Summary, accept: Sequence[str], announce: Callable[[str], None]) -> None:
        self.repeats = HitRate()
        """How often the tests failed without faults, after they had passed."""
        self._summary = summary
        self._accept = accept
        self._announce = announce
        self._groups: dict[_GroupKey, FindingGroup] = {}
        self._problems: set[str] = set()
        self._rounds: set[str] = set()
        """The names of the rounds that have failed."""
        self._occasions: dict[str, list[str]] = {}
        """The scenarios in which each note was made."""

    def add_run(self, order: Order, run: Run) -> RunRow:
        """Enter the verdict and the problems of any run, and how often its tests failed."""
        summary = self._summary
        row = RunRow(purpose=order.purpose, verdict=run.verdict, seconds=run.seconds, run=str(run.folder))
        summary.runs.append(row)
        if not run.is_interrupted:
            summary.problems += [
                f"{each} (in {run.folder})" for each in run.problems if each not in self._problems
            ]
            self._problems.update(run.problems)
        summary.notes += [line for line in run.cleanup if line not in summary.notes]
        if baseline := run.baseline:
            self._count_repeats(failed=baseline.failed_repeats, runs=baseline.repeats)
            summary.flaky_output = summary.flaky_output or baseline.flaky_output
        for record in run.records:
            if order.purpose is Purpose.CONTROL:
                failed = record.failed_during + record.failed_after
                self._count_repeats(failed=failed, runs=record.test_runs + record.failed_after)
        return row

    def _count_repeats(self, *, failed: int, runs: int) -> None:
        self.repeats.failed += failed
        self.repeats.runs += runs
        self._summary.flaky = self.repeats if self.repeats.failed else None

    def add_record(self, record: ScenarioRecord, run: Run) -> list[FindingGroup]:
        """Enter the result of a scenario or a round, and return the groups of its findings.

        The scenarios of a failed round stay planned.
        """
        self.add_notes(record.notes, record.name)
        if record.members and not record.finding:
            for member in record.members:
                self._fill_row(member, record, run)
            if ROUND_NOTE not in self._summary.notes:
                self._summary.notes.append(ROUND_NOTE)
            return []
        if record.members:
            self._rounds.add(record.name)
        row = self._fill_row(record, record, run)
        groups = [self.add_finding(finding, record, run) for finding in record.findings]
        if groups:
            finding, group = min(
                zip(record.findings, groups, strict=True), key=lambda pair: pair[1].is_accepted
            )
            row.reason = finding.symptom
            row.finding = self._summary.findings.index(group) + 1
        return groups

    def _fill_row(self, own: ScenarioRecord, shared: ScenarioRecord, run: Run) -> ScenarioRow:
        """Fill a scenario's row from its result, from its own record and from that of its round."""
        row = self._find_row(own.name)
        result = run.results.get(own.name)
        if result and result.status == "failed":
            row.status = "failed"
            row.reason = f"{', '.join(result.anomalies)} occurred"
        elif own.name in run.accepted:
            row.status = "accepted"
            row.reason = f"{run.accepted[own.name]} occurred"
        elif result and result.status == "passed":
            row.status = "passed"
        else:
            row.status = "not-tested"
            row.reason = (result.reason or AMBIGUOUS) if result else "its run ended before it had a result"
        row.strikes = own.effective
        row.reaction = own.reaction
        row.recovery_seconds = own.recovery_seconds
        row.seconds = shared.seconds
        row.tests_failed = shared.failed_during > 0
        row.run = str(run.folder)
        return row

    def add_resumed(self, record: ScenarioRecord) -> None:
        """Enter a scenario that passed before the checklist was interrupted."""
        row = self._find_row(record.name)
        row.status = "passed"
        row.strikes = record.effective
        row.reaction = record.reaction
        row.recovery_seconds = record.recovery_seconds
        self.add_notes([RESUMED_NOTE], record.name)

    def skip(self, name: str, reason: str) -> None:
        row = self._find_row(name)
        row.status = "not-tested"
        row.reason = reason

    def _find_row(self, name: str) -> ScenarioRow:
        """Return the row of a planned scenario. Each execution of another one gets a new row."""
        rows = self._summary.scenarios
        row = next((row for row in rows if row.name == name and row.target), None)
        if row is None:
            rows.append(row := ScenarioRow(name=name))
        return row

    def add_notes(self, notes: Sequence[str], occasion: str) -> None:
        for note in notes:
            self._occasions.setdefault(note, []).append(occasion)

    def list_notes(self) -> list[str]:
        return [f"{note} ({list_names(occasions)})" for note, occasions in self._occasions.items()]

    def add_finding(self, finding: ScenarioFinding, record: ScenarioRecord, run: Run) -> FindingGroup:
        key = _GroupKey(
            finding.anomaly, finding.cause, is_accepted(finding.signature, self._accept), record.suspect
        )
        if key not in self._groups:
            self._groups[key] = FindingGroup.create(finding, record, run.folder, is_accepted=key.is_accepted)
            self._summary.findings.append(self._groups[key])
        group = self._groups[key]
        if record.name not in group.scenarios:
            group.scenarios.append(record.name)
            self._announce(record.describe(finding))
        if group.scenario in self._rounds and not record.members and not group.is_confirmed:
            group.cite(finding, record, run.folder)
        return group

    def drop_explained_rounds(self) -> None:
        """Remove each failed round of which a scenario has failed alone in the same way."""
        for group in self._summary.findings:
            for name in self._rounds.intersection(group.scenarios) - {group.scenario}:
                if set(split_name(name)).intersection(group.scenarios):
                    group.scenarios.remove(name)
                    self._summary.scenarios = [row for row in self._summary.scenarios if row.name != name]
