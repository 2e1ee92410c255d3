"""The client of the bundled Redis, against a scripted server and Sentinel."""

import asyncio
from types import SimpleNamespace

import pytest

from chaos_harness import DefiniteFailure
from chaos_harness.harness.api.node import NodeEvent
from chaos_harness.harness.api.topology import NodeInfo, Topology
from chaos_harness.systems.redis.client import RedisKeyValue
from tests.systems.clients.test_direct_redis import play

PRIMARY = {"SENTINEL": "*2\r\n+a\r\n+1"}


async def put_twice(_, cluster, config):
    """Return the outcome of the second write. One scripted server is both the primary and the Sentinel."""
    address = cluster.address("a", "")
    cluster.address = lambda node, client: address
    cluster.topology = Topology((NodeInfo("a", "server", 1, 1), NodeInfo("s", "sentinel", 2, 1)))
    cluster.events = [NodeEvent(0, "a", "listening", {"host": "a", "port": 1})]
    cluster.credentials = SimpleNamespace(password="")
    client = RedisKeyValue(cluster, "client-0", config)
    for value in (1, 2):
        [outcome] = await asyncio.gather(client.put("k", value), return_exceptions=True)
    await client.close()
    return outcome and type(outcome)


@pytest.mark.parametrize(
    ("replies", "outcome", "commands"),
    [
        ({"WAIT": ":2"}, None, "SENTINEL SET WAIT SET WAIT"),
        ({"WAIT": ":1"}, ConnectionError, "SENTINEL SET WAIT SENTINEL SET WAIT"),
        ({"WAIT": "-LOADING data"}, ConnectionError, "SENTINEL SET WAIT SENTINEL SET WAIT"),
        ({"SET": "-NOREPLICAS too few"}, DefiniteFailure, "SENTINEL SET SENTINEL SET"),
        ({"SET": "-ERR other"}, ConnectionError, "SENTINEL SET SENTINEL SET"),
        ({"SENTINEL": None}, DefiniteFailure, "SENTINEL SENTINEL"),
    ],
)
def test_primary_is_used_until_a_write_fails(replies, outcome, commands):
    assert asyncio.run(play(PRIMARY | replies, put_twice, {"redis.wait": 2})) == (outcome, commands, "")
