"""Faults at a leader that is unknown."""

import asyncio
import random
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest

from chaos_harness.harness.adapters.single_file.diagnostics import describe_idle_nodes
from chaos_harness.harness.adapters.single_file.node_observations import ClientObservations
from chaos_harness.harness.adapters.single_file.system import SingleFileSystem
from chaos_harness.harness.adapters.single_file.view import AdapterClusterView, ProtocolView
from chaos_harness.harness.api.history.history import History, HistoryWriter
from chaos_harness.harness.api.node import NodeEvent
from chaos_harness.harness.api.selectors import parse_node_selector, resolve_selector_to_hosts
from chaos_harness.harness.api.spec import Spec
from chaos_harness.harness.api.topology import Topology
from chaos_harness.harness.api.wire_protocol import Shard
from chaos_harness.harness.self_test.roles import check_leader_writes


def strike_leader(tmp_path: Path, nodes: int) -> tuple[list[str], str]:
    """Return the targets of six faults at the leader, and the notes of the verdict."""
    (file := tmp_path / "store.py").write_text("start = 'true {port}'\nget = put = print")
    system = SingleFileSystem(file)
    topology = Topology(nodes=system.nodes(nodes, {}), clients=(), subjects=system.subjects({}))
    view, hit = system.view(topology), []
    for _ in range(6):
        leader = parse_node_selector("leader(store)", topology)
        targets = resolve_selector_to_hosts(leader, topology, view, random.Random(0))
        view.record_targets(targets)
        hit += targets
    return hit, "".join(system.get_verdict_notes(Spec(), History([]), ()))


def test_faults_visit_every_node_and_the_verdict_says_so(tmp_path: Path) -> None:
    hit, notes = strike_leader(tmp_path, 3)
    assert sorted(hit[:3]) == sorted(hit[3:]) == ["n1", "n2", "n3"]
    assert "unknown for 6 of the 6 faults" in notes


def test_the_only_node_is_no_guess(tmp_path: Path) -> None:
    assert strike_leader(tmp_path, 1) == (["n1"] * 6, "")


def test_a_rejection_shows_no_leader_if_followers_accept_writes() -> None:
    learned = ClientObservations()
    for node in ["n1", "n2", "n3"] * 5:
        learned.record_response("put", node, taken=True)
    learned.record_response("put", "n1", taken=False)
    assert learned.leader is None


def test_faults_visit_the_shards_that_hold_data() -> None:
    learned = ClientObservations()
    learned.shards = tuple(Shard((f"n{i}", f"n{i + 3}")) for i in (1, 2, 3))
    view = ProtocolView(Topology(()), learned, None)
    for node in ("n1", "n2", "n3", "n5"):
        view.observe(NodeEvent(0, node, "state", {"role": "primary"}))
    writer = HistoryWriter(None, lambda: 0)
    for node in ("n1", "n5", "n5"):
        writer.append(0, "invoke", "add")
        writer.append(0, "ok", "add", extra={"node": node})
    hit = []
    for _ in range(3):
        view.choose_shard(writer.ops)
        hit.append(view.select("leader", "store") + view.select("followers", "store"))
    assert hit == [("n5", "n2"), ("n1", "n4"), ("n5", "n2")]
    [note] = describe_idle_nodes(learned.shards, writer.to_history())
    assert note.startswith("n3 and n6 served none")


def test_node_that_rejects_writes_does_not_lead_whatever_it_claims() -> None:
    learned = ClientObservations()
    view = AdapterClusterView(Topology(()), learned)
    for node in ("n1", "n2"):
        view.observe(NodeEvent(0, node, "state", {"role": "primary"}))
    learned.record_response("put", "n1", taken=True)
    learned.record_response("put", "n2", taken=False)
    assert view.select("leader", "store") == ("n1",)
    learned.record_response("compare_and_set", "n1", taken=False)  # A conflict does not depose it.
    assert view.select("leader", "store") == ("n1",)
    for role in ("candidate", "primary"):
        view.observe(NodeEvent(0, "n2", "state", {"role": role}))
    assert view.select("leader", "store") == ("n2",)


@pytest.mark.parametrize(("leader", "outcomes"), [("n1", []), ("n2", [False])])
def test_doctor_fails_if_the_leader_is_no_writer(tmp_path: Path, leader: str, outcomes: list[bool]) -> None:
    (file := tmp_path / "store.py").write_text("start = 'true {port}'\nget = put = role = print")
    system = SingleFileSystem(file)
    system._learned.shards = (Shard(("n1", "n2"), writers=("n1",)),)
    system.is_healthy = AsyncMock()  # type: ignore[method-assign]
    events = [NodeEvent(0, leader, "state", {"role": "leader"})]
    cluster = Mock(topology=Topology(system.nodes(2, {})), members=("n1", "n2"), events=events)
    assert [each.good for each in asyncio.run(check_leader_writes(system, cluster))] == outcomes
