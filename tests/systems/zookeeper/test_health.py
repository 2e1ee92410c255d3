"""The roles that a ZooKeeper node reports."""

import asyncio
from types import SimpleNamespace

from chaos_harness.systems.zookeeper.node import ZooKeeperServer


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
