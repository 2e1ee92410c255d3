"""Only a fault after which another node led has deposed a leader."""

from types import SimpleNamespace

import pytest
from test_outages import build, call, ns

from chaos_harness.harness.api.checker import CheckContext
from chaos_harness.harness.api.events import Holds, Leads
from chaos_harness.harness.api.system import System
from chaos_harness.harness.impact.leaders import find_deposing_faults
from chaos_harness.systems.quorum.system import QuorumSystem


def find(targets, leaders, *, is_leaderless=False, nodes=3):
    """Kill `targets` from 5 to 8 s, and n1 from 15 to 16 s. Return the starts of the deposing faults."""
    value = {"fault": 9, "targets": targets.split(), "verified": True}
    kill = [*call("nemesis", "kill", 5, 5, value=value), *call("nemesis", "restart", 8, 8, value=value)]
    events = [
        Leads(subject="t/0", epoch=epoch, in_sync=(), replicas=(), since_ms=0).to_node_event(ns(time), node)
        for epoch, (time, node) in enumerate(leaders.items())
    ]
    history = build(kill, faults=((15, 16),))
    return [
        time / 1e9
        for time in find_deposing_faults(
            history, CheckContext(system="kafka", events=events), nodes, is_leaderless
        )
    ]


@pytest.mark.parametrize(
    ("targets", "leaders", "starts"),
    [
        ("n1", {0: "n1", 7: "n2"}, [5]),
        ("n1", {0: "n1", 10: "n2"}, [5]),
        ("n1", {0: "n1", 9: "n1"}, []),
        ("n3", {0: "n1", 15.5: "n2"}, [15]),
        ("n1 n2 n3", {0: "n1", 9: "n2"}, []),
    ],
)
def test_deposing_fault_has_an_election(targets, leaders, starts):
    assert find(targets, leaders) == starts


@pytest.mark.parametrize(
    ("targets", "nodes", "starts"), [("n1", 3, [5, 15]), ("n1 n2 n3", 3, [15]), ("n1", 1, [])]
)
def test_system_that_reports_no_leader_may_have_had_one(targets, nodes, starts):
    assert find(targets, {}, nodes=nodes) == starts


def test_leaderless_system_deposes_nobody():
    assert find("n1", {}, is_leaderless=True) == []


@pytest.mark.parametrize(("conflict", "is_leaderless"), [("lww", True), ("raft", False)])
def test_system_has_leaders_unless_it_declares_otherwise(conflict, is_leaderless):
    system, config = QuorumSystem(), {"conflict": conflict}
    assert system.is_leaderless(config) == is_leaderless and not System.is_leaderless(system, config)


def test_first_election_deposes_nobody():
    assert find("n1", {7: "n2"}) == []


@pytest.mark.parametrize(("kind", "nodes", "starts"), [("slow", 3, [5]), ("slow", 1, []), ("pause", 3, [])])
def test_fault_at_all_nodes_can_depose_a_leader_only_if_they_keep_running(kind, nodes, starts):
    value = {"fault": 0, "targets": ["n1", "n2", "n3"][:nodes], "verified": True}
    history = build(call("nemesis", kind, 5, 5, value=value), faults=())
    assert find_deposing_faults(history, CheckContext(), nodes, False) == list(map(ns, starts))


@pytest.mark.parametrize(
    ("meaning", "starts"),
    [
        (Holds("leader", "t/0", "n2", 1), [5]),
        (Holds("leader", "t/0", None, 1), []),
        (Holds("controller", "", "n2", 1), []),
        (None, []),
    ],
)
def test_only_a_new_leader_of_data_deposes_one_even_if_the_fault_never_ends(monkeypatch, meaning, starts):
    held = {0: Holds("leader", "t/0", "n1", 0), 1: Holds("controller", "", "n1", 0), 25: meaning}
    decoded = [
        (SimpleNamespace(time=ns(time), node=""), SimpleNamespace(get_meaning=lambda _, one=one: one))
        for time, one in held.items()
    ]
    monkeypatch.setattr("chaos_harness.harness.impact.leaders.decode_events", lambda *_: decoded)
    history = build(faults=((5, None),))
    assert find_deposing_faults(history, CheckContext(), 3, False) == list(map(ns, starts))
