"""Tests of the sequences of steps that the branching search plays in a running simulation."""

import random

import msgspec
import pytest

from chaos_harness.harness.api.schedule import Schedule
from chaos_harness.harness.api.spec import Spec
from chaos_harness.harness.campaign.explore.branching import sequences
from chaos_harness.harness.campaign.explore.branching.code_coverage import JumpTracer
from chaos_harness.harness.campaign.explore.branching.coverage import FeatureObserver
from chaos_harness.harness.campaign.explore.branching.targets import Targets
from chaos_harness.harness.faults.actions import list_actions
from chaos_harness.harness.run.execute import execute_and_check_planned_run, execute_spec
from chaos_harness.harness.run.plan import resolve_plan

SETTINGS = {"fault.tick.ms": 20, "produce.partitions": 1, "broker.session.timeout.ms": 1_500}
SPEC = Spec(workload="produce", rate=5.0, schedule=Schedule(), settings=SETTINGS)


def play(kinds, inspect=lambda targets: None):
    """Return the outcome and the spec of a run with one sequence, and the leaders before and after it."""
    plan, state = resolve_plan(SPEC), {}

    def on_tick(injector):
        if not state:
            state.update(injector=injector, targets=Targets(injector), leaders=[])
            state["observer"] = FeatureObserver(plan, injector.site.cluster, JumpTracer(()))
        state["observer"].collect_features(injector.now_ms)
        if injector.now_ms == 1_000:
            actions = list_actions(plan.topology, kinds, 0)
            sequence = sequences.StepSequence(injector, state["observer"], actions, random.Random(0), [])
            state["ticks"] = sequence.play(is_first=True)
            state["leaders"] += state["targets"].select("leader(orders/0)")
        if "ticks" in state and next(state["ticks"], True):
            state["leaders"] += state["targets"].select("leader(orders/0)")
            inspect(state["targets"])
            injector.end_ms = injector.now_ms

    outcome = execute_and_check_planned_run(plan, asked=plan.spec, root=None, on_tick=on_tick)
    injector = state["injector"]
    spec = msgspec.structs.replace(
        SPEC, schedule=Schedule(tuple(injector.faults)), time_limit_ms=injector.end_ms
    )
    return outcome, spec, state["leaders"]


@pytest.fixture(autouse=True)
def _one_step_at_a_follower(monkeypatch):
    for name, value in {
        "list_duties": lambda topology: {"leader(orders/0)": 1.0},
        "FIRST_STEP_COUNTS": (1,),
        "TARGET_WEIGHTS": {"peer": 1.0},
        "OTHER_WEIGHT": 0.0,
        "PRIMITIVE_WEIGHTS": {"power": 1.0},
        "PACES": {"effect": 1.0},
        "TAKEOVER_PROBABILITY": 1.0,
    }.items():
        monkeypatch.setattr(sequences, name, value)


@pytest.mark.long
def test_a_recovered_follower_takes_over_and_the_schedule_replays():
    victims = set()
    outcome, spec, (first, last) = play(
        ("power", "kill"), lambda targets: victims.update(map(targets.get_power_victim, ("b1", "b2", "b3")))
    )
    power, takeover = spec.schedule.faults
    assert (power.kind, takeover.kind) == ("power", "kill")
    assert first != power.selector == last and victims == {last}
    assert {*takeover.selector.split("+"), last} == {"b1", "b2", "b3"}

    def list_operations(run):
        return [(op.time, op.process, op.type, op.f) for op in run.history.ops]

    assert list_operations(execute_spec(spec, root=None)) == list_operations(outcome)


@pytest.mark.long
def test_a_sequence_uses_only_permitted_faults_and_reported_roles():
    unknown_roles = []
    _, spec, (first, last) = play(
        ("power",), lambda targets: unknown_roles.append(targets.select("owner(key)"))
    )
    assert unknown_roles == [()]
    assert [fault.kind for fault in spec.schedule.faults] == ["power"] and first == last
