"""Outages and latency in histories of an ideal server, whose downtime is known. Times are in seconds."""

import random
from itertools import count, takewhile

import pytest
from hypothesis import given
from hypothesis import strategies as st

from chaos_harness.checkers.availability import AvailabilityChecker
from chaos_harness.harness.api.checker import CheckContext
from chaos_harness.harness.api.history.history import History
from chaos_harness.harness.api.history.ops import Op
from chaos_harness.harness.impact.service import measure_service
from chaos_harness.harness.run.checking.tested import measure_achieved_operation_rate
from chaos_harness.reports.impact import describe_impact, format_outage
from tests.seeds import examples

CLIENTS, END = 4, 30


def call(process, f, start, end, outcome="ok", *, key=None, value=None, error=None, **extra):
    fields = {"process": process, "f": f, "key": key, "value": value, "extra": extra}
    return [(start, {**fields, "type": "invoke"}), (end, {**fields, "type": outcome, "error": error})]


def build(events, faults=((10, 20),)):
    events = list(events)
    for number, (start, end) in enumerate(faults):
        value = {"fault": number, "targets": ["n1"], "verified": True}
        events += call("nemesis", "kill", start, start, value=value)
        events += call("nemesis", "restart", end, end, value=value)
    events.sort(key=lambda event: event[0])
    return History(Op(index=n, time=int(time * 1e9), **fields) for n, (time, fields) in enumerate(events))


def load(respond=lambda *_: None, *, f="write", rate=40, seed=0):
    """Run the clients. `respond` returns the arguments of `call` that differ from a quick success."""
    rng, events = random.Random(seed), []
    for process in range(CLIENTS):
        now = 0
        while (now := now + rng.uniform(0, 2 * CLIENTS / rate)) < END:
            response = {"f": f, "end": now + 0.002, **(respond(now, process, rng) or {})}
            resumed = response.pop("resumed", response["end"])
            events += call(process, start=now, **response)
            now = resumed
    return events


def measure(events, faults=((10, 20),)):
    return measure_service(build(events, faults), end_ns=END * 10**9, clients=CLIENTS)


REFUSED = {"outcome": "fail", "error": "refused"}
SYMPTOMS = {
    "blocks": lambda now, back: {"end": back},
    "refuses": lambda now, back: REFUSED,
    "times out": lambda now, back: {"end": min(now + 2, back), "outcome": "info", "error": "timeout"},
    "cannot connect": lambda now, back: {**REFUSED, "resumed": back + 0.01},
}


@examples(200)
@given(st.sampled_from(sorted(SYMPTOMS)), st.floats(2, 15), st.integers(15, 40), st.integers(0, 999))
def test_outage_is_the_downtime_whatever_the_symptom(symptom, seconds, rate, seed):
    def respond(now, *_):
        return SYMPTOMS[symptom](now, 10 + seconds) if 10 <= now < 10 + seconds else None

    impact = measure(load(respond, rate=rate, seed=seed))
    assert impact.writes.total_s == impact.writes.longest_s == pytest.approx(seconds, abs=0.6)
    assert not impact.writes.partial_s
    assert impact.latencies[0].median_ms == impact.latencies[0].p99_ms == 2


@examples(100)
@given(st.floats(0.5, 40), st.integers(0, 999), st.sampled_from([(), ((5, 25),)]))
def test_healthy_server_has_no_outage_at_any_rate(rate, seed, faults):
    assert measure(load(rate=rate, seed=seed), faults).writes.total_s == 0


def shard_is_down(*, named):
    def respond(now, _, rng):
        shard = rng.randrange(1, 5)
        where = {"node": f"n{shard}", **({"shard": shard} if named else {})}
        return where | (REFUSED if shard == 1 and 10 <= now < 14 else {})

    return measure(load(respond, rate=80)).writes


def test_one_shard_that_is_down_counts():
    outage = shard_is_down(named=True)
    assert (outage.total_s, outage.partial_s) == (pytest.approx(4, abs=0.3), 0)


def test_unnamed_shard_is_a_partial_outage():
    outage = shard_is_down(named=False)
    assert outage.total_s == outage.partial_s == pytest.approx(4, abs=0.3)
    assert format_outage(outage).endswith("s (partial)")


@pytest.mark.parametrize(("node", "seconds"), [("n1", 0), ("n2", 10)])
def test_failures_at_the_killed_node_do_not_count_if_any_node_serves(node, seconds):
    def respond(now, process, _):
        return {"node": "n3"} if process else {"node": node, **(REFUSED if 10 <= now < 20 else {})}

    assert measure(load(respond)).writes.total_s == pytest.approx(seconds, abs=0.3)


def test_clients_that_rotate_through_a_killed_node_see_no_outage():
    def respond(now, _, rng):
        node = rng.choice(["n1", "n2", "n3"])
        return {"node": node, "key": rng.randrange(9), **(REFUSED if node == "n1" and 10 <= now < 20 else {})}

    assert measure(load(respond)).writes.total_s == 0


def test_conflicts_are_no_outage():
    def respond(now, _, rng):
        return {"outcome": "fail", "error": f"conflict with {now}"} if rng.random() < 0.4 else None

    assert measure(load(respond)).writes.total_s == 0


def test_one_stuck_client_is_no_outage():
    events = load(lambda now, process, _: {"end": 20} if process == 0 and 10 < now < 20 else None)
    assert measure(events).writes.total_s == 0


def test_two_faults_have_two_outages():
    events = load(lambda now, *_: REFUSED if 5 < now < 7 or 15 < now < 20 else None)
    outage = measure(events, ((5, 10), (15, 20))).writes
    assert (outage.total_s, outage.longest_s) == pytest.approx((7, 5), abs=0.2)


@pytest.mark.parametrize("faults", [(), ((10, 20),)])
def test_outage_that_outlasts_the_run_is_a_lower_bound(faults):
    outage = measure(load(lambda now, *_: REFUSED if now > 10 else None), faults).writes
    assert format_outage(outage) == "at least 20.0 s"


def test_reads_of_blocked_clients_are_not_measured():
    def respond(now, _, rng):
        return {"f": "read"} if rng.random() < 0.5 else {"end": 20} if 10 < now < 20 else None

    impact = measure(load(respond))
    assert impact.reads is None
    assert "read outage not measured" in describe_impact(impact)


def test_fault_without_any_request_is_not_measured():
    assert measure([*call(0, "write", 1, 1.1), *call(0, "write", 25, 25.1)]).writes is None


def follow(*, every, hidden=(0, 0), seconds=0.01, f="poll"):
    """Send ten records a second, and poll for them. No record is delivered during `hidden`."""
    events, waiting = [], [n / 10 for n in range(END * 10)]
    for time in waiting:
        events += call(0, "send", time, time + 0.002, key="t/0", value=str(time))
    for now in takewhile(lambda time: time < END, count(0.05, every)):
        due = [] if hidden[0] < now < hidden[1] else [time for time in waiting if time < now]
        del waiting[: len(due)]
        events += call(1, f, now, now + seconds, value=[["t/0", 0, str(time)] for time in due])
    return events


def test_empty_polls_do_not_prove_that_records_are_readable():
    impact = measure(follow(every=0.1, hidden=(10, 16)))
    assert (impact.writes.total_s, impact.reads.total_s) == (0, pytest.approx(6, abs=0.2))


@pytest.mark.parametrize("every", [0.1, 3])
def test_pace_of_the_consumer_is_neither_outage_nor_latency(every):
    impact = measure(follow(every=every, seconds=0.03, f="consume"))
    assert impact.reads.total_s == 0
    assert (impact.latencies[0].operation, impact.latencies[0].median_ms) == ("end-to-end", 32)


def test_checker_reports_the_same_outage():
    events = load(lambda now, *_: REFUSED if 10 < now < 15 else None)
    result = AvailabilityChecker().check(build(events), CheckContext(concurrency=CLIENTS))
    assert result.measures["write"]["outage_ms"] == round(measure(events).writes.total_s * 1000) > 4500


def test_outage_is_not_blamed_on_the_rate():
    history = build(load(lambda now, *_: {"end": 29} if 2 < now < 29 else None))
    assert measure_achieved_operation_rate(history, 40, 0, END * 10**9).missed
    assert not measure_achieved_operation_rate(history, 40, 0, END * 10**9, outage_s=27).missed


def test_server_that_hangs_without_a_fault_has_an_outage():
    timeout = {"outcome": "info", "error": "timeout"}
    events = load(lambda now, *_: {**timeout, "end": now + 10} if now > 10 else None)
    assert measure(events, ()).writes.total_s == pytest.approx(20, abs=0.2)


def test_shard_that_is_no_longer_used_is_not_down():
    events = load(lambda now, *_: {"shard": 1 if now < 10 else 2})
    assert measure([*events, *call(9, "write", 11, 11.1, **REFUSED, shard=1)]).writes.total_s == 0


def test_clients_that_wait_in_reads_prove_no_write_outage():
    events = load(lambda now, *_: {"f": "read", "end": 16} if 11 < now < 16 else None)
    impact = measure([*events, *call(9, "write", 11.3, 11.4, **REFUSED)])
    assert impact.writes is None


@pytest.mark.parametrize(("node", "is_proven"), [("n1", False), ("n2", True)])
def test_few_writes_between_blocked_reads_prove_an_outage_only_at_a_running_node(node, is_proven):
    events = load(lambda now, *_: {"f": "read", "end": 16} if 11 < now < 16 else {"node": "n2"})
    for start in (11.3, 11.5, 15.6, 15.8):
        events += call(9, "write", start, start + 0.1, **REFUSED, node=node)
    assert (measure(events).writes is not None) == is_proven
