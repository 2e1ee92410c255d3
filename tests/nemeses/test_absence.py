"""The nemesis `absence` derives its faults from the expiry settings of any system."""

import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from chaos_harness.harness.api.errors import UserError
from chaos_harness.harness.api.expiry import PARTIES, Expiry
from chaos_harness.harness.api.schedule import Fault, Schedule
from chaos_harness.harness.api.spec import Spec
from chaos_harness.harness.api.text.quantities import DAY_MS
from chaos_harness.harness.api.topology import NodeInfo, Topology
from chaos_harness.harness.run.planning.plan import resolve_plan
from chaos_harness.nemeses.absence import Absence
from chaos_harness.nemeses.rhythm import allowed_time_range
from tests.seeds import examples

HOUR_MS = DAY_MS // 24


def expiry(party, after_ms, setting="kept", consequence="data is lost", **more):
    return Expiry(
        setting=setting, party=party, forgets="data", consequence=consequence, after_ms=after_ms, **more
    )


def draw(expiries, config=None, seed=0, limit_ms=60_000):
    topology = Topology(
        tuple(NodeInfo(f"n{i}", "store", i, 1) for i in (1, 2, 3)),
        ("client-0", "client-1"),
        parties={"producer": ("client-0",), "consumer": ("client-1",)},
        expiries=tuple(expiries),
    )
    return Absence().schedule_for_seed(topology, limit_ms, random.Random(seed), config or {}, seed).faults


def measure(faults):
    """Return the party and the wall-clock length of each fault during which time advances."""
    found = []
    for fault in (each for each in faults if each.kind != "advance-time"):
        during = [f for f in faults if fault.at_ms < f.at_ms < fault.at_ms + fault.duration_ms]
        added_ms = sum(f.params.get("by_ms", 0) for f in during)
        found.append((fault.params.get("party", "replica"), fault.duration_ms + added_ms))
    return found


LIMITS = st.lists(
    st.builds(expiry, st.sampled_from(PARTIES), st.integers(60_000, 400 * DAY_MS)), min_size=1, max_size=5
)


@examples(100)
@given(LIMITS, st.integers(0, 20))
def test_within_stays_below_the_limits_of_the_party_and_of_consumers(expiries, seed):
    faults = draw(expiries, {"absence.within": True}, seed)
    party, length_ms = measure(faults)[0]
    first_ms = min(each.after_ms for each in expiries if each.party in (party, "consumer"))
    assert 0.89 * first_ms < length_ms <= 0.9 * first_ms
    assert sum(fault.kind == "advance-time" for fault in faults) == 1


@examples(100)
@given(LIMITS, st.integers(0, 20))
def test_each_party_exceeds_one_of_its_limits(expiries, seed):
    longest = {}
    for party, length_ms in measure(faults := draw(expiries, seed=seed)):
        longest[party] = max(length_ms, longest.get(party, 0))
    for party in {each.party for each in expiries}:
        assert longest[party] > min(each.after_ms for each in expiries if each.party == party)
    assert all(fault.at_ms + fault.duration_ms <= 50_000 for fault in faults)


def test_consecutive_seeds_test_every_limit():
    expiries = [expiry("consumer", HOUR_MS, "a"), expiry("consumer", DAY_MS, "b")]
    hours = [measure(draw(expiries, seed=seed))[0][1] // HOUR_MS for seed in range(4)]
    assert hours == [1, 26, 1, 26]


@pytest.mark.parametrize("limit_ms", [30_000, 60_000, 600_000])
def test_absences_fill_the_run_without_overlapping(limit_ms):
    kills = [f for f in draw([expiry("replica", DAY_MS)], limit_ms=limit_ms) if f.kind == "kill"]
    ends = [fault.at_ms + fault.duration_ms for fault in kills]
    assert all(end < later.at_ms for end, later in zip(ends, kills[1:], strict=False))
    assert 0 <= allowed_time_range(limit_ms).high - ends[-1] < 100


def test_a_harmless_limit_is_not_exceeded_at_the_consumers_expense():
    expiries = [expiry("producer", DAY_MS, "a", consequence=""), expiry("consumer", HOUR_MS, "b")]
    assert measure(draw(expiries, {"absence.party": "producer"}))[0] == ("producer", 0.9 * HOUR_MS)


def test_a_delayed_timer_gets_two_steps():
    faults = draw([expiry("replica", 3 * DAY_MS, delay_ms=DAY_MS)], limit_ms=15_000)
    first, second = (fault.params["by_ms"] for fault in faults if fault.kind == "advance-time")
    assert first > DAY_MS
    assert second > 2 * DAY_MS


def test_an_exact_length():
    assert measure(draw([expiry("replica", DAY_MS)], {"absence.ms": HOUR_MS}))[0] == ("replica", HOUR_MS)


def test_producers_pause_while_time_advances():
    kill, pause, advance = draw([expiry("replica", DAY_MS)], limit_ms=15_000)
    assert (kill.kind, pause.selector, pause.params) == ("kill", "client-0", {"party": "producer"})
    assert pause.at_ms < advance.at_ms < pause.at_ms + pause.duration_ms < kill.at_ms + kill.duration_ms


def test_a_size_limit_advances_no_time():
    [away] = draw([expiry("consumer", None, after_bytes=4096)], limit_ms=15_000)
    assert (away.kind, away.selector) == ("away", "client-1")


def plan(workload="group", nemesis="absence", **fields):
    return resolve_plan(Spec(system="broker", workload=workload, nemesis=nemesis, **fields))


@pytest.mark.parametrize(
    ("workload", "limits"),
    [
        ("group", {"log.retention.ms", "offsets.retention.minutes"}),
        ("produce", {"log.retention.ms"}),
        ("compacted-kv", {"log.cleaner.delete.retention.ms"}),
        ("txn", set()),
    ],
)
def test_the_workload_decides_which_limits_consumers_have(workload, limits):
    assert {each.setting for each in plan(workload).topology.expiries if each.party == "consumer"} == limits


def test_a_run_that_advances_time_gets_defaults_that_notice_it():
    schedule = Schedule((Fault(at_ms=1, kind="advance-time", selector="all", params={"by_ms": 1}),))
    names = ("final.reads", "offsets.retention.check.interval.ms")
    for asked, expected in (
        (plan(), ["leaders", 1_000]),
        (plan(nemesis="none", schedule=schedule), ["leaders", 1_000]),
        (plan(settings={"final.reads": "once"}), ["once", 1_000]),
        (plan(nemesis="kill"), ["replicas", 600_000]),
    ):
        assert [asked.spec.config[name] for name in names] == expected


def test_a_higher_frequency_does_not_shorten_an_absence():
    assert plan(settings={"fault.frequency": 4}).schedule == plan().schedule


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"settings": {"absence.setting": "log.retention"}}, "did you mean 'log.retention.ms'"),
        ({"workload": "txn", "settings": {"absence.party": "consumer"}}, "use replica or producer"),
        ({"settings": {"absence.within": True, "absence.ms": 1}}, "remove one"),
        ({"settings": {"absence.ms": 5}}, "use a value above"),
        ({"settings": {"absence.within": True, "log.retention.ms": 900}}, "allows only 900 ms"),
        ({"time_limit_ms": 3_000}, "increase --time-limit"),
    ],
)
def test_bad_input_says_what_to_do(fields, message):
    with pytest.raises(UserError, match=message):
        plan(**fields)


def test_a_system_without_limits_is_rejected():
    with pytest.raises(UserError, match="declares nothing that expires"):
        Absence().validate(Topology((NodeInfo("n1", "store", 1, 1),)), {})
