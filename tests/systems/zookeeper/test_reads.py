"""Tests the requests and permitted anomalies for each value of `zookeeper.reads`."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from kazoo.protocol.serialization import GetData, SetData, Sync

from chaos_harness.harness.api.anomalies import Cause
from chaos_harness.harness.api.permitted_anomalies import Strain
from chaos_harness.harness.api.settings import parse_settings_and_fill_defaults
from chaos_harness.systems.clients.zookeeper.client import KeeperKeyValue
from chaos_harness.systems.zookeeper.system import ZooKeeperSystem


def configure(reads):
    return parse_settings_and_fill_defaults(ZooKeeperSystem.settings, {"zookeeper.reads": reads})


@pytest.mark.parametrize(("reads", "before"), [("local", []), ("sync", [Sync]), ("quorum", [SetData])])
def test_requests_before_a_read(reads, before):
    topology = SimpleNamespace(nodes=[SimpleNamespace(name="z1")])
    cluster = SimpleNamespace(address=lambda node, client: ("127.0.0.1", 0), topology=topology)
    client = KeeperKeyValue(cluster, "client-1", configure(reads))
    client.call = AsyncMock(return_value=None)
    asyncio.run(client.get("r0"))
    assert [type(call.args[0]) for call in client.call.await_args_list] == [*before, GetData]


@pytest.mark.parametrize(
    ("reads", "permitted"),
    [("local", [Cause.STALE_COPY]), ("sync", ["nonlinearizable", "stale-read"]), ("quorum", [])],
)
def test_only_quorum_reads_are_linearizable(reads, permitted):
    system, config = ZooKeeperSystem(), configure(reads)
    costs = system.get_permitted_anomalies(config, Strain())
    assert [(name, cost.safe) for cost in costs for name in cost.permits] == [
        (name, "quorum") for name in permitted
    ]
    assert (system.describe_guarantee(config) == "linearizable") == (not permitted)
