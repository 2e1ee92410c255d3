"""The real pacer, rounds and load of a run, on a fake project in virtual time."""

import asyncio
import contextlib
import itertools
import selectors
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest
from compose_fakes import make_project

from chaos_harness.harness.antithesis.gate import FaultGate
from chaos_harness.harness.api.schedule import Fault, ScenarioStep
from chaos_harness.harness.compose import settings
from chaos_harness.harness.compose.cluster.cluster import ComposeCluster
from chaos_harness.harness.compose.cluster.containers import Exit
from chaos_harness.harness.compose.cluster.network import ClientLink, Traffic
from chaos_harness.harness.compose.cluster.processes import CommandResult
from chaos_harness.harness.compose.cluster.tap import Count, Coverage, Record
from chaos_harness.harness.compose.point_faults import KIND, get_point, name_point_scenario
from chaos_harness.harness.compose.requests.points import Point
from chaos_harness.harness.compose.requests.shapes import Shape
from chaos_harness.harness.compose.scenarios import (
    Scenario,
    Target,
    build_schedule,
    join_scenarios,
    plan_scenario,
)
from chaos_harness.harness.compose.testing.load import RELAPSE, UNPROVEN, TestLoad
from chaos_harness.harness.compose.testing.pacer import ComposePacer
from chaos_harness.harness.compose.testing.rounds import NOT_REACHED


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

    def __init__(self, passes=lambda project, command: True, requests=lambda run: (PUSH, POP)):
        self.passes = passes
        self.requests = requests
        self.events = []
        self.ops = []
        self.exits = []
        self.problems = []
        self.records = {}
        self._faults = {}
        self._hits = {}
        self._ticks = itertools.count()

    def now_ns(self):
        # No two events of a real run have the same time.
        return int(asyncio.get_running_loop().time() * 1e9) + next(self._ticks)

    async def begin(self, position, fault):
        self._faults[position] = fault
        self._hits.pop(position, None)
        self.events.append(f"begin {fault.kind}")
        self._log_fault(position, fault, "invoke", verified=True)

    async def end(self, position):
        fault = self._faults.pop(position)
        self.events.append(f"end {fault.kind}")
        self._log_fault(position, fault, "info", felt=fault.kind == "partition" or position in self._hits)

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
        await asyncio.sleep(0.2)
        return CommandResult(code=int(not self.passes(self, name)), seconds=2.2)

    def _send(self, point):
        now_ns, tap = self.now_ns(), self.cluster.tap
        for link in LINKS:
            self.cluster.network.traffic[link] = Traffic({"80/tcp"}, now_ns, now_ns)
        tap.log.append(Record("exchange", now_ns, now_ns - 1, "api", "db", 0, point))
        count = tap.counts.setdefault(point, Count(0, now_ns, now_ns))
        count.count, count.last_ns = count.count + 1, now_ns
        for position, fault in self._faults.items():
            if get_point(fault) == point and position not in self._hits:
                self._hits[position] = Record("strike", now_ns, now_ns, "api", "db", 0, point, position)
                self.events.append(f"strike {point.shape.label}")

    def _take_exits(self):
        exits, self.exits = self.exits, []
        return exits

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
            obstacle="",
            log=[],
            counts={},
            opaque={LINKS[1]: Coverage(1, {"Redis"})},
            omitted={},
            hit=self._hits.get,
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
        self.baseline = self.records["baseline"][0]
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
            notices=[],
            follow_run=contextlib.nullcontext,
            follow_scenario=contextlib.nullcontext,
            observe=AsyncMock(),
        )
        await ComposePacer(run, self.cluster, operations, observer, AsyncMock(side_effect=TestLoad)).run()


def timed(fault_type, node="db"):
    return plan_scenario(fault_type, Target(node), test_seconds=2, seed=0, peers=["api"])


def at(point, action="lose-response"):
    name = name_point_scenario(action, point)
    params = point.to_params() | {"action": action}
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
