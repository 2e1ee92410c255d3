"""How the client for any Redis-compatible server classifies replies, against scripted servers."""

import asyncio
from types import SimpleNamespace

import hiredis
import pytest

from chaos_harness import DefiniteFailure
from chaos_harness.harness.api.node import Address, NodeEvent
from chaos_harness.systems.clients.redis.client import DirectKeyValue

USUAL = {"ROLE": "-ERR unknown command", "GET": "$1\r\n1", "SET": "+QUEUED", "EXEC": "*1\r\n+OK"}
SWAP = "WATCH GET MULTI SET EXEC"


async def swap(replies):
    """Return the outcome of a compare-and-set, and the commands that each node received. Node `a` sends
    `replies`, where None closes the connection.
    """
    received = {"a": [], "b": []}

    async def serve(node, reader, writer):
        parser = hiredis.Reader(encoding="utf-8")
        while data := await reader.read(1000):
            parser.feed(data)
            name = parser.gets()[0]
            received[node] += {name} - {"PING", "ROLE"}
            if (reply := (USUAL | replies if node == "a" else USUAL).get(name, "+OK")) is None:
                break
            writer.write(f"{reply}\r\n".encode())
        writer.close()

    servers = {n: await asyncio.start_server(lambda r, w, n=n: serve(n, r, w), "127.0.0.1") for n in received}
    cluster = SimpleNamespace(
        members=("a", "b"),
        address=lambda node, client: Address(*servers[node].sockets[0].getsockname()),
        events=[NodeEvent(0, "b", "listening", {"host": "b", "port": 1})],
    )
    client = DirectKeyValue(cluster, "client-0", {"redis.timeout.ms": 30_000, "redis.reads": "primary"})
    [outcome] = await asyncio.gather(client.compare_and_set("k", 1, 2), return_exceptions=True)
    await client.close()
    await asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()})
    for server in servers.values():
        server.close()
    return outcome if isinstance(outcome, bool) else type(outcome), *map(" ".join, received.values())


@pytest.mark.parametrize(
    ("replies", "expected"),
    [
        ({}, (True, SWAP, "")),
        ({"GET": "$-1"}, (False, "WATCH GET UNWATCH", "")),
        ({"EXEC": "*-1"}, (DefiniteFailure, SWAP, "")),
        ({"EXEC": None}, (ConnectionError, SWAP, "")),
        ({"EXEC": "*1\r\n-ERR timeout"}, (ConnectionError, SWAP, "")),
        ({"MULTI": None}, (DefiniteFailure, "WATCH GET MULTI", "")),
        ({"SET": "+OK"}, (ConnectionError, "WATCH GET MULTI SET", "")),
        ({"EXEC": "-MOVED 0 b:1"}, (True, SWAP, SWAP)),
        ({"WATCH": "-MOVED 0 b:2"}, (DefiniteFailure, "WATCH", "")),
        ({"ROLE": "*1\r\n+slave"}, (True, "", SWAP)),
    ],
)
def test_compare_and_set(replies, expected):
    assert asyncio.run(swap(replies)) == expected
