"""ZooKeeper's health check."""

import asyncio
from types import SimpleNamespace

import pytest

from chaos_harness.harness.api.node import NodeEvent
from chaos_harness.systems.zookeeper.system import ZooKeeperSystem


@pytest.mark.parametrize(
    ("running", "incarnation", "healthy"), [(True, 1, True), (False, 1, False), (True, 2, False)]
)
def test_role_of_an_earlier_process_does_not_count(running, incarnation, healthy):
    cluster = SimpleNamespace(
        members=["z1"],
        events=[
            NodeEvent(0, "z1", "listening", {"incarnation": 1}),
            NodeEvent(1, "z1", "state", {"role": "standalone"}),
        ],
        running=lambda node: running,
        started_with=lambda node: SimpleNamespace(incarnation=incarnation),
    )
    assert asyncio.run(ZooKeeperSystem().is_healthy(cluster)) == healthy
