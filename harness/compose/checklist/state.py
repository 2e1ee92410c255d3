"""Decides which run of a Compose project comes next. It does no I/O and reads no clock.

1. A run without faults observes the project's links.
2. A run tries the scenarios one after another. If one fails, the next run continues with the rest.
   Scenarios that cannot hide each other's damage form rounds, and are tried alone if their round fails.
3. Of the scenarios that fail in the same way, one is repeated, beside a control without its faults.
4. If tests have failed but nothing was confirmed, they are repeated without faults, in case they are flaky.

Each run has its own verdict, from which the summary derives that of the checklist.
"""

from __future__ import annotations

import itertools
import shlex
from collections import Counter, deque
from collections.abc import Iterator, Mapping, Sequence
from enum import StrEnum
from pathlib import Path

from ...api.errors import UserError
from ...api.failures import FAILED_TEST
from ...api.results import Verdict
from ...api.spec import Spec
from .. import settings
from ..request import Subject
from ..scenarios import Scenario, form_rounds, generate_extras, join_scenarios, split_rounds
from ..summary import FindingGroup, Summary
from ..testing.reach import IDLE_TESTS
from ..testing.records import Baseline, merge_links
from . import confirmation
from .confirmation import Confirmation
from .ledger import Ledger
from .outline import outline_project
from .planning import plan_checklist
from .runs import Order, Purpose, Run
from .tally import Tally

MAX_CONFIRMATIONS = 3
"""How many scenarios of a group are repeated before the group is left unconfirmed."""
FLAKINESS_RUNS = 25
"""A test that fails in one run of five passes this many in a row with a probability of 0.4%."""
FLAKINESS_S = 60
SUSPECTED_FLAKINESS_S = 300
"""The time for those runs, and the time if the tests have also failed while no fault was active."""
EXTRAS_PER_RUN = 50
MIN_ROUND_S = 5.0
"""Shorter tests cost little to repeat, and the faults of a round would mostly overlap in them."""


class Phase(StrEnum):
    OBSERVING = "observing"
    TESTING = "testing"
    EXTRAS = "extras"
    """Spends the rest of the budget on combined and longer faults."""
    FLAKINESS = "flakiness"
    DONE = "done"


class Checklist:
    """The state of a checklist. Execute each order of `advance`, and report its run with `finish`.

    Times are in seconds since the checklist began. No scenario starts after `limit_s`, which unlike a budget
    need not be used up. `obstacles` says why some types of fault are unavailable.
    """

    def __init__(self, subject: Subject, obstacles: Mapping[str, str], limit_s: float | None = None) -> None:
        self.phase = Phase.OBSERVING
        self.summary = outline_project(subject)
        self.announcements: deque[str] = deque()
        """What the user should see at once. The caller takes them."""
        self.removable: deque[Path] = deque()
        """The run directories that nothing refers to. The caller takes and removes them."""
        self._subject = subject
        self._request = subject.request
        self._obstacles = obstacles
        self._budget_s = min((each for each in (subject.budget_s, limit_s) if each is not None), default=None)
        self._ledger = Ledger(self._request)
        self._tally = Tally(self.summary, self._request.accept, self.announcements.append)
        self._baseline: Baseline | None = None
        self._startup_s = 0.0
        """How long a fresh project takes to start and to pass its tests."""
        self._planned: list[Scenario] = []
        self._waiting: list[Scenario] = []
        self._alone: set[str] = set()
        """The scenarios that must not join a round."""
        self._extras: Iterator[Scenario] = iter(())
        self._orders: deque[Order] = deque()
        """The runs that come before any further scenario."""
        self._confirmations: deque[Confirmation] = deque()
        self._postponed: list[tuple[list[FindingGroup], list[Scenario]]] = []
        """The failed rounds. One of their scenarios alone is the better explanation, so they wait."""
        self._attempts: Counter[int] = Counter()
        self._controlled = Path()
        """The run with a failed property whose control is under way."""
        self._has_measured_flakiness = False
        # The second run shows whether the tests can be repeated at all.
        self._orders.append(Order(Purpose.OBSERVE, "observing the project", (), {settings.REPEATS.name: 1}))

    def advance(self, now_s: float) -> Order | None:
        """Return the next run, or None if the checklist has ended."""
        while self.phase is not Phase.DONE:
            if self._orders:
                return self._orders.popleft()
            if order := self._confirm():
                return order
            if self._waiting and not self._should_stop(now_s):
                return self._take_batch(now_s)
            self._enter_next_phase(now_s)
        return None

    def build_spec(self, order: Order) -> Spec:
        changes = self._ledger.build_settings()
        if self._baseline and self._baseline.workloads:
            changes[settings.WORKLOADS.name] = shlex.join(self._baseline.workloads)
        return self._subject.build_spec(order.scenarios, {**changes, **order.changes})

    def finish(self, order: Order, run: Run, now_s: float) -> None:
        """Record the run of an order. Raises `UserError` if there is nothing to test."""
        row = self._tally.add_run(order, run)
        self._ledger.add_run(run.folder, run.properties)
        if order.purpose is Purpose.TEST:
            self._finish_batch(order, run, now_s)
        if run.is_interrupted:
            self.interrupt()
        elif order.purpose is Purpose.OBSERVE:
            self._finish_observation(run, now_s)
        elif order.purpose in (Purpose.REPEAT, Purpose.CONTROL):
            self._finish_confirmation(run)
            if run.verdict is Verdict.VALID and not run.failure and not run.accepted:
                row.run = ""
                self._ledger.removed.add(run.folder)
                self.removable.append(run.folder)
        elif order.purpose is Purpose.PROPERTY_CONTROL and run.records:
            self._ledger.add_control(self._controlled)
        self.announcements += self._ledger.announce_failures(run.folder)

    def fail(self, error: UserError) -> None:
        """End the checklist because a run could not be executed. Raises the error if nothing was tested."""
        if self.phase is Phase.OBSERVING:
            raise error
        self.summary.problems.append(str(error))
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
        summary.notes += self._tally.list_notes()
        summary.seconds = round(now_s, 1)
        self._ledger.summarize(summary)
        summary.conclude(strict=self._request.strict)
        return summary

    def _enter_next_phase(self, now_s: float) -> None:
        if self._postponed and not self._is_failing_fast():
            self._add_confirmation(*self._postponed.pop(0))
        elif self.phase is Phase.FLAKINESS:
            self.phase = Phase.DONE
        elif self._may_add_extras(now_s):
            self._add_extras()
        else:
            self.phase = Phase.FLAKINESS
            if self._should_measure_flakiness(now_s):
                self._measure_flakiness(self._get_flakiness_limit_s(now_s))

    def _finish_observation(self, run: Run, now_s: float) -> None:
        if self._baseline:
            others = run.baseline.links if run.baseline else ()
            self._baseline.links = merge_links([*self._baseline.links, *others])
        elif run.baseline:
            self._baseline = run.baseline
            self._startup_s = now_s - run.baseline.test_seconds
            self._tally.add_notes(run.baseline.notes, "without faults")
        else:
            raise UserError(f"the project could not be observed: {'; '.join(self.summary.problems)}")
        if self._ledger.timeline + 1 < self._ledger.timelines:
            self._ledger.timeline += 1
            self._orders.append(Order(Purpose.OBSERVE, "observing the other commands of the templates"))
            return
        self._planned = plan_checklist(
            self._subject, self.summary, self._baseline, self._obstacles, self._ledger.template_nodes
        )
        self._waiting = list(self._planned)
        self.phase = Phase.TESTING
        if self._baseline.has_idle_tests:
            self.announcements.append(f"the verdict cannot be `valid`, because {IDLE_TESTS}")

    @property
    def _test_s(self) -> float:
        return self._baseline.test_seconds if self._baseline else 0.0

    def _may_share_tests(self) -> bool:
        """Return True unless the tests are short, or a result has to name a single scenario at once."""
        request = self._request
        needs_names = request.tolerant or request.accept or self._ledger.has_properties
        return self._test_s >= MIN_ROUND_S and not (request.isolate or needs_names)

    def _take_batch(self, now_s: float) -> Order:
        # Only the runs that need them get disk images, which limit the size of the volumes.
        _, alike = next(itertools.groupby(self._waiting, lambda each: each.needs_power))
        batch = self._ledger.limit_batch(list(alike), len(self._planned))
        del self._waiting[: len(batch)]
        self._ledger.timeline += 1
        left_s = self._get_left_s(now_s)
        changes = {} if left_s is None else {settings.BUDGET.name: int(left_s * 1000)}
        return Order(
            Purpose.TEST, "", form_rounds(batch, self._alone) if self._may_share_tests() else batch, changes
        )

    def _finish_batch(self, order: Order, run: Run, now_s: float) -> None:
        untried = split_rounds(order.scenarios)
        tried: list[Scenario] = []
        groups: list[FindingGroup] = []
        for record in run.records:
            names = [each.name for each in record.members or [record]]
            members = [untried.pop([each.name for each in untried].index(name)) for name in names]
            tried.append(join_scenarios(members))
            groups = self._tally.add_record(record, run)
        if not tried:
            # Another run would end in the same way.
            self._waiting.clear()
            self._extras = iter(())
            self.phase = Phase.FLAKINESS
            return
        if groups and tried[-1].members:
            self._alone.update(each.name for each in tried[-1].members)
            untried = [*tried[-1].members, *untried]
            self._postponed.append((groups, tried))
        elif groups:
            self._add_confirmation(groups, tried)
        self._waiting[:0] = untried
        if self._ledger.needs_control(run.folder) and not self._should_stop(now_s):
            self._controlled = run.folder
            changes = {settings.CONTROL.name: True}
            self._orders.append(Order(Purpose.PROPERTY_CONTROL, "control without the faults", tried, changes))

    def _add_confirmation(self, groups: Sequence[FindingGroup], tried: Sequence[Scenario]) -> None:
        groups = [
            group
            for group in groups
            if not (group.is_accepted or group.is_confirmed) and self._attempts[id(group)] < MAX_CONFIRMATIONS
        ]
        self._attempts.update(map(id, groups))
        if any(group.finding.anomaly == FAILED_TEST for group in groups):
            self._measure_flakiness(time_limit_s=0)
        if groups:
            self._confirmations.append(Confirmation(groups, tried, self._request.accept))

    def _confirm(self) -> Order | None:
        while self._confirmations:
            current = self._confirmations[0]
            for group in current.groups:
                if group.finding.anomaly == FAILED_TEST and self._tally.repeats.failed:
                    group.doubt = "the tests are flaky"
            if not all(group.doubt for group in current.groups):
                return current.create_order()
            self._confirmations.popleft()
        return None

    def _finish_confirmation(self, run: Run) -> None:
        current = self._confirmations[0]
        for finding in current.finish(run):
            assert run.failure
            self._tally.add_finding(finding, run.failure, run)
        if current.phase is confirmation.Phase.DONE:
            self._confirmations.popleft()
            for group in current.groups:
                state = "confirmed" if group.is_confirmed else "not confirmed"
                self.announcements.append(f"{state}: {group.sentence}")

    def _may_add_extras(self, now_s: float) -> bool:
        has_budget = self._subject.budget_s is not None and not self._should_stop(now_s)
        return has_budget and bool(self._list_passed())

    def _list_passed(self) -> list[Scenario]:
        passed = {row.name for row in self.summary.scenarios if row.status == "passed"}
        return [each for each in self._planned if each.name in passed and not each.needs_power]

    def _add_extras(self) -> None:
        if self.phase is not Phase.EXTRAS:
            self.phase = Phase.EXTRAS
            self._extras = generate_extras(self._ledger.weigh(self._list_passed()), self._request.seed)
        self._waiting = list(itertools.islice(self._extras, EXTRAS_PER_RUN))

    def _should_measure_flakiness(self, now_s: float) -> bool:
        has_failed = self._tally.failed_under_faults or self._tally.failed_without_faults
        is_explained = any(group.is_confirmed for group in self.summary.findings)
        has_time = self._get_flakiness_limit_s(now_s) > self._startup_s + self._test_s
        return has_failed and has_time and not is_explained

    def _get_flakiness_limit_s(self, now_s: float) -> float:
        limit_s = SUSPECTED_FLAKINESS_S if self._tally.failed_without_faults else FLAKINESS_S
        left_s = self._get_left_s(now_s)
        return limit_s if left_s is None else min(limit_s, left_s)

    def _measure_flakiness(self, time_limit_s: float) -> None:
        """Repeat the tests without faults, unless that has been done. A time limit of 0 means none."""
        if self.summary.flaky or self._has_measured_flakiness:
            return
        self._has_measured_flakiness = True
        changes = {settings.REPEATS.name: FLAKINESS_RUNS, settings.BUDGET.name: int(time_limit_s * 1000)}
        self._orders.append(
            Order(Purpose.FLAKINESS, "repeating the tests, in case they are flaky", (), changes)
        )

    def _get_left_s(self, now_s: float) -> float | None:
        return None if self._budget_s is None else self._budget_s - now_s

    def _should_stop(self, now_s: float) -> bool:
        left_s = self._get_left_s(now_s)
        return self._is_failing_fast() or (left_s is not None and left_s < self._startup_s + self._test_s)

    def _is_failing_fast(self) -> bool:
        has_finding = any(group.is_confirmed for group in self.summary.findings)
        return self._request.fail_fast and (has_finding or self._ledger.has_finding)

    def _explain_early_end(self) -> str:
        if self.summary.interrupted:
            return "the checklist was interrupted"
        if self._is_failing_fast():
            return "--fail-fast ended the checklist"
        if self.summary.problems or self._budget_s is None:
            return "an error ended the checklist"
        return "too little of the budget was left"
