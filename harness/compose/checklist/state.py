"""Decides which run of a Compose project comes next, and which scenario. It does no I/O and reads no clock.

1. The first run observes the project without faults, from which the scenarios are planned.
2. That run goes on with the scenarios. If one fails, a fresh project continues with the rest. Scenarios that
   cannot hide each other's damage form rounds, and are tried alone if their round fails.
3. Of the scenarios that fail in the same way, one is repeated, beside a control without its faults.
4. If a failure was not confirmed, the tests are repeated without faults, in case they are flaky.

Each run has its own verdict, from which the summary derives that of the checklist.
"""

from __future__ import annotations

import itertools
import math
import shlex
from collections import Counter, deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import StrEnum
from pathlib import Path

from ...api.errors import UserError
from ...api.failures import FAILED_RECOVERY, FAILED_TEST
from ...api.formatting import format_count
from ...api.results import Verdict
from ...api.spec import Spec
from .. import settings
from ..request import Subject
from ..scenarios import LEADER, Scenario, generate_extras, join_scenarios
from ..summary import FindingGroup, Summary
from ..testing.reach import IDLE_TESTS
from ..testing.records import Baseline, ScenarioRecord, merge_links
from ..testing.rounds import NOT_REACHED
from . import confirmation
from .backlog import Backlog
from .confirmation import Confirmation
from .ledger import Ledger
from .outline import outline_project
from .planning import ScenarioPlan
from .runs import Order, Purpose, Run
from .tally import Tally
from .timelines import BUDGET_S, OF_TIMELINES, Timelines, wants_nemesis
from .windows import find_window

MAX_CONFIRMATIONS = 3
"""How many scenarios of a group are repeated before the group is left unconfirmed."""
FLAKINESS_RUNS = 25
"""A test that fails in one run of five passes this many in a row with a probability of 0.4%."""
FLAKINESS_S = 300
EXTRAS_PER_RUN = 50
MIN_RETRY_S = 5.0
RETRY_FACTOR = 3
"""A repetition retries a failing check for this multiple of the slowest recovery so far."""


class Phase(StrEnum):
    OBSERVING = "observing"
    TESTING = "testing"
    EXTRAS = "extras"
    """Spends the rest of the budget on combined and longer faults."""
    FLAKINESS = "flakiness"
    DONE = "done"


class Checklist:
    """The state of a checklist. Execute each order of `advance`, and report its run with `finish`.

    Several orders may run at once. An open one reports its baseline with `observe`, and then alternates
    between `take` and `note`. Times are in seconds since the checklist began.

    No scenario starts after `limit_s`, which unlike a budget need not be used up. `obstacles` says why some
    types of fault are unavailable, and `resumed` are the scenarios that passed before an interruption.
    """

    def __init__(
        self,
        subject: Subject,
        obstacles: Mapping[str, str],
        limit_s: float | None = None,
        resumed: Sequence[ScenarioRecord] = (),
    ) -> None:
        self.phase = Phase.OBSERVING
        self.summary = outline_project(subject)
        self.announcements: deque[str] = deque()
        """Messages to print immediately. The caller removes them from the queue."""
        self.removable: deque[Path] = deque()
        """The run directories that nothing refers to. The caller takes and removes them."""
        self.done: set[str] = set()
        """The names of the scenarios that have been tried."""
        self._subject = subject
        self._request = subject.request
        self._obstacles = obstacles
        self._resumed = resumed
        self._budget_s = min(each for each in (subject.budget_s, limit_s, math.inf) if each is not None)
        self._ledger = Ledger(self._request, subject.accepted)
        self._tally = Tally(self.summary, subject.accepted, self.announcements.append)
        self._baseline = Baseline()
        self._plan: ScenarioPlan | None = None
        self._timelines: Timelines | None = None
        """Takes the place of the backlog if the templates get a nemesis."""
        self._backlog = Backlog((), 0, may_share=False)
        self._startup_s = 0.0
        """How long a fresh project takes to start and to pass its tests."""
        self._longest_wait_s = 0.0
        self._extras: Iterator[Scenario] = iter(())
        self._orders = deque([Order(Purpose.OBSERVE, "")])
        """The runs that come before any further scenario."""
        self._running: dict[Order, list[Scenario]] = {}
        """The scenarios that each order has taken, and whose result is still to be entered."""
        self._confirmations: dict[Confirmation, Order | None] = {}
        self._postponed: list[tuple[list[FindingGroup], list[Scenario]]] = []
        """The failed rounds. One of their scenarios alone is the better explanation, so they wait."""
        self._leads: dict[Confirmation, tuple[list[FindingGroup], Sequence[Scenario]]] = {}
        """The latest other failure in the repetitions of each confirmation, which is confirmed next."""
        self._attempts: Counter[int] = Counter()
        self._controlled: dict[Order, Path] = {}
        """The run with a failed property that each control repeats."""
        self._has_measured_flakiness = False

    @property
    def is_complete(self) -> bool:
        """True if every planned scenario has been tried."""
        return not self.summary.interrupted and not any(each.target for each in self._backlog.scenarios)

    def advance(self, now_s: float) -> Order | None:
        """Return a run that can start now. If there is none and none is running, the checklist has ended."""
        while self.phase is not Phase.DONE:
            if order := (
                self._orders.popleft() if self._orders else self._confirm() or self._open_run(now_s)
            ):
                self._running[order] = []
                return order
            if self._running:
                break
            self._enter_next_phase(now_s)
        return None

    def build_spec(self, order: Order) -> Spec:
        changes = self._ledger.build_settings()
        if self._baseline.workloads:
            changes[settings.WORKLOADS.name] = shlex.join(self._baseline.workloads)
        return self._subject.build_spec(order.scenarios, {**changes, **order.changes})

    def observe(self, order: Order, baseline: Baseline, now_s: float) -> None:
        """Record what an open run has seen without faults. Raises `UserError` if there is nothing to test."""
        if order.purpose is not Purpose.OBSERVE:
            return
        if self._startup_s:
            self._baseline.links = merge_links([*self._baseline.links, *baseline.links])
            self._baseline.peers = self._baseline.peers or baseline.peers
            return
        self._baseline = baseline
        self._startup_s = now_s or math.ulp(0)
        self._tally.add_notes(baseline.notes, "without faults")
        # Other loads end with their run, and the later runs need to know a property that has already failed.
        if self._request.has_tests and not baseline.has_failed_assertions:
            self._start_testing()

    def take(self, order: Order, now_s: float) -> Scenario | None:
        """Return the next scenario or round of an open run, or None if the run should end."""
        taken = self._running[order]
        limit = self._ledger.get_batch_limit(len(self.summary.scenarios))
        if self.phase not in (Phase.TESTING, Phase.EXTRAS) or self._is_failing_fast() or len(taken) >= limit:
            return None
        scenario = self._backlog.take(
            needs_power=settings.POWER.name in order.changes,
            left_s=self._budget_s - now_s,
            # A long fault leaves the cores idle, so it is the best neighbour for the first run.
            prefers_long=order is not next(each for each in self._running if each.is_open),
        )
        taken += (scenario.members or [scenario]) if scenario else []
        return scenario

    def note(self, order: Order, record: ScenarioRecord) -> None:
        """Record that an open run has tried what it took last, and that nothing has failed so far."""
        taken = self._running[order]
        own = {each.name: each for each in record.members or [record]}
        self._longest_wait_s = max(self._longest_wait_s, record.wait_seconds)
        for scenario in [each for each in taken if each.name in own][-len(own) :]:
            self._learn(scenario, own[scenario.name])
        # A chain ends with the run of the tests, so its last points may not have had their turn.
        left = [each for each in taken if each.name not in self.done]
        taken[:] = [each for each in taken if each.name in self.done]
        self._backlog.put_back(left)

    def finish(self, order: Order, run: Run, now_s: float) -> None:
        """Record the run of an order. Raises `UserError` if there is nothing to test."""
        taken = self._running.pop(order)
        row = self._tally.add_run(order, run)
        self._ledger.add_run(run.folder, run.properties)
        if order.is_open and self._plan:
            self._finish_scenarios(taken, run, now_s)
        if run.is_interrupted:
            self.interrupt()
        elif self.phase is Phase.OBSERVING:
            self._finish_observation(run)
        elif self._timelines and order.scenarios and order.purpose in OF_TIMELINES:
            self._finish_timeline(order, run)
        elif order.purpose in (Purpose.REPEAT, Purpose.CONTROL):
            self._finish_confirmation(order, run)
            if run.verdict is Verdict.VALID and not run.failure and not run.accepted:
                row.run = ""
                self._ledger.removed.add(run.folder)
                self.removable.append(run.folder)
        elif order in self._controlled and run.records:
            self._ledger.add_control(self._controlled[order])

    def fail(self, error: UserError) -> None:
        """End the checklist because a run could not be executed. Raises the error if nothing is known yet."""
        summary = self.summary
        if not (
            summary.count("passed") or any(each.is_confirmed or each.is_accepted for each in summary.findings)
        ):
            raise error
        summary.problems.append(str(error))
        self.phase = Phase.DONE

    def stop(self) -> None:
        """Start no further run or scenario."""
        self.phase = Phase.DONE

    def interrupt(self) -> None:
        self.summary.interrupted = True
        self.phase = Phase.DONE

    def conclude(self, now_s: float) -> Summary:
        summary = self.summary
        for row in summary.scenarios:
            if row.status == "planned":
                row.status = "not-tested"
                row.reason = self._explain_early_end()
        self._tally.drop_explained_rounds()
        for group in summary.findings:
            group.window = find_window(group, summary)
        summary.notes += [
            *(self._plan.list_notes() if self._plan and not self._timelines else ()),
            *self._tally.list_notes(),
        ]
        summary.notes += self._timelines.list_notes() if self._timelines else ()
        summary.seconds = round(now_s, 1)
        self._ledger.summarize(summary)
        summary.conclude(strict=self._request.strict)
        return summary

    def _enter_next_phase(self, now_s: float) -> None:
        if self._postponed and not self._is_failing_fast():
            self._add_confirmation(*self._postponed.pop(0))
        elif self.phase is Phase.FLAKINESS:
            self.phase = Phase.DONE
        elif not self._add_extras(now_s):
            self.phase = Phase.FLAKINESS
            findings = [each for each in self.summary.findings if not each.is_accepted]
            limit_s = min(FLAKINESS_S, self._budget_s - now_s)
            if findings and not any(each.is_confirmed for each in findings) and limit_s > self._startup_s:
                self._measure_flakiness(limit_s)

    def _finish_observation(self, run: Run) -> None:
        if not self._startup_s:
            raise UserError(f"the project could not be observed: {'; '.join(self.summary.problems)}")
        if self._ledger.timeline + 1 < self._ledger.timelines:
            self._ledger.timeline += 1
            self._orders.append(Order(Purpose.OBSERVE, "observing the other commands of the templates"))
        else:
            self._start_testing()

    def _start_testing(self) -> None:
        baseline = self._baseline
        request = self._request
        self._plan = ScenarioPlan(
            self._subject,
            self.summary,
            baseline,
            self._obstacles,
            self._ledger.template_nodes,
            has_budget=self._budget_s < math.inf,
        )
        if self._ledger.timelines and wants_nemesis(self._subject, self._plan.scenarios):
            self._start_timelines(self._plan.scenarios)
            return
        # These need a result that names a single scenario at once.
        needs_names = request.tolerant or request.accept or baseline.has_assertions or not request.has_tests
        self._backlog = Backlog(
            self._plan.scenarios, baseline.test_seconds, may_share=not (request.isolate or needs_names)
        )
        self.phase = Phase.TESTING
        for record in self._resumed:
            if scenario := next((each for each in self._backlog.scenarios if each.name == record.name), None):
                self._backlog.scenarios.remove(scenario)
                self._learn(scenario, record)
                self._tally.add_resumed(record)
        minutes = max(1, round(self._backlog.estimate_seconds() / self._subject.speedup / 60))
        count = format_count(len(self._backlog.scenarios), "scenario")
        self.announcements.append(
            f"{count} planned, for about {format_count(minutes, 'minute')} if none fails"
        )
        if baseline.has_idle_tests:
            self.announcements.append(f"the verdict cannot be `valid`, because {IDLE_TESTS}")

    def _start_timelines(self, planned: Sequence[Scenario]) -> None:
        self._timelines = Timelines(self._subject, self.summary, planned, self._ledger)
        if self._subject.budget_s is None:
            self._budget_s = min(self._budget_s, BUDGET_S)
        self.phase = Phase.TESTING
        self.announcements.append(
            f"the templates get overlapping faults until {self._budget_s:.0f} s, which --budget can change"
        )

    def _finish_timeline(self, order: Order, run: Run) -> None:
        assert self._timelines
        self._timelines.finish(order, run)
        if not run.records:
            self.phase = Phase.FLAKINESS  # Another run would end in the same way.
        for record in run.records if order.purpose is Purpose.TIMELINE else ():
            self._tally.add_notes(record.notes, order.text)
            self.done.update(each.name for each in record.tried)
            groups = [self._tally.add_finding(finding, record, run) for finding in record.findings]
            self._add_confirmation(groups, order.scenarios)

    def _learn(self, scenario: Scenario, record: ScenarioRecord) -> None:
        """Adapt the plan to a scenario that has not failed."""
        assert self._plan
        self.done.add(scenario.name)
        self._backlog.count(passed=bool(record.effective))
        if scenario.point and record.shortfall == NOT_REACHED:
            for other in self._backlog.drop(scenario.point):
                self.done.add(other.name)
                self._tally.skip(other.name, NOT_REACHED)
        # Only one fault precedes a point, so the search ends with the recovery code's own requests.
        if (
            scenario.target
            and record.effective
            and not (
                scenario.is_recovery or scenario.is_long or scenario.needs_power or scenario.hits_all_peers
            )
        ):
            self._backlog.insert(self._plan.reveal(record.revealed, scenario), self._plan.get_rank)

    def _open_run(self, now_s: float) -> Order | None:
        """Return a further run for the waiting scenarios, if they are worth the start of a project."""
        if self._timelines and self.phase is Phase.TESTING and not self._running:
            left_s = self._budget_s - now_s
            return self._timelines.create_order(
                left_s, self._startup_s, is_failing_fast=self._is_failing_fast()
            )
        fitting = self._backlog.list_fitting(self._budget_s - now_s - self._startup_s)
        if self.phase not in (Phase.TESTING, Phase.EXTRAS) or not fitting or self._is_failing_fast():
            return None
        others = [each for each in self._running if each.is_open]
        # Only the runs that need them get disk images, which limit the size of the volumes.
        needs_power = all(each.needs_power for each in fitting)
        has_colleague = any((settings.POWER.name in each.changes) == needs_power for each in others)
        if has_colleague and self._backlog.estimate_seconds() < self._startup_s * len(others):
            return None
        self._ledger.timeline += 1
        return Order(Purpose.TEST, "", changes={settings.POWER.name: True} if needs_power else {})

    def _finish_scenarios(self, taken: list[Scenario], run: Run, now_s: float) -> None:
        tried: list[Scenario] = []
        groups: list[FindingGroup] = []
        for record in run.records:
            names = [each.name for each in record.members or [record]]
            tried.append(
                join_scenarios([taken.pop([each.name for each in taken].index(name)) for name in names])
            )
            groups = self._tally.add_record(record, run)
        self.done.difference_update(each.name for each in taken)
        self._backlog.put_back(taken)
        if not run.baseline or (taken and not tried):
            # Another run would end in the same way.
            self.phase = Phase.FLAKINESS
        elif groups and tried[-1].members:
            # In a chain, the last point that struck is the likeliest cause.
            members = tried[-1].members
            self.done.difference_update(each.name for each in members)
            self._backlog.put_back(reversed(members) if members[0].point else members, alone=True)
            self._postponed.append((groups, tried))
        elif groups:
            self.done.add(tried[-1].name)
            self._backlog.count(failed=1)
            self._add_confirmation(groups, tried)
        has_time = now_s + self._startup_s < self._budget_s and not self._is_failing_fast()
        if tried and has_time and self._ledger.needs_control(run.folder):
            order = Order(
                Purpose.PROPERTY_CONTROL, "control without the faults", tried, {settings.CONTROL.name: True}
            )
            self._orders.append(order)
            self._controlled[order] = run.folder

    def _add_confirmation(self, groups: Iterable[FindingGroup], tried: Sequence[Scenario]) -> None:
        pending = [group for each in self._confirmations for group in each.groups]
        groups = [
            group
            for group in groups
            if not (group.is_accepted or group.is_confirmed or any(group is each for each in pending))
            and self._attempts[id(group)] < MAX_CONFIRMATIONS
        ]
        self._attempts.update(map(id, groups))
        findings = [group.finding for group in groups]
        if any(each.anomaly == FAILED_TEST for each in findings):
            self._measure_flakiness(time_limit_s=0)
        # Tests that pass only once on a project fail like this, and deserve an error that says so.
        is_incurable = any(each.anomaly == FAILED_RECOVERY and not each.service for each in findings)
        if is_incurable and self._request.has_tests and not self.summary.count("passed"):
            self._orders.append(
                Order(Purpose.FLAKINESS, "repeating the tests", (), {settings.REPEATS.name: 1})
            )
        if groups:
            rotations = self._plan.rotate(tried[-1]) if self._plan else ()
            self._confirmations[Confirmation(groups, tried, self._subject.accepted, rotations)] = None

    def _confirm(self) -> Order | None:
        if any(each.purpose is Purpose.FLAKINESS for each in self._running):
            return None
        for current, running in list(self._confirmations.items()):
            for group in current.groups:
                if group.finding.anomaly == FAILED_TEST and self._tally.repeats.failed:
                    group.doubt = "the tests are flaky"
            if running:
                continue
            if all(group.doubt for group in current.groups) or self._is_failing_fast():
                del self._confirmations[current]
                continue
            self._confirmations[current] = current.create_order(
                max(MIN_RETRY_S, RETRY_FACTOR * self._longest_wait_s)
            )
            return self._confirmations[current]
        return None

    def _finish_confirmation(self, order: Order, run: Run) -> None:
        current = next(each for each, running in self._confirmations.items() if running is order)
        self._confirmations[current] = None
        others = current.finish(run)
        if others and run.failure:
            groups = [self._tally.add_finding(finding, run.failure, run) for finding in others]
            names = [each.name for each in order.scenarios]
            if run.failure.name in names:
                self._leads[current] = (groups, order.scenarios[: names.index(run.failure.name) + 1])
        if current.phase is confirmation.Phase.DONE:
            del self._confirmations[current]
            if lead := self._leads.pop(current, None):
                self._add_confirmation(*lead)
            for group in current.groups:
                state = "confirmed" if group.is_confirmed else "not confirmed"
                self.announcements.append(f"{state}: {group.sentence}")

    def _add_extras(self, now_s: float) -> bool:
        """Plan further scenarios for the rest of a budget. Return False if none can start."""
        passed = {row.name for row in self.summary.scenarios if row.status == "passed"}
        brief = [
            each
            for each in (self._plan.scenarios if self._plan else ())
            if each.name in passed
            and not (each.point or each.is_long or each.needs_power)
            and each.faults[0].selector != LEADER
        ]
        if self._subject.budget_s is None or self._timelines or not brief or self._is_failing_fast():
            return False
        if self.phase is not Phase.EXTRAS:
            self.phase = Phase.EXTRAS
            self._extras = generate_extras(self._ledger.weigh(brief), self._request.seed)
        self._backlog.scenarios += list(itertools.islice(self._extras, EXTRAS_PER_RUN))
        return bool(self._backlog.list_fitting(self._budget_s - now_s - self._startup_s))

    def _measure_flakiness(self, time_limit_s: float) -> None:
        """Repeat the tests without faults, unless that has been done. A time limit of 0 means none."""
        if self.summary.flaky or self._has_measured_flakiness or not self._request.has_tests:
            return
        self._has_measured_flakiness = True
        changes = {settings.REPEATS.name: FLAKINESS_RUNS, settings.BUDGET.name: int(time_limit_s * 1000)}
        self._orders.append(
            Order(Purpose.FLAKINESS, "repeating the tests, in case they are flaky", (), changes)
        )

    def _is_failing_fast(self) -> bool:
        has_finding = any(group.is_confirmed for group in self.summary.findings)
        return self._request.fail_fast and (has_finding or self._ledger.has_finding)

    def _explain_early_end(self) -> str:
        if self.summary.interrupted:
            return "the checklist was interrupted"
        if self._is_failing_fast():
            return "--fail-fast ended the checklist"
        if self.summary.problems or self._budget_s == math.inf:
            return "an error ended the checklist"
        return "too little of the budget was left"
