"""The real pacer, rounds and load of a run, on a fake project in virtual time."""

import asyncio
import contextlib
import itertools
import math
import selectors
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest
from compose_fakes import make_project

from chaos_harness.harness.antithesis.gate import FaultGate
from chaos_harness.harness.api.schedule import Fault, ScenarioStep
from chaos_harness.harness.tools.compose import settings
from chaos_harness.harness.tools.compose.cluster.cluster import ComposeCluster
from chaos_harness.harness.tools.compose.cluster.containers import Exit
from chaos_harness.harness.tools.compose.cluster.network import ClientLink, Traffic
from chaos_harness.harness.tools.compose.cluster.processes import CommandResult
from chaos_harness.harness.tools.compose.cluster.tap import Count, Coverage, Record
from chaos_harness.harness.tools.compose.point_faults import KIND, get_point, name_point_scenario
from chaos_harness.harness.tools.compose.requests.points import Point
from chaos_harness.harness.tools.compose.requests.shapes import Shape
from chaos_harness.harness.tools.compose.scenarios import (
    Scenario,
    Target,
    build_schedule,
    join_scenarios,
    plan_scenario,
)
from chaos_harness.harness.tools.compose.testing.limit import Limit
from chaos_harness.harness.tools.compose.testing.load import RELAPSE, UNPROVEN, TestLoad
from chaos_harness.harness.tools.compose.testing.pacer import ComposePacer
from chaos_harness.harness.tools.compose.testing.rounds import NOT_REACHED
from chaos_harness.harness.tools.compose.testing.verification import FINAL_EXIT_CODE


def make_point(label):
    return Point("api", "db", Shape(label, label, is_write=True), "data")


PUSH, POP, CREATE = map(make_point, ("LPUSH jobs", "RPOP jobs", "SET schema"))
LINKS = (ClientLink("tests", "api"), ClientLink("api", "db"))


class VirtualLoop(asyncio.SelectorEventLoop):
    """Jumps to the next timer instead of waiting for it."""

    now_s = 0.0

    def __init__(self):
        selector = selectors.DefaultSelector()
        selector.select = self._skip
        super().__init__(selector)

    def _skip(self, timeout_s):
        assert timeout_s is not None and self.now_s < 3_600, "the run hangs"
        self.now_s += timeout_s
        return []

    def time(self):
        return self.now_s


async def wait_until(condition, timeout_s):
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(timeout_s):
            while not condition():  # noqa: ASYNC110
                await asyncio.sleep(0.05)
    return bool(condition())


class Project:
    """The tests take two seconds, in which `api` sends each request ten times.

    `events` lists what has happened. `passes` receives the project and `test` or `check`.
    """

    def __init__(
        self, passes=lambda project, command: True, requests=lambda run: (PUSH, POP), budget_s=math.inf
    ):
        self.budget_s = budget_s
        self.reserve_s = 0
        self.exit_code = 1
        self.notices = []
        self.get_delay_s = lambda: 0
        self.passes = passes
        self.requests = requests
        self.events = []
        self.ops = []
        self.exits = []
        self.problems = []
        self.records = {}
        self._faults = {}
        self._hits = {}
        self._skips = {}
        self._ticks = itertools.count()

    def now_ns(self):
        # No two events of a real run have the same time.
        return int(asyncio.get_running_loop().time() * 1e9) + next(self._ticks)

    async def begin(self, position, fault):
        self._faults[position] = fault
        self._skips[position] = fault.params.get("skip", 0)
        self.events.append(f"begin {fault.kind}")
        self._log_fault(position, fault, "invoke", verified=True)

    async def end(self, position):
        fault = self._faults.pop(position)
        self.events.append(f"end {fault.kind}")
        self._log_fault(position, fault, "info", felt=fault.kind == "partition" or self._skips[position] < 0)

    def _log_fault(self, position, fault, kind, **value):
        value["fault"] = position
        self.ops.append(
            SimpleNamespace(is_fault=True, type=kind, f=fault.kind, time=self.now_ns(), value=value)
        )

    async def run_command(self, command, timeout_s, environment):
        name = command[-1]
        self.events.append(name)
        for point in self.requests(self.events.count("test")) * 10 if name == "test" else ():
            await asyncio.sleep(2 / 10 / len(self.requests(self.events.count("test"))))
            self._send(point)
        delay_s = self.get_delay_s() if name == "test" else 0
        await asyncio.sleep(0.2 + delay_s)
        return CommandResult(code=0 if self.passes(self, name) else self.exit_code, seconds=2.2 + delay_s)

    def _send(self, point):
        now_ns, tap = self.now_ns(), self.cluster.tap
        for link in LINKS:
            self.cluster.network.traffic[link] = Traffic({"80/tcp"}, now_ns, now_ns)
        tap.log.append(Record("exchange", now_ns, now_ns - 1, "api", "db", 0, point))
        count = tap.counts.setdefault(point, Count(0, now_ns, now_ns))
        count.count, count.last_ns = count.count + 1, now_ns
        for position, fault in self._faults.items():
            self._skips[position] -= get_point(fault) == point
            if get_point(fault) == point and self._skips[position] == -1:
                strike = Record("strike", now_ns, now_ns, "api", "db", 0, point, position)
                self._hits.setdefault(position, []).append(strike)
                self.events.append(f"strike {point.shape.label}")

    def _take_exits(self):
        exits, self.exits = self.exits, []
        return exits

    tap_obstacle, has_tap_crashed = "", False

    def _build_cluster(self, config):
        container = SimpleNamespace(last_addresses=["10.0.0.2"], tmpfs_paths=[])
        cluster = Mock(ComposeCluster, members=["api", "db"], workloads=[], startup_s=1.0, now_ns=self.now_ns)
        cluster.workspace = SimpleNamespace(
            project=make_project({"api": {}, "db": {}}), scratch=Path(), folder=None, config=config
        )
        cluster.containers = SimpleNamespace(
            by_node=dict.fromkeys(cluster.members, container), entered_ns={}, exits=[]
        )
        cluster.processes = SimpleNamespace(run=self.run_command)
        common = {"sync": AsyncMock(), "wait_until": wait_until}
        cluster.network = SimpleNamespace(
            traffic={}, can_delay=True, count_hits=AsyncMock(return_value=1), **common
        )
        cluster.tap = SimpleNamespace(
            obstacle=self.tap_obstacle,
            has_crashed=self.has_tap_crashed,
            log=[],
            counts={},
            opaque={LINKS[1]: Coverage(1, {"Redis"})},
            omitted={},
            hit=lambda key: self._hits.get(key, [None])[0],
            list_hits=lambda key: self._hits.get(key, []),
            mask=AsyncMock(),
            **common,
        )
        for name in ("find_illnesses", "read_log_since", "last_lines"):
            setattr(cluster, name, AsyncMock(return_value=""))
        cluster.settle = AsyncMock(return_value=[])
        cluster.wait_until_healthy = AsyncMock(return_value={})
        cluster.reboot = AsyncMock(side_effect=lambda node: self.events.append(f"reboot {node}"))
        cluster.has_expired = lambda began_ns, timeout_s: self.now_ns() - began_ns >= timeout_s * 1e9
        cluster.take_exits = self._take_exits
        cluster.take_notes = list
        return cluster

    def run(self, *scenarios, **changes):
        """Return the record of each round. `baseline` has what the project did without faults."""
        with asyncio.Runner(loop_factory=VirtualLoop) as runner:
            runner.run(self._run(scenarios, {f"compose.{name}": value for name, value in changes.items()}))
        self.baseline = self.records.get("baseline", [None])[0]
        return self.records.get("scenario", [])

    async def _run(self, scenarios, changes):
        config = {each.name: each.default for each in (*settings.TEST_SETTINGS, *settings.PROJECT_SETTINGS)}
        config |= {"recovery.timeout.ms": 20_000, settings.TEST.name: "test", settings.PEERS.name: "none"}
        config |= {settings.CHECKS.name: "sh -c check"} | changes
        self.cluster = self._build_cluster(config)
        run = SimpleNamespace(
            test=SimpleNamespace(config=config),
            schedule=build_schedule(scenarios),
            ops=self.ops,
            failures=[],
            accepted=(),
            report=lambda reason, code: self.problems.append(reason),
        )
        operations = SimpleNamespace(
            perform=lambda f, value, work, complete: work(),
            record=AsyncMock(side_effect=lambda f, value: self.records.setdefault(f, []).append(value)),
        )
        observer = SimpleNamespace(
            gate=FaultGate(self, self.now_ns, timeout_s=600),
            has_new_failure=False,
            notices=self.notices,
            follow_run=contextlib.nullcontext,
            follow_scenario=contextlib.nullcontext,
            observe=AsyncMock(),
        )
        now_s = asyncio.get_running_loop().time
        limit = Limit(lambda: self.budget_s - now_s(), lambda failure_s: self.reserve_s)
        choose = AsyncMock(side_effect=TestLoad)
        await ComposePacer(run, self.cluster, operations, observer, choose, limit=limit).run()
        self.seconds = now_s()


def timed(fault_type, node="db"):
    return plan_scenario(fault_type, Target(node), test_seconds=2, seed=0, peers=["api"])


def at(point, action="lose-response", **params):
    name = name_point_scenario(action, point)
    params |= point.to_params() | {"action": action}
    step = ScenarioStep(name=name, number=0)
    return Scenario(name, (Fault(at_ms=0, kind=KIND, selector="db", params=params, scenario=step),))


def after_faults(*outcomes):
    """Let the tests that begin after the last kill have these outcomes in a cycle, until a reboot."""

    def passes(project, command):
        if command == "check" or "end kill" not in project.events:
            return True
        later = project.events[len(project.events) - project.events[::-1].index("end kill") :]
        return "test" in later and outcomes[(later.count("test") - 1) % len(outcomes)]

    return passes


def test_every_scenario_of_a_correct_project_strikes_and_is_verified():
    project = Project()
    records = project.run(timed("kill"), at(POP))
    assert [(each.effective, each.shortfall, each.finding) for each in records] == [
        (4, "", None),
        (1, "", None),
    ]
    assert project.events[:2] == ["test", "check"] and project.events[-2:] == ["test", "check"]


def test_a_failed_check_ends_the_run():
    project = Project(lambda project, command: command == "test" or "strike RPOP jobs" not in project.events)
    [record] = project.run(at(POP), timed("kill"))
    assert record.finding.signature == f"failed-check:1@lose-responses.api.db@{POP.name}"
    assert (record.seconds > 20, "begin kill" in project.events) == (True, False)


def test_a_control_follows_the_same_steps_without_faults():
    project = Project()
    assert len(project.run(timed("kill"), at(POP), control=True)) == 2
    assert set(project.events) == {"test", "check"}


def test_the_points_of_a_round_strike_in_turn_during_one_run_of_the_tests():
    project = Project()
    [record] = project.run(join_scenarios([at(PUSH), at(POP)]))
    assert [each.effective for each in record.members] == [1, 1]
    assert project.events[2:9] == [
        *(f"begin {KIND}", "test", "strike LPUSH jobs", f"end {KIND}"),
        *(f"begin {KIND}", "strike RPOP jobs", f"end {KIND}"),
    ]


def test_the_timed_faults_of_a_round_strike_at_once():
    project = Project()
    [record] = project.run(join_scenarios([timed("silence", "api"), timed("silence")]))
    faults = [each for each in project.events if each.endswith("pause")]
    assert (faults, record.effective) == (["begin pause"] * 2 + ["end pause"] * 2, 2)


def test_a_request_that_does_not_recur_is_not_tested():
    [record] = Project().run(at(CREATE))
    assert (record.shortfall, record.has_missed) == (NOT_REACHED, True)


@pytest.mark.parametrize(
    ("fault_type", "faults", "description"),
    [
        ("idle-restart", ["begin stop", "end stop"], "`db` was restarted while the project was idle"),
        (
            "vanish",
            ["begin partition", "begin kill", "end kill", "end partition"],
            "`db` vanished without closing its connections",
        ),
    ],
)
def test_no_test_runs_during_a_fault_that_needs_an_idle_project(fault_type, faults, description):
    project = Project()
    [record] = project.run(timed(fault_type))
    assert project.events[2 : 4 + len(faults)] == [*faults, "check", "test"]
    assert (record.description, record.shortfall) == (description, "")


@pytest.mark.parametrize(
    ("outcomes", "is_measured", "problems"),
    [
        ((False, True, True), True, []),
        ((False, True, False, True, True), False, []),
        ((False, False, True), False, [UNPROVEN]),
    ],
)
def test_one_pass_of_flaky_tests_proves_no_recovery(outcomes, is_measured, problems):
    project = Project(after_faults(*outcomes))
    [record] = project.run(timed("kill"))
    assert (record.finding, project.problems) == (None, problems)
    assert (record.recovery_seconds is not None, RELAPSE not in record.notes) == (is_measured, is_measured)


@pytest.mark.parametrize(("passing_runs", "cause"), [(1, "no-cure"), (2, "api")])
def test_one_pass_of_flaky_tests_proves_no_cure(passing_runs, cause):
    def passes(project, command):
        events = project.events
        if "reboot api" in events:
            return events[events.index("reboot api") :].count("test") <= passing_runs
        return command == "check" or "begin kill" not in events

    [record] = Project(passes).run(timed("kill"))
    assert record.finding.cause == cause


@pytest.mark.parametrize(("code", "is_fact"), [(1, True), (0, False)])
def test_an_exit_is_a_finding(code, is_fact):
    def passes(project, command):
        if "begin kill" in project.events:
            project.exits = [Exit("api", 1, code, is_requested=False, stays_down=True)]
        return True

    [record] = Project(passes).run(timed("kill"))
    assert (record.finding.cause, record.finding.is_fact) == ("api.exited", is_fact)


def test_the_points_are_those_of_the_second_run_of_the_tests():
    project = Project(requests=lambda run: (CREATE, PUSH) if run == 1 else (PUSH, POP))
    project.run(repeats=1)
    assert [each.point for each in project.baseline.points] == [PUSH, POP]
    assert project.baseline.first_effects == [CREATE]


def test_a_key_that_differs_between_the_runs_is_masked():
    project = Project(requests=lambda run: (PUSH, make_point(f"SET user:{'ann' if run == 1 else 'bob'}")))
    project.run(repeats=1)
    project.cluster.tap.mask.assert_awaited_once_with(project.baseline.masks)
    assert project.baseline.masks.templates == ("SET user:*",)


def fails_after_a_kill(failing="test"):
    return lambda project, command: command != failing or "begin kill" not in project.events


@pytest.mark.parametrize("budget_s", [1, 5, 25])
def test_the_budget_ends_a_run_without_a_result(budget_s):
    project = Project(fails_after_a_kill(), budget_s=budget_s)
    assert project.run(timed("kill")) == []
    [problem] = project.problems
    assert (project.seconds, "the tests had failed" in problem) == (pytest.approx(budget_s), budget_s == 25)


def test_the_budget_keeps_the_scenarios_that_have_ended():
    project = Project(budget_s=40)
    assert [each.name for each in project.run(at(POP), timed("outage"))] == [at(POP).name]
    assert project.problems == ["the budget ended before the recovery from outage:db was verified"]


@pytest.mark.parametrize(
    ("budget_s", "reserve_s", "cause", "end_s"),
    [(200, 100, "no-cure", 100), (150, 100, "undiagnosed", 50), (50, 100, "undiagnosed", 50)],
)
def test_the_search_for_a_cure_yields_to_the_confirmation(budget_s, reserve_s, cause, end_s):
    project = Project(fails_after_a_kill(), budget_s=budget_s)
    project.reserve_s = reserve_s
    [record] = project.run(timed("kill"))
    assert (record.finding.cause, project.problems) == (cause, [])
    assert (project.seconds <= end_s, record.search_seconds > 0) == (True, True)


def test_a_cure_lists_the_restarts_before_it():
    project = Project(
        lambda project, command: fails_after_a_kill()(project, command) or "reboot db" in project.events
    )
    [record] = project.run(timed("kill"))
    assert (record.finding.cause, record.finding.earlier_restarts) == ("db", ("api",))


@pytest.mark.parametrize(("code", "is_final"), [(1, False), (FINAL_EXIT_CODE, True)])
def test_a_final_failure_of_a_check_is_not_waited_for(code, is_final):
    project = Project(fails_after_a_kill("check"))
    project.exit_code = code
    [record] = project.run(timed("kill"))
    assert (record.finding.anomaly, record.finding.is_final) == ("failed-check", is_final)
    assert (project.events.count("check") == 2, record.seconds < 20) == (is_final, is_final)
    assert ["3 times in the same way" in each for each in project.notices] == [True] * (not is_final)


def test_the_exit_code_of_a_final_failure_means_nothing_for_the_tests():
    project = Project(after_faults(False, True, True))
    project.exit_code = FINAL_EXIT_CODE
    assert project.run(timed("kill"))[0].finding is None


@pytest.mark.parametrize(("slow_runs", "notes"), [(2, [0, 0]), (99, [1, 0])])
def test_tests_that_stay_slow_get_a_remark(slow_runs, notes):
    project = Project()
    project.get_delay_s = lambda: 9 if 1 < project.events.count("test") <= 1 + slow_runs else 0
    records = project.run(timed("idle-restart"), timed("vanish"))
    assert [sum("11.2 s instead of 2.2 s" in note for note in each.notes) for each in records] == notes
    assert not any(each.finding for each in records)
    assert ("test", "test") not in itertools.pairwise(
        project.events[: project.events.index("begin partition")]
    )


@pytest.mark.parametrize(
    ("fault", "renews", "notes"), [("idle-restart", False, 1), ("idle-restart", True, 0), ("pause", False, 0)]
)
def test_a_subscription_that_is_not_renewed_gets_a_remark(fault, renews, notes):
    subscribe = make_point("SUBSCRIBE news")
    project = Project(requests=lambda run: (PUSH, subscribe) if run == 1 or renews else (PUSH, POP))
    records = project.run(timed(fault), timed(fault))
    assert [sum("`SUBSCRIBE news`" in note for note in each.notes) for each in records] == [notes, 0]


def test_each_further_strike_lets_one_more_request_pass():
    project = Project()
    [record] = project.run(at(POP, strikes=3))
    sent_ns = [each.time_ns for each in project.cluster.tap.log if each.point == POP]
    struck = [sent_ns.index(each.time_ns) for each in project.cluster.tap.list_hits(0)]
    assert (struck, record.effective, record.faults) == ([10, 12, 15], 3, [0])


def test_a_point_is_tested_even_if_its_later_strikes_miss():
    project = Project(requests=lambda run: (PUSH, POP) if run < 3 else (PUSH,))
    [record] = project.run(at(POP, strikes=6))
    assert (record.effective, record.shortfall, record.finding) == (4, "", None)


@pytest.mark.parametrize("has_crashed", [False, True])
def test_a_crash_of_the_observer_is_a_problem_even_if_all_faults_are_timed(has_crashed):
    project = Project()
    project.tap_obstacle, project.has_tap_crashed = "of an obstacle", has_crashed
    project.run(timed("kill"))
    assert ["because of an obstacle" in each for each in project.problems] == [True] * has_crashed
    assert project.baseline.is_tap_limited != has_crashed
