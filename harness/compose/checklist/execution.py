"""Carries out the orders of a checklist, one at a time or several at once."""

from __future__ import annotations

import contextlib
import queue
import signal
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import msgspec

from ...api.errors import UserError
from ...api.spec import Spec
from ...client_log import capture_client_log
from ...clusters.docker.engine import connect
from ...run.execution.execute import execute_and_check_planned_run
from ...run.planning.plan import resolve_plan
from ...run.recording import Interrupt, RunProgress
from ...run.stored import store
from ..cluster.workspace import explain_missing_power
from ..scenarios import Scenario, build_schedule, join_scenarios
from ..summary import Summary
from ..testing.guide import Guide, number_faults
from ..testing.records import Baseline, ScenarioRecord
from ..testing.striker import ScheduledFault
from .journal import Journal
from .runs import Order, Purpose, Run, read_run
from .state import Checklist

POLL_S = 0.2

Execute = Callable[[Spec, Order, "OpenRun | None", Interrupt], Run]
"""Executes and stores the run of an order. An open run takes its scenarios from the third argument."""


def find_obstacles() -> dict[str, str]:
    """Return why this machine cannot inject some types of fault. Raises `UserError` if it has no engine."""
    with contextlib.closing(connect()) as client:
        return {"power": explain_missing_power(client)}


def execute_run(
    root: Path,
    show: Callable[[Order, RunProgress], None],
    spec: Spec,
    order: Order,
    guide: OpenRun | None,
    interrupt: Interrupt,
) -> Run:
    """Implement `Execute`, with the run directories below `root`."""
    plan = resolve_plan(spec)
    plan.workload.guide = guide
    plan.workload.retry_s = order.retry_s

    def store_schedules(folder: Path) -> None:
        if guide:
            guide.store = lambda scenarios: store.replace_schedule(
                folder, plan.spec, build_schedule(scenarios)
            )

    outcome = execute_and_check_planned_run(
        plan,
        asked=spec,
        root=root,
        observe=lambda progress: show(order, progress),
        begun=store_schedules,
        interrupt=interrupt,
        strict=False,
    )
    return read_run(outcome)


class Driver:
    """Runs a checklist to its end, with up to `jobs` runs at once. `announce` prints a line."""

    def __init__(
        self,
        checklist: Checklist,
        execute: Execute,
        announce: Callable[[str], None],
        *,
        jobs: int = 1,
        journal: Journal | None = None,
        clock_s: Callable[[], float] = time.monotonic,
    ) -> None:
        self.journal = journal
        self._checklist = checklist
        self._execute = execute
        self._announce = announce
        self._jobs = jobs
        self._clock_s = clock_s
        self._began_s = clock_s()
        self._lock = threading.RLock()
        self._interrupt = Interrupt()

    @property
    def now_s(self) -> float:
        return self._clock_s() - self._began_s

    def run(self) -> Summary:
        """Return the result. Raises `UserError` if the project does not work without faults."""
        try:
            if self._jobs == 1:
                while order := self._checklist.advance(self.now_s):
                    self._carry_out(order)
            else:
                self._run_in_threads()
        except UserError as error:
            self._checklist.fail(error)
        except KeyboardInterrupt:
            self._checklist.interrupt()
        return self._checklist.conclude(self.now_s)

    @contextlib.contextmanager
    def consult(self) -> Iterator[Checklist]:
        """Lend the checklist to one thread, and then do what it has requested."""
        with self._lock:
            yield self._checklist
            while self._checklist.announcements:
                self._announce(self._checklist.announcements.popleft())
            while self._checklist.removable:
                store.remove_run_directory(self._checklist.removable.popleft())

    def _carry_out(self, order: Order) -> None:
        with self.consult() as checklist:
            spec = checklist.build_spec(order)
        run = self._execute(spec, order, OpenRun(self, order) if order.is_open else None, self._interrupt)
        with self.consult() as checklist:
            checklist.finish(order, run, self.now_s)

    def _run_in_threads(self) -> None:
        ended: queue.SimpleQueue[BaseException | None] = queue.SimpleQueue()
        errors: list[BaseException] = []
        running = 0

        def carry_out(order: Order) -> None:
            try:
                self._carry_out(order)
            except BaseException as error:
                ended.put(error)
            else:
                ended.put(None)

        # Each run redirects the log and restores it, which overlapping runs do in the wrong order.
        with capture_client_log(None), self._forward_signals():
            while True:
                with self.consult() as checklist:
                    if self._interrupt.requested:
                        checklist.interrupt()
                    if errors:
                        checklist.stop()
                    while running < self._jobs and (order := checklist.advance(self.now_s)):
                        threading.Thread(target=carry_out, args=[order], daemon=True).start()
                        running += 1
                if not running:
                    break
                with contextlib.suppress(queue.Empty):
                    errors += filter(None, [ended.get(timeout=POLL_S)])
                    running -= 1
        if errors:
            raise errors[0]

    @contextlib.contextmanager
    def _forward_signals(self) -> Iterator[None]:
        """Let Ctrl-C and SIGTERM end the runs in the other threads. A second Ctrl-C does not wait."""

        def request_end(number: int, frame: object) -> None:
            if self._interrupt.requested and number == signal.SIGINT:
                raise KeyboardInterrupt
            self._interrupt.requested = True

        numbers = (
            (signal.SIGINT, signal.SIGTERM) if threading.current_thread() is threading.main_thread() else ()
        )
        before = {number: signal.signal(number, request_end) for number in numbers}
        try:
            yield
        finally:
            for number, handler in before.items():
                signal.signal(number, handler)


class OpenRun(Guide):
    """Feeds a run from the checklist. `store` receives its scenarios, so that it can be replayed."""

    def __init__(self, driver: Driver, order: Order) -> None:
        self.has_faults = order.purpose is Purpose.TEST
        self.store: Callable[[Sequence[Scenario]], None] = lambda scenarios: None
        self._driver = driver
        self._order = order
        self._scenarios: list[Scenario] = []
        self._is_final = False
        """True if a scenario that passes is known to have passed, although its run has not ended."""

    def observe(self, baseline: Baseline) -> None:
        self._is_final = not (baseline.has_assertions or baseline.has_idle_tests or baseline.is_partial)
        with self._driver.consult() as checklist:
            checklist.observe(self._order, msgspec.structs.replace(baseline), self._driver.now_s)

    def take(self) -> Sequence[ScheduledFault]:
        with self._driver.consult() as checklist:
            scenario = checklist.take(self._order, self._driver.now_s)
        if scenario is None:
            return ()
        self._scenarios.append(scenario)
        self.store(self._scenarios)
        return number_faults(build_schedule(self._scenarios).faults)[-len(scenario.faults) :]

    def note(self, record: ScenarioRecord) -> None:
        tried = {each.name for each in record.members or [record]}
        if members := self._scenarios[-1].members:
            self._scenarios[-1] = join_scenarios([each for each in members if each.name in tried])
            self.store(self._scenarios)
        with self._driver.consult() as checklist:
            checklist.note(self._order, record)

    def commit(self, record: ScenarioRecord) -> None:
        if self._driver.journal and self._is_final and not (record.finding or record.unchecked):
            with self._driver.consult():
                for each in record.members or [record]:
                    self._driver.journal.add(each)
