"""A correct simulated store whose shards are down at known times. It uses only released interfaces, so it
also runs with earlier releases.
"""

import asyncio
import re
import zlib
from dataclasses import dataclass, field
from typing import NamedTuple

from chaos_harness import NodeInfo, Read, System
from chaos_harness.harness.api.capabilities import DefiniteFailure
from chaos_harness.harness.api.probes import choose_probe_keys


def _hash(key):
    return zlib.crc32(key.encode())


def _get_number(key):
    return int(found[0]) if (found := re.search(r"\d+", key)) else 0


PLACEMENTS = {
    "hash": lambda key, shards: _hash(key) % shards,
    "number": lambda key, shards: _get_number(key) % shards,
    "range": lambda key, shards: _get_number(key) // 25 % shards,
    "skewed": lambda key, shards: 0 if _hash(key) % 40 == 0 else shards - 1 - _hash(key) % max(1, shards - 1),
    "prefix": lambda key, shards: shards - 1 if key.startswith("chaos") else 0,
}
"""Each returns the shard of a key. `skewed` gives shard 0 few keys, and `prefix` all of the workload's."""


class Design(NamedTuple):
    nodes: int
    owners: tuple[int, ...]
    """The node of each shard."""
    placement: str
    lists_probe_keys: bool
    routing: str
    """`direct`: clients go to a key's owner. `proxy`: they stay with one node, which passes requests on to
    the owner. `any`: they stay with one node, and each node serves all shards."""
    moves_on: bool
    """Whether a client tries the next node after an error, unless the routing is `direct`."""
    names_node: bool
    """Whether the history has the node that received each request."""
    timeout_s: float | None
    """After this time a client gives up. Only such clients can follow a shard away from a node that hangs."""


class Trouble(NamedTuple):
    """A time in which some shards misbehave, in seconds since the workload's first request."""

    shards: frozenset[int]
    start_s: float
    end_s: float
    symptom: str
    """`hangs`, `refuses`, `errors` or `read-only`. With `moved`, the next node serves these shards."""


class Attempt(NamedTuple):
    """A request of the workload or of a probe, with its times like those of a `Trouble`."""

    host: str
    node: int
    shard: int
    verb: str
    start_s: float
    end_s: float
    has_succeeded: bool


@dataclass
class World:
    """What all nodes and clients of one run share: the data, the planned troubles and the log of attempts."""

    design: Design
    troubles: list[Trouble]
    data: dict = field(default_factory=dict)
    attempts: list[Attempt] = field(default_factory=list)
    cluster: object = None
    origin_s: float | None = None

    def now_s(self):
        return self.cluster.now_ns() / 1e9

    def find_shard(self, key):
        return PLACEMENTS[self.design.placement](key, len(self.design.owners))

    def find_trouble(self, key):
        elapsed_s = -1 if self.origin_s is None else self.now_s() - self.origin_s
        active = (one for one in self.troubles if one.start_s <= elapsed_s < one.end_s)
        return next((one for one in active if self.find_shard(key) in one.shards), None)

    def find_owner(self, key):
        trouble = self.find_trouble(key)
        has_moved = trouble is not None and trouble.symptom == "moved"
        return (self.design.owners[self.find_shard(key)] + has_moved) % self.design.nodes

    async def connect(self, node):
        return await asyncio.open_connection(*self.cluster.address(f"n{node + 1}", client="harness"))

    async def run_node(self, env):
        async def serve(reader, writer):
            try:
                while line := (await reader.readline()).decode():
                    writer.write(await self._respond(env.name, line))
            except OSError:
                pass
            finally:
                writer.close()

        async with await asyncio.start_server(serve, env.listen.host, env.listen.port) as server:
            await server.serve_forever()

    async def _respond(self, name, line):
        verb, key, value = line.split()
        owner = self.find_owner(key)
        if self.design.routing == "proxy" and name != f"n{owner + 1}":
            reader, writer = await self.connect(owner)
            try:
                return await _exchange(reader, writer, line)
            finally:
                writer.close()

        trouble = self.find_trouble(key)
        symptom = trouble and trouble.symptom
        if symptom == "hangs":
            await asyncio.sleep(self.origin_s + trouble.end_s - self.now_s())
        elif symptom == "refuses":
            raise ConnectionResetError
        elif symptom == "errors" or (symptom == "read-only" and verb != "get"):
            return b"error\n"
        if verb == "delete":
            self.data.pop(key, None)
        elif verb != "get":
            self.data[key] = int(value) + (self.data.get(key, 0) if verb == "add" else 0)
        return f"{self.data.get(key, '-')}\n".encode()


async def _exchange(reader, writer, line):
    writer.write(line.encode())
    if not (response := await reader.readline()):
        raise ConnectionResetError("the node closed the connection")
    return response


class Client:
    def __init__(self, world, host, nodes):
        """`nodes` has the node at which the next client of each host begins."""
        self._world, self._host, self._nodes = world, host, nodes
        self._streams = {}

    async def get(self, key):
        return Read(await self._request("get", key))

    async def put(self, key, value):
        await self._request("put", key, value)

    async def delete(self, key):
        await self._request("delete", key)

    async def add(self, key, amount):
        await self._request("add", key, amount)

    async def value(self, key):
        return await self._request("get", key) or 0

    async def close(self):
        for _, writer in self._streams.values():
            writer.close()

    async def _request(self, verb, key, value=0):
        world, design = self._world, self._world.design
        start_s, response = world.now_s(), None
        if self._host.startswith("client") and world.origin_s is None:
            world.origin_s = start_s
        node = self._nodes.setdefault(self._host, _get_number(self._host) % design.nodes)
        node = world.find_owner(key) if design.routing == "direct" else node
        self.node = f"n{node + 1}" if design.names_node else None

        try:
            async with asyncio.timeout(design.timeout_s):
                streams = self._streams.pop(node, None) or await world.connect(node)
                response = (await _exchange(*streams, f"{verb} {key} {value}\n")).decode().strip()
            self._streams[node] = streams
        finally:
            if response is None and design.moves_on:
                self._nodes[self._host] = (node + 1) % design.nodes
            times = (time_s - (world.origin_s or world.now_s()) for time_s in (start_s, world.now_s()))
            has_succeeded = response not in (None, "error")
            world.attempts.append(
                Attempt(self._host, node, world.find_shard(key), verb, *times, has_succeeded)
            )
        if response == "error":
            raise DefiniteFailure("the shard is not available")
        return None if response == "-" else int(response)


class Store(System):
    description = "a sharded store that does not list its probe keys"
    capabilities = frozenset({"key-value", "counters"})
    world: World

    def __init__(self):
        self._nodes = {}

    def nodes(self, count, config):
        return tuple(NodeInfo(f"n{number}", "store", number, 7000) for number in range(1, count + 1))

    def program(self):
        return self.world.run_node

    def command(self):
        return ()

    async def ready(self, cluster):
        self.world.cluster = cluster
        for node in range(self.world.design.nodes):
            while True:
                try:
                    await cluster.client_host("harness").spawn(self.world.connect(node))
                    break
                except OSError:
                    await asyncio.sleep(0.1)

    def client(self, capability, cluster, host, config):
        # Each new client of a probe's host begins at that host's own node, as the manual asks.
        return Client(self.world, host, self._nodes if host.startswith("client") else {})


class ListingStore(Store):
    description = "a sharded store that lists its probe keys"

    def list_probe_keys(self, cluster, config):
        return choose_probe_keys(self.world.find_shard)
