"""The health check and the feature trials that the protocols of stores and queues share."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
from collections.abc import AsyncIterator, Mapping, Sequence
from functools import partial
from typing import Any

from ...harness.api.capabilities import DefiniteFailure, Indeterminate
from ...harness.api.cluster import Cluster
from ...harness.api.node import Address
from ...harness.api.node_process import NodeFile
from ...harness.api.pinning import restrict_cluster
from ...harness.api.wire_protocol import PROBE_HOST, PROBE_TIMEOUT, Feature, Monitor, WireProtocol

PROBE = "chaos-probe"
REPLICA = "replica"
"""The role of a node that has a copy of the data, but that the clients avoid."""
DELETE = "delete"
"""The feature of deleting keys. It is no capability, so it has the name of the adapter's function."""
FAILURES = (DefiniteFailure, Indeterminate, OSError)
HEALTH_S = 5.0
"""The time limit of each step of the health check."""
POLL_S = 0.2
ATTEMPTS = 6
"""How often a feature is tried, because one failure may be due to an election."""
LEASE_MS = 5_000
CLIENT_OF = {
    DELETE: "key-value",
    "compare-and-set": "key-value",
    "fencing": "locks",
    "acknowledgements": "messages",
    "watch-deletes": "watches",
}


class StoreProtocol(WireProtocol):
    """A protocol whose cluster is healthy if every node returns a value just written at one of them."""

    probed = "key-value"
    """The capability of the client that `write_probe` and `has_probe` receive."""
    followers_reject_writes = False
    """True if a healthy node may reject writes although `read_role` does not call it a replica."""

    def __init__(self) -> None:
        self._numbers = itertools.count(1)

    async def read_role(self, address: Address, config: Mapping[str, Any]) -> str | None:
        """Return the node's role, or None if the server does not reveal it. Raises `OSError`."""
        return None

    def create_monitor(self, file: NodeFile, address: Address) -> Monitor:
        return partial(self.read_role, address, file.config)

    async def write_probe(self, client: Any, number: int) -> None:
        await client.put(PROBE, number)

    async def has_probe(self, client: Any, number: int) -> bool:
        return bool((await client.get(PROBE)).value == number)

    async def check_health(self, cluster: Cluster, config: Mapping[str, Any]) -> str:
        step = ""
        try:
            serving = []
            for node in cluster.members:
                step = node
                async with asyncio.timeout(HEALTH_S):
                    if await self.read_role(cluster.address(node, client=PROBE_HOST), config) != REPLICA:
                        serving.append(node)
            for node in serving:
                step = "a write"
                writer, number = await self._write_anywhere(cluster, serving, config)
                step = f"a read at {node}"
                async with self._connect(cluster, node, config) as client:
                    while not await self.has_probe(client, number):
                        step = (
                            f"{node} lacks a write to {writer}, so the nodes may not form one cluster "
                            "(to test a single server, pass --nodes 1)"
                        )
                        await asyncio.sleep(POLL_S)
        except FAILURES as error:
            return f"{step}: {str(error) or 'timed out'}"
        return "" if serving else "every node is a replica"

    async def _write_anywhere(
        self, cluster: Cluster, nodes: Sequence[str], config: Mapping[str, Any]
    ) -> tuple[str, int]:
        """Write a new number at the first node that accepts it, and return both."""
        errors = []
        for node in nodes:
            number = next(self._numbers)
            try:
                async with self._connect(cluster, node, config) as client:
                    await self.write_probe(client, number)
                return node, number
            except FAILURES as error:
                errors.append(f"{node}: {str(error) or 'timed out'}")
                if not self.followers_reject_writes:
                    break
        raise ConnectionError("; ".join(errors))

    @contextlib.asynccontextmanager
    async def _connect(self, cluster: Cluster, node: str, config: Mapping[str, Any]) -> AsyncIterator[Any]:
        client = self.client(self.probed, restrict_cluster(cluster, [node]), PROBE_HOST, config)
        try:
            async with asyncio.timeout(HEALTH_S):
                yield client
        finally:
            await client.close()

    async def try_features(
        self, cluster: Cluster, config: Mapping[str, Any], capabilities: frozenset[str]
    ) -> Sequence[Feature]:
        names = sorted(capabilities)
        errors = await asyncio.gather(*(self._explain(name, cluster, config) for name in names))
        return [Feature(name, frozenset({name}), error) for name, error in zip(names, errors, strict=True)]

    async def _explain(self, capability: str, cluster: Cluster, config: Mapping[str, Any]) -> str:
        """Return why a capability does not work, or an empty string."""
        client = self.client(CLIENT_OF.get(capability, capability), cluster, PROBE_HOST, config)
        errors = []  # The last one may only say that its node does not lead.
        try:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(config[PROBE_TIMEOUT.name] / 1000):
                    for attempt in range(ATTEMPTS):
                        await asyncio.sleep(attempt * POLL_S)
                        try:
                            await self.try_capability(capability, client, f"{PROBE}-{next(self._numbers)}")
                            return ""
                        except FAILURES as error:
                            errors.append(str(error))
            return "; ".join(dict.fromkeys(filter(None, errors))) or "no response"
        finally:
            await client.close()

    async def try_capability(self, capability: str, client: Any, key: str) -> None:
        """Send the requests of a capability for a new key. The workloads check the results."""
        match capability:
            case "key-value":
                # If absence looked like an error or a value, a lost write could not be recognized.
                if (value := (await client.get(f"{PROBE}-absent")).value) is not None:
                    raise ConnectionError(f"a key that was never written holds {value!r}")
                await client.put(key, 1)
                await client.get(key)
            case "compare-and-set":
                await client.put(key, 1)
                await client.compare_and_set(key, 1, 2)
            case "delete":
                await client.put(key, 1)
                await client.delete(key)
            case "counters":
                await client.add(key, 1)
                await client.value(key)
            case "sets":
                await client.add(key, "1")
                await client.members(key)
            case "transactions":
                await client.transact([("append", key, 1), ("r", key, None)])
            case "interactive-transactions":
                await client.interact(lambda transaction: transaction.write(key, 1))
            case "locks" | "fencing":
                token = await client.acquire(key, LEASE_MS)
                if capability == "fencing":
                    await client.use(key, token)
                await client.release(key, token)
            case "messages" | "acknowledgements":
                await client.send(key, "1")
                while (delivery := await client.receive(key)) is None:  # noqa: ASYNC110
                    await asyncio.sleep(POLL_S)
                await client.acknowledge(key, delivery.receipt)
            case _:
                raise NotImplementedError(f"{type(self).__name__} has no trial for {capability}")
