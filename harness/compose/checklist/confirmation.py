"""Decides which runs show that a fault causes a failure: repetitions with the fault, and controls without."""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum

from ...api.failures import FAILED_RECOVERY, is_accepted
from ...api.formatting import format_count
from .. import settings
from ..scenarios import Scenario
from ..summary import FindingGroup, HitRate
from ..testing.records import Finding
from .runs import Order, Purpose, Run

CONFIRMATION_RUNS = 3


class Phase(StrEnum):
    ALONE = "alone"
    """Repeats the scenario that failed."""
    IN_SEQUENCE = "in sequence"
    """Repeats it after the scenarios that preceded it, because it did not fail alone."""
    CONTROL = "control"
    DONE = "done"


class Confirmation:
    """Confirms the findings of the last of the scenarios that a run has tried."""

    def __init__(
        self, groups: Sequence[FindingGroup], tried: Sequence[Scenario], accept: Sequence[str]
    ) -> None:
        self.groups = groups
        self.phase = Phase.ALONE
        self._tried = tried
        self._accept = accept
        self._scenarios = tried[-1:]
        self._runs = 0
        self._rates = [HitRate() for _ in groups]

    def create_order(self) -> Order:
        """Return the next run. Report its result with `finish` before the next call."""
        progress = f"{self._runs + 1} of {CONFIRMATION_RUNS}"
        if self.phase is Phase.CONTROL:
            text = f"control without the fault, {progress}"
            return Order(Purpose.CONTROL, text, self._scenarios, {settings.CONTROL.name: True})
        # The search for the cure can take longer than the rest of a run.
        cures = [each.finding.cause for each in self.groups if each.finding.is_cured]
        changes = {settings.SUSPECT.name: cures[0]} if cures else {}
        return Order(Purpose.REPEAT, f"confirming, {progress}", self._scenarios, changes)

    def finish(self, run: Run) -> list[Finding]:
        """Record the result of a run, and return its findings that are not among those to be confirmed."""
        others = []
        if self.phase is Phase.CONTROL:
            self._count_control(run)
        else:
            others = self._count_repetition(run)
        self._runs += 1
        if self._runs == CONFIRMATION_RUNS:
            self._runs = 0
            self._enter_next_phase()
        return others

    def _enter_next_phase(self) -> None:
        if self.phase is not Phase.CONTROL and any(rate.failed for rate in self._rates):
            self.phase = Phase.CONTROL
        elif self.phase is Phase.ALONE and len(self._tried) > 1:
            self.phase = Phase.IN_SEQUENCE
            self._scenarios = self._tried
            self._rates = [HitRate() for _ in self.groups]
        else:
            self.phase = Phase.DONE

    def _count_repetition(self, run: Run) -> list[Finding]:
        record = run.failure
        others = record.findings if record else []
        for group, rate in zip(self.groups, self._rates, strict=True):
            rate.runs += 1
            if not group.with_fault.failed:
                group.with_fault = rate
            finding = next((each for each in others if self._is_same(each, group.finding)), None)
            if record is None or finding is None:
                continue
            others.remove(finding)
            rate.failed += 1
            group.with_fault = rate
            group.control = HitRate()
            group.finding = finding
            group.scenario = record.name
            earlier = len(run.records) - 1
            group.description = record.description + (
                f" (following {format_count(earlier, 'other scenario')})" if earlier else ""
            )
            group.logs = record.logs
            group.run = str(run.folder)
        return others

    def _count_control(self, run: Run) -> None:
        # A control that did not reach its end shows nothing.
        if not run.failure and len(run.records) < len(self._scenarios):
            return
        for group, rate in zip(self.groups, self._rates, strict=True):
            if rate.failed:
                group.control.runs += 1
                group.control.failed += run.failure is not None

    def _is_same(self, one: Finding, other: Finding) -> bool:
        if one.anomaly != other.anomaly or is_accepted(one.signature, self._accept):
            return False
        # More than one restart may cure the same failed recovery.
        is_illness = one.anomaly == FAILED_RECOVERY and not (one.is_exit or other.is_exit)
        return one.cause == other.cause or is_illness
