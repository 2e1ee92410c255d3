"""Decides the runs of a project with templates, which get a nemesis instead of one scenario after another."""

from __future__ import annotations

import shlex
from collections import deque
from collections.abc import Sequence
from pathlib import Path

import msgspec

from ...api.formatting import format_count
from ...api.schedule import Fault
from .. import settings
from ..antithesis.results import list_active, list_recent
from ..request import Subject
from ..scenarios import CATCH_UP, CPU, FAULT_TYPES, Scenario, Target, is_selected, name_scenario
from ..summary import Summary
from ..testing.records import ScenarioRecord
from ..testing.timed import NAME
from .confirmation import CONFIRMATION_RUNS
from .ledger import Ledger
from .overlap import Overlap, can_draw
from .runs import Order, Purpose, Run

BUDGET_S = 600
MAX_LENGTH_S = 180
MIN_LENGTH_S = 10
AFTER_FAILURE_MS = 10_000
"""How much longer than the first time a repetition waits for a failure."""
OF_TIMELINES = (Purpose.TIMELINE, Purpose.PROPERTY_REPEAT, Purpose.PROPERTY_CONTROL)
CORES = (0.02, 0.1)
UNPLANNED = "templates get a nemesis, unless you pass --nemesis checklist"
SUSPECTS = "the table marks each fault at or just before a failure: `chaos shrink` finds those that cause it"
IN_FAILED_TIMELINE = "a timeline failed, and any of its faults may be the cause"


def wants_nemesis(subject: Subject, planned: Sequence[Scenario]) -> bool:
    """Return False if an option needs each scenario to have a result of its own."""
    request = subject.request
    names_scenario = any("@" in each and not each.endswith((f"@{NAME}", "@*")) for each in request.accept)
    is_checklist = request.nemeses or request.isolate or request.shard or request.resume or names_scenario
    return not is_checklist and any(map(can_draw, planned))


class Timelines:
    """Each timeline is one run. A property that fails in it is repeated, for its hit rate, and controlled."""

    def __init__(
        self, subject: Subject, summary: Summary, planned: Sequence[Scenario], ledger: Ledger
    ) -> None:
        scenarios = list(filter(can_draw, planned))
        self._summary = summary
        self._ledger = ledger
        self._has_power = {each.needs_power for each in scenarios}
        peers = [node for group in summary.peers for node in group]
        self._drop_rows([each for each in planned if not can_draw(each)])
        if any(is_selected(name_scenario("kill", Target(node)), subject.request.skip) for node in peers):
            scenarios = list(map(_drop_kills, scenarios))
        self._overlap = Overlap([*scenarios, *_plan_throttling(subject, scenarios)], subject.request.seed)
        self._absentees = {
            node: group
            for group in summary.peers
            for node in group
            if subject.selects(name_scenario(CATCH_UP, Target(node)))
        }
        self._count = 0
        self._overhead_s = 0.0
        """How much longer than its faults the latest run took."""
        self._follow_ups: deque[tuple[Order, Path]] = deque()
        self._origin: Path | None = None
        """The run that the current one repeats, if any."""
        self._active_ns = self._driving_ns = 0

    def create_order(self, left_s: float, startup_s: float, *, is_failing_fast: bool) -> Order | None:
        """Return the next run, or None if there should be no further one. Report it with `finish`."""
        left_s -= max(self._overhead_s, startup_s)
        while self._follow_ups:
            order, self._origin = self._follow_ups.popleft()
            if order.scenarios[0].faults[-1].at_ms / 1000 <= left_s:
                return order
        self._origin = None
        if is_failing_fast or (left_s < MIN_LENGTH_S and self._count):
            return None
        # Each set of commands gets a timeline, and a second one is there for the loss of power.
        wanted = max(self._ledger.timelines, len(self._has_power)) - self._count
        length_s = max(MIN_LENGTH_S, min(MAX_LENGTH_S, left_s / max(1, wanted)))
        has_power = True in self._has_power and (self._count % 2 == 1 or False not in self._has_power)
        faults = self._overlap.draw(int(length_s * 1000), self._absentees, has_power=has_power)
        self._count += 1
        self._ledger.timeline += 1
        changes = {settings.KNOWN_FAILURES.name: shlex.join(self._ledger.list_failed_signatures())}
        return Order(Purpose.TIMELINE, f"timeline {self._count}", [Scenario(NAME, faults)], changes)

    def finish(self, order: Order, run: Run) -> None:
        """Record a run, which the ledger has already been given."""
        if self._origin is not None:
            if order.purpose is Purpose.PROPERTY_REPEAT and run.records:
                self._ledger.add_repetition(self._origin, run.folder)
            elif run.records:
                self._ledger.add_control(self._origin)
            return
        if not run.records or run.properties is None:
            return
        record = run.records[0]
        active_ns, driving_ns = run.properties.measure_fault_share()
        self._active_ns += active_ns
        self._driving_ns += driving_ns
        self._overhead_s = run.seconds - driving_ns / 1e9
        self._fill_rows(record, run)
        if self._ledger.needs_control(run.folder):
            self._plan_follow_ups(order.scenarios[0], record, run.folder)

    def list_notes(self) -> list[str]:
        if not self._driving_ns:
            return []
        failed = [row for row in self._summary.scenarios if row.status == "failed"]
        return [
            *([SUSPECTS] if len(failed) > 1 else []),
            f"in {format_count(self._count, 'timeline')}, overlapping faults were active for "
            f"{self._active_ns / self._driving_ns:.0%} of the drivers' {self._driving_ns / 1e9:.0f} s",
        ]

    def _drop_rows(self, scenarios: Sequence[Scenario]) -> None:
        names = {each.name for each in scenarios}
        self._summary.scenarios = [row for row in self._summary.scenarios if row.name not in names]
        self._summary.unplanned |= {
            each.fault_type: UNPLANNED for each in scenarios if each.fault_type in FAULT_TYPES
        }

    def _fill_rows(self, record: ScenarioRecord, run: Run) -> None:
        assert run.properties
        failures = self._ledger.list_new_failures(run.folder)
        blamed = set()
        for failure in failures:
            before = run.properties.list_faults_before(failure)
            near = [*list_active(before, failure.time_ns), *list_recent(before, failure.time_ns)]
            blamed |= {each.scenario for each in near or before[-1:]}
        if record.finding and len(record.tried) == 1:
            blamed.add(record.tried[0].name)
        rows = {row.name: row for row in self._summary.scenarios if row.status != "unavailable"}
        # One peer stands for the others in the row of `catch-up`.
        stand_in = next((row for row in rows.values() if row.fault_type == CATCH_UP), None)
        for each in record.tried:
            row = rows.get(each.name) or (stand_in if each.name.startswith(CATCH_UP) else None)
            if row is None:
                continue
            row.strikes += each.effective
            if row.status == "failed":
                continue
            if each.name in blamed:
                row.status, row.reason = "failed", "a timeline failed during this fault or just after it"
            elif each.effective and not (failures or record.finding or record.unchecked):
                row.status, row.reason = "passed", ""
            elif row.status != "passed":
                row.status, row.reason = (
                    "not-tested",
                    each.shortfall or record.unchecked or IN_FAILED_TIMELINE,
                )
            else:
                continue
            row.run = str(run.folder)

    def _plan_follow_ups(self, timeline: Scenario, record: ScenarioRecord, folder: Path) -> None:
        last = timeline.faults[max(record.faults, default=0)]
        faults = tuple(each for each in timeline.faults if each.at_ms <= last.at_ms + AFTER_FAILURE_MS)
        scenarios = [Scenario(NAME, faults)]
        for number in range(1, CONFIRMATION_RUNS + 1):
            text = f"repeating the timeline, {number} of {CONFIRMATION_RUNS}"
            self._follow_ups.append((Order(Purpose.PROPERTY_REPEAT, text, scenarios), folder))
        control = Order(
            Purpose.PROPERTY_CONTROL, "control without the faults", scenarios, {settings.CONTROL.name: True}
        )
        self._follow_ups.append((control, folder))


def _drop_kills(scenario: Scenario) -> Scenario:
    """Keep `catch-up` from killing a peer if `--skip` has ruled kills out."""
    if scenario.fault_type != CATCH_UP:
        return scenario
    return msgspec.structs.replace(scenario, faults=scenario.faults[:1])


def _plan_throttling(subject: Subject, scenarios: Sequence[Scenario]) -> list[Scenario]:
    """Return a scenario that limits the CPU time for each node that may be paused."""
    targets = [each.target for each in scenarios if each.fault_type == "pause" and each.target]
    return [
        Scenario(
            name_scenario(CPU, target),
            tuple(Fault(at_ms=0, kind=CPU, selector=target.node, params={"cores": each}) for each in CORES),
            CPU,
            target,
        )
        for target in targets
        if subject.selects(name_scenario(CPU, target))
    ]
