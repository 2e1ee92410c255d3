"""The protocol `redis`, for any server."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

from ....harness.adapters.homogeneous import SafeSettings
from ....harness.api.anomalies import Cause
from ....harness.api.capabilities import DefiniteFailure
from ....harness.api.cluster import Cluster
from ....harness.api.failures import CRASH, FAILED_RECOVERY, STALL
from ....harness.api.history.history import History
from ....harness.api.node import Address
from ....harness.api.results import Anomaly
from ....harness.api.wire_protocol import Feature
from ..store_protocol import DELETE, PROBE, REPLICA, StoreProtocol
from .client import CLIENTS
from .connection import ErrorReply, RedisConnection
from .roles import CONNECTING, FOLLOWER, PRIMARY
from .routing import Routing
from .settings import CLIENT_SETTINGS, FOLLOWER_ERROR, TRUST_REDIRECTS


class RedisProtocol(SafeSettings, StoreProtocol):
    capabilities = frozenset(CLIENTS)
    port = 6379
    followers_reject_writes = True
    settings = (*CLIENT_SETTINGS, TRUST_REDIRECTS, FOLLOWER_ERROR)
    safe: Mapping[str, tuple[Any, str]] = {"redis.reads": ("primary", Cause.STALE_COPY)}

    def __init__(self) -> None:
        super().__init__()
        self._routing = Routing()

    def client(self, capability: str, cluster: Cluster, host: str, config: Mapping[str, Any]) -> Any:
        return CLIENTS[capability](cluster, host, config, self._routing)

    async def read_role(self, address: Address, config: Mapping[str, Any]) -> str:
        """Return the role that the node states. Without one, it leads unless it rejects a read."""
        connection = RedisConnection(address, config["redis.timeout.ms"] / 1000, rejections=())
        follower_error = config[FOLLOWER_ERROR.name]
        try:
            role = await self._routing.roles.read(connection)
            if role.link in CONNECTING:
                raise ConnectionError("the replica is not connected to its primary")
            if not role.name or follower_error:
                await connection.call("GET", PROBE)
        except ErrorReply as error:
            return REPLICA if follower_error and follower_error in str(error) else FOLLOWER
        finally:
            await connection.close()
        return role.name or PRIMARY

    async def check_health(self, cluster: Cluster, config: Mapping[str, Any]) -> str:
        return await super().check_health(cluster, {**config, "redis.reads": "any"})

    async def has_probe(self, client: Any, number: int) -> bool:
        try:
            return await super().has_probe(client, number)
        except DefiniteFailure as error:
            hint = f"if healthy followers reply so, put a part of the reply in {FOLLOWER_ERROR.name}"
            raise DefiniteFailure(f"{error} ({hint})") from None

    async def try_features(
        self, cluster: Cluster, config: Mapping[str, Any], capabilities: frozenset[str]
    ) -> Sequence[Feature]:
        # The shared state may come from an earlier run.
        self._routing.has_trusted_redirect = False
        if "key-value" in capabilities:
            capabilities |= {DELETE}
        return await super().try_features(cluster, config, capabilities)

    def describe_doubts(
        self,
        capabilities: Collection[str],
        config: Mapping[str, Any],
        history: History,
        anomalies: Sequence[Anomaly],
    ) -> Iterator[str]:
        concerns_data = any(
            each.name not in (CRASH, FAILED_RECOVERY, STALL) and not each.allowed for each in anomalies
        )
        if concerns_data and history.injected_faults and self._routing.has_trusted_redirect:
            yield (
                "writes were sent again after a redirect, as Redis's protocol prescribes. If the server also "
                "redirects writes that it may have executed, they can take effect twice; to rule that out, "
                f"repeat the test with --set {TRUST_REDIRECTS.name}=false"
            )
