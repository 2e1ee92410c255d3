"""Redis clients for the workloads.

Like Redis' own clients, they find the primary through the Sentinels and use it until a request fails. A
`WAIT` that reaches too few replicas does not undo the write, so the outcome is unknown.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from msgspec import json

from ...harness.api.capabilities import DefiniteFailure
from ...harness.api.cluster import Cluster
from ..clients.redis.commands import CounterCommands, KeyValueCommands, SetCommands
from ..clients.redis.connection import RedisConnection, run_command_on_new_connection
from ..clients.redis.routing import find_node_by_address as find_node_by_address
from . import SENTINEL, SERVER, SERVICE

COMPARE_AND_SET = """
local held = redis.call('GET', KEYS[1])
if (held == false and ARGV[1] == 'null') or held == ARGV[1] then
  redis.call('SET', KEYS[1], ARGV[2])
  return 1
end
return 0
"""


class RedisClient:
    """Base class of the Redis clients: primary discovery, reads and writes."""

    def __init__(self, cluster: Cluster, host: str, config: Mapping[str, Any]) -> None:
        self._cluster, self._host = cluster, host
        self._password = cluster.credentials.password
        self._timeout_s = int(config["redis.timeout.ms"]) / 1000
        self._wait = int(config["redis.wait"])
        self._anywhere = config["redis.reads"] == "any"
        self._at = int("".join(c for c in host if c.isdigit()) or 0)
        self._primary: RedisConnection | None = None
        self._reader: RedisConnection | None = None
        self._primary_node = self._reader_node = ""
        self.node: str | None = None
        """The node that received the last request, which the history records."""

    async def write(self, *words: str | bytes | int) -> Any:
        """Run a write command on the primary and wait for the number of replicas set by `redis.wait`."""
        try:
            primary = self._primary or await self._get_primary_connection()
            self.node = self._primary_node
            done = await primary.call(*words)
            if self._wait:
                try:
                    reached = await primary.call("WAIT", self._wait, int(self._timeout_s * 500))
                except DefiniteFailure as error:
                    # Only the WAIT failed; the write itself was executed.
                    raise ConnectionError(str(error)) from None
                if reached < self._wait:
                    raise ConnectionError(f"{reached} of {self._wait} replicas acknowledged")
        except (DefiniteFailure, OSError):
            await self.close()
            raise
        return done

    async def read(self, *words: str | int) -> Any:
        try:
            if self._anywhere:
                source = await self._get_connection_for_reads()
            else:
                source = self._primary or await self._get_primary_connection()
            self.node = self._reader_node if self._anywhere else self._primary_node
            return await source.call(*words)
        except (DefiniteFailure, OSError):
            await self.close()
            self._at += 1
            raise

    async def _get_primary_connection(self) -> RedisConnection:
        if self._primary is None:
            self.node = None
            self._primary_node = await self._discover_primary()
            self._primary = self._create_connection(self._primary_node)
        return self._primary

    async def _get_connection_for_reads(self) -> RedisConnection:
        if self._reader is None:
            servers = self._cluster.topology.with_role(SERVER)
            self._reader_node = servers[self._at % len(servers)].name
            self._reader = self._create_connection(self._reader_node)
        return self._reader

    async def _discover_primary(self) -> str:
        """Ask the Sentinels for the name of the primary. If this fails, the client's operation certainly
        had no effect, because no Redis server has been contacted yet.
        """
        sentinels = self._cluster.topology.with_role(SENTINEL)
        why = "no Sentinel answers"
        for turn in range(len(sentinels)):
            sentinel = sentinels[(self._at + turn) % len(sentinels)].name
            address = self._cluster.address(sentinel, client=self._host)
            try:
                host, port = await run_command_on_new_connection(
                    address,
                    self._timeout_s,
                    "SENTINEL",
                    "GET-MASTER-ADDR-BY-NAME",
                    SERVICE,
                    password=self._password,
                )
            except (DefiniteFailure, OSError) as error:
                why = str(error)
                continue
            name = find_node_by_address(self._cluster, host, int(port))
            if name is not None:
                return name
            why = f"no node is known at {host}:{port}"
        self._at += 1
        raise DefiniteFailure(f"who is the primary? {why}")

    def _create_connection(self, node: str) -> RedisConnection:
        return RedisConnection(
            self._cluster.address(node, client=self._host), self._timeout_s, self._password
        )

    async def close(self) -> None:
        for connection in (self._primary, self._reader):
            if connection is not None:
                await connection.close()
        self._primary = self._reader = None


class RedisKeyValue(RedisClient, KeyValueCommands):
    async def compare_and_set(self, key: str, old: Any, new: Any) -> bool:
        return bool(await self.write("EVAL", COMPARE_AND_SET, 1, key, json.encode(old), json.encode(new)))


class RedisCounters(RedisClient, CounterCommands):
    pass


class RedisSets(RedisClient, SetCommands):
    pass


CLIENTS: Mapping[str, type[RedisClient]] = {
    "key-value": RedisKeyValue,
    "compare-and-set": RedisKeyValue,
    "counters": RedisCounters,
    "sets": RedisSets,
}
