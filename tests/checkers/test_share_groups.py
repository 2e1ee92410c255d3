"""The guarantees of Kafka's share groups, as the checker `total-queue` checks them."""

import pytest

from chaos_harness.harness.api import registry
from chaos_harness.harness.api.checker import CheckContext
from chaos_harness.harness.api.history.history import History
from chaos_harness.harness.api.history.ops import NEMESIS, Op
from chaos_harness.harness.api.spec import Spec
from chaos_harness.harness.run.planning.plan import resolve_plan

CONFIG = {"queue.delivery": "at-least-once", "queue.acknowledgement": "final", "queue.delivery.limit": 2}


def check(steps, **changes):
    """Check the steps of one message between its enqueue and the drain, such as `receive ack:info`.

    Each step has a process of its own, but all `idle` steps are empty receives of one process.
    """
    ops = []
    for process, step in enumerate(["enqueue", *steps.split(), "drain"]):
        f, _, outcome = step.partition(":")
        value = {"drain": [], "idle": None, "kill": {"fault": 0, "targets": ["b1"]}}.get(f, "m")
        who = {"kill": NEMESIS, "idle": 99}.get(f, process)
        f = "receive" if f == "idle" else f
        is_given = f != "receive" or not outcome
        for type, shown in (("invoke", f != "receive"), (outcome or "ok", is_given)):
            fields = {"process": who, "type": type, "f": f, "key": "q", "value": value if shown else None}
            ops.append(Op(index=len(ops), time=len(ops), **fields))
    context = CheckContext(config=CONFIG | {f"queue.{name}": value for name, value in changes.items()})
    result = registry.load("checkers", "total-queue").check(History(ops), context)
    return " ".join(each.name for each in result.anomalies if not each.allowed) or result.verdict.value


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        ("receive ack", "valid"),
        ("", "lost-write"),
        ("receive ack:fail", "lost-write"),
        ("receive ack:fail receive ack:fail", "valid"),
        ("receive ack:fail receive:info", "unknown"),
        ("receive:info", "lost-write"),
        ("receive ack receive", "redelivered"),
        ("receive ack:info receive", "valid"),
        ("receive receive ack ack", "duplicate"),
        ("receive receive ack ack:fail", "valid"),
        ("idle receive receive receive idle ack", "over-delivered"),
        ("idle receive receive idle ack", "valid"),
        ("idle receive receive kill receive idle ack", "valid"),
        ("receive idle receive receive idle ack", "valid"),
        ("idle receive receive idle receive ack", "valid"),
        ("idle receive idle:fail receive receive idle ack", "valid"),
    ],
)
def test_each_anomaly_and_its_legal_neighbour(steps, expected):
    assert check(steps) == expected


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        ("receive ack receive", "valid"),
        ("receive ack receive ack", "duplicate"),
        ("receive ack:fail", "unknown"),
    ],
)
def test_a_library_may_prefetch(steps, expected):
    assert check(steps, acknowledgement="once") == expected


@pytest.mark.parametrize(
    ("prefetch", "elements", "timeouts", "late", "expected"),
    [
        ("none", 1, 2, 0, "unknown"),
        ("none", 1, 1, 5, "invalid"),
        ("none", 2, 3, 0, "invalid"),
        ("none", 2, 4, 0, "unknown"),
        ("batch", 2, 2, 0, "unknown"),
        ("auto", 2, 2, 0, "invalid"),
        pytest.param(None, 2, 2, 0, "unknown", id="stored by release 0.8"),
        ("buffer", 1, 0, 5, "invalid"),
    ],
)
def test_a_timeout_counts_as_a_delivery_only_before_the_drain(prefetch, elements, timeouts, late, expected):
    steps = [
        *(("enqueue", element, "ok") for element in range(elements)),
        *[("receive", None, "info")] * timeouts,
        ("drain", [], "ok"),
        *[("receive", None, "info")] * late,
    ]
    history = History(
        Op(index=2 * process + place, time=process, process=process, type=type, f=f, key="q", value=value)
        for process, (f, value, outcome) in enumerate(steps)
        for place, type in enumerate(("invoke", outcome))
    )
    context = CheckContext(config=CONFIG | ({"queue.prefetch": prefetch} if prefetch else {}))
    result = registry.load("checkers", "total-queue").check(history, context)
    assert (result.verdict, result.thin) == (expected, False)


@pytest.mark.parametrize(
    ("steps", "by_default", "if_strict"),
    [
        ("receive ack receive", "valid", "redelivered"),
        ("idle receive receive receive idle ack", "valid", "over-delivered"),
        ("receive receive ack ack", "duplicate", "duplicate"),
        ("receive ack:fail", "lost-write", "lost-write"),
    ],
)
def test_kafka_is_checked_only_for_what_it_guarantees(steps, by_default, if_strict):
    strict = {"queue.acknowledgement": "final", "queue.delivery.limit.exact": True}
    for chosen, expected in (({}, by_default), (strict, if_strict)):
        settings = {"group.share.delivery.count.limit": 2, **chosen}
        plan = resolve_plan(Spec(system="kafka", workload="messages", backend="local", settings=settings))
        config = {name.removeprefix("queue."): value for name, value in plan.spec.config.items()}
        assert check(steps, **config) == expected
