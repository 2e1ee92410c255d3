"""Decides which runs show that a fault causes a failure: repetitions with the fault, and controls without."""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum

import msgspec

from ...api.failures import FAILED_RECOVERY, is_accepted
from ...api.formatting import format_count
from .. import settings
from ..scenarios import LONG_FAULT_MS, Scenario, split_name
from ..summary import FindingGroup, HitRate
from ..testing.records import ScenarioFinding
from .runs import Order, Purpose, Run

CONFIRMATION_RUNS = 3
"""How often a scenario is repeated at most, and how often it is controlled."""
EXACT_CONTROLS = 2
"""How often a fault at a request is controlled. Its repetition shows more than that of a timed fault."""
MAX_EARLIER_POINTS = 5
"""How many of the faults at requests that preceded a failure are repeated with it. There can be hundreds."""


class Phase(StrEnum):
    ALONE = "alone"
    """Repeats the scenario that failed."""
    IN_SEQUENCE = "in sequence"
    """Repeats it after the scenarios that preceded it, because it did not fail alone."""
    CONTROL = "control"
    DONE = "done"


class Confirmation:
    """Confirms the findings of the last of the scenarios that a run has tried.

    A fresh cluster may have another leader, so the scenario's `rotations` through the other peers follow it.
    """

    def __init__(
        self,
        groups: Sequence[FindingGroup],
        tried: Sequence[Scenario],
        accept: Sequence[str],
        rotations: Sequence[Scenario] = (),
    ) -> None:
        self.groups = groups
        self.phase = Phase.ALONE
        self._tried = tried
        self._accept = accept
        self._suspects = [tried[-1], *rotations]
        self._scenarios = self._suspects
        self._reached = 0
        """How many of the scenarios a repetition has needed at most to fail."""
        self._runs = 0
        self._rates = [HitRate() for _ in groups]

    @property
    def _is_enough(self) -> bool:
        """True if every repetition has failed, and there were enough to rule out chance.

        An exact fault needs one, and so does a long one, which the tests meet many times.
        """
        needed = 1 if self._scenarios[-1].point or self._scenarios[-1].is_long else 2
        return all(rate.failed == rate.runs >= needed for rate in self._rates)

    def create_order(self, retry_s: float) -> Order:
        """Return the next run. Report its result with `finish` before the next call.

        The scenario has failed for the whole recovery timeout, so its repetitions wait only for `retry_s`.
        """
        if self.phase is Phase.CONTROL:
            return Order(
                Purpose.CONTROL,
                "control without the fault",
                self._list_controls(),
                {settings.CONTROL.name: True},
            )
        # The search for the cure can take longer than the rest of a run.
        cures = [each.finding.cause for each in self.groups if each.finding.is_cured]
        changes = {settings.SUSPECT.name: cures[0]} if cures else {}
        # Any other scenario has never failed, so it gets its full time.
        shortened_s = retry_s if len(self._scenarios) == 1 else None
        return Order(
            Purpose.REPEAT, f"confirming, attempt {self._runs + 1}", self._scenarios, changes, shortened_s
        )

    def finish(self, run: Run) -> list[ScenarioFinding]:
        """Record the result of a run, and return its findings that are not among those to be confirmed."""
        if self.phase is Phase.CONTROL:
            self._count_control(run)
            self.phase = Phase.DONE
            return []
        others = self._count_repetition(run)
        self._runs += 1
        if self._runs == CONFIRMATION_RUNS or self._is_enough:
            self._runs = 0
            self._enter_next_phase()
        return others

    def _list_controls(self) -> list[Scenario]:
        """Return the scenarios several times. They inject nothing, so they can share a project."""
        is_long = sum(each.seconds for each in self._scenarios) * 1000 >= LONG_FAULT_MS[0]
        if is_long or len(self._scenarios) > 1:
            return [*self._scenarios]
        return [*self._scenarios] * (EXACT_CONTROLS if self._scenarios[0].point else CONFIRMATION_RUNS)

    def _enter_next_phase(self) -> None:
        if any(rate.failed for rate in self._rates):
            self.phase = Phase.CONTROL
            self._scenarios = self._scenarios[: self._reached]
        elif self.phase is Phase.ALONE and len(self._tried) > 1:
            self.phase = Phase.IN_SEQUENCE
            self._scenarios = [*_shorten(self._tried), *self._suspects[1:]]
            self._rates = [HitRate() for _ in self.groups]
        else:
            self.phase = Phase.DONE

    def _count_repetition(self, run: Run) -> list[ScenarioFinding]:
        record = run.failure
        # An earlier scenario that fails is another finding.
        names = {name for each in self._suspects for name in split_name(each.name)}
        is_last = record is not None and not names.isdisjoint(split_name(record.name))
        others = record.findings if record else []
        for group, rate in zip(self.groups, self._rates, strict=True):
            rate.runs += 1
            if not group.with_fault.failed:
                group.with_fault = rate
            finding = next((each for each in others if self._is_same(each, group.finding)), None)
            if record is None or finding is None or not is_last or record.has_missed:
                continue
            others.remove(finding)
            rate.failed += 1
            self._reached = max(self._reached, len(run.records))
            group.with_fault = rate
            group.control = HitRate()
            # The first failure waited for the whole timeout, which its detail states.
            has_waited = len(self._scenarios) == 1 and finding.cause == group.finding.cause
            detail = group.finding.detail if has_waited else finding.detail
            group.cite(msgspec.structs.replace(finding, detail=detail), record, run.folder)
            if (earlier := len(run.records) - 1) and self.phase is Phase.IN_SEQUENCE:
                group.description += f" (following {format_count(earlier, 'other scenario')})"
                group.trace = []
        return others

    def _count_control(self, run: Run) -> None:
        # A repetition that did not reach its end shows nothing, unless it failed.
        has_failed = run.failure is not None
        runs = (len(run.records) - has_failed) // len(self._scenarios) + has_failed
        runs = min(runs, len(self._list_controls()) // len(self._scenarios))
        for group, rate in zip(self.groups, self._rates, strict=True):
            if rate.failed:
                group.control = HitRate(int(has_failed), runs)

    def _is_same(self, one: ScenarioFinding, other: ScenarioFinding) -> bool:
        if one.anomaly != other.anomaly or is_accepted(one.signature, self._accept):
            return False
        # More than one restart may cure the same failed recovery.
        is_illness = one.anomaly == FAILED_RECOVERY and not (one.is_exit or other.is_exit)
        peers = {each.target.node for each in self._suspects if each.target}
        is_of_peer = {one.service, other.service} <= peers
        cause = one.cause.replace(one.service, other.service, 1) if is_of_peer else one.cause
        return cause == other.cause or is_illness


def _shorten(tried: Sequence[Scenario]) -> list[Scenario]:
    """Return the recent and the brief timed scenarios, which may have prepared the failure of the last."""
    recent = len(tried) - 1 - MAX_EARLIER_POINTS
    return [
        each
        for number, each in enumerate(tried)
        if number >= recent or not (each.is_long or (each.members or [each])[0].point)
    ]
