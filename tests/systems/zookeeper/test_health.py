"""ZooKeeper's health check."""

import asyncio
from types import SimpleNamespace

import pytest

from chaos_harness.harness.api.node import NodeEvent
from chaos_harness.systems.zookeeper.node import ZooKeeperServer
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


def test_server_that_leaves_the_quorum_loses_its_role():
    electing = b"This ZooKeeper instance is not currently serving requests\n"
    following = b"Zxid: 0x200000005\nMode: follower\n"
    responses = [electing, following, electing, following]

    async def respond(reader, writer):
        await reader.readexactly(4)
        writer.write(responses.pop(0))
        writer.close()

    async def poll():
        async with await asyncio.start_server(respond, "127.0.0.1", 0) as server:
            node = object.__new__(ZooKeeperServer)
            node.file = SimpleNamespace(listen=server.sockets[0].getsockname())
            return [await node.look() for _ in range(len(responses))]

    assert [state and state.role for state in asyncio.run(poll())] == [
        None,
        "follower",
        "not serving",
        "follower",
    ]
