"""What explanations need from external systems: the node of each request, true leaders, and blame."""

import asyncio
import contextlib
import socket
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from chaos_harness.harness.api import registry
from chaos_harness.harness.api.capabilities import DefiniteFailure
from chaos_harness.harness.api.config.credentials import Credentials
from chaos_harness.harness.api.node import Address
from chaos_harness.harness.api.permitted_anomalies import Strain
from chaos_harness.harness.api.settings import parse_settings_and_fill_defaults
from chaos_harness.harness.api.topology import Topology
from chaos_harness.systems.etcd.node import EtcdMember
from chaos_harness.systems.zookeeper.node import ZooKeeperServer
from chaos_harness.systems.zookeeper.system import State


@pytest.fixture
def closed_ports():
    """Two addresses that refuse connections."""
    with socket.socket() as first, socket.socket() as second:
        for each in (first, second):
            each.bind(("127.0.0.1", 0))
        yield [Address(*each.getsockname()) for each in (first, second)]


@pytest.mark.parametrize(
    ("name", "capability", "method"),
    [
        ("etcd", "key-value", "get"),
        ("etcd", "sets", "members"),
        ("zookeeper", "key-value", "get"),
        ("cassandra", "key-value", "get"),
        ("nats", "sets", "members"),
        ("rabbitmq", "messages", "receive"),
    ],
)
def test_node_is_the_one_that_was_contacted(closed_ports, name, capability, method):
    system = registry.load("systems", name)
    config = parse_settings_and_fill_defaults(system.settings, {})
    topology = Topology(system.nodes(2, config))
    addresses = {node.name: address for node, address in zip(topology.nodes, closed_ports, strict=True)}
    cluster = SimpleNamespace(
        topology=topology,
        members=tuple(addresses),
        credentials=Credentials(),
        address=lambda node, client: addresses[node],
    )

    async def list_contacted_nodes():
        client, nodes = system.client(capability, cluster, "client-0", config), []
        for _ in addresses:
            with contextlib.suppress(DefiniteFailure):
                await getattr(client, method)("key")
            nodes.append(client.node)
        return nodes

    assert asyncio.run(list_contacted_nodes()) == list(addresses)


def test_new_etcd_leader_is_not_shown_in_the_previous_term():
    def status(term):
        return {"header": {"member_id": "1"}, "leader": "1", "raftTerm": term}

    member = object.__new__(EtcdMember)
    responses = [status(6), {}, status(7), status(7), {}, status(7), status(7)]
    member._confirmed, member._gateway = None, SimpleNamespace(call=AsyncMock(side_effect=responses))
    assert [getattr(asyncio.run(member.look()), "term", None) for _ in range(3)] == [None, 7, 7]


@pytest.mark.parametrize(
    ("version", "without_power", "is_blamed"), [(0, 1, True), (0, 0, False), (1, 1, False)]
)
def test_kafka_without_eligible_leader_replicas(version, without_power, is_blamed):
    system, setting = registry.load("systems", "kafka"), "eligible.leader.replicas.version"
    config = parse_settings_and_fill_defaults(system.settings, {setting: version})
    costs = system.get_permitted_anomalies(config, Strain(without_power=without_power))
    assert (setting in [cost.setting for cost in costs]) == is_blamed


def test_new_zookeeper_leader_is_not_shown_in_the_previous_epoch():
    server = object.__new__(ZooKeeperServer)
    server._read_state = AsyncMock(side_effect=[State("leader", epoch) for epoch in (1, 2, 2)])
    assert [asyncio.run(server.look()) for _ in range(3)] == [None, None, State("leader", 2)]
