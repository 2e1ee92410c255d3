"""The protocol `redis`, for any server."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ....harness.adapters.homogeneous import SafeSettings
from ....harness.api.anomalies import Cause
from ....harness.api.cluster import Cluster
from ....harness.api.node import Address
from ..store_protocol import PROBE, REPLICA, StoreProtocol
from .client import CLIENTS, is_replica, read_role
from .connection import ErrorReply, RedisConnection
from .settings import CLIENT_SETTINGS


class RedisProtocol(SafeSettings, StoreProtocol):
    capabilities = frozenset(CLIENTS)
    port = 6379
    settings = CLIENT_SETTINGS
    safe: Mapping[str, tuple[Any, str]] = {"redis.reads": ("primary", Cause.STALE_COPY)}

    def client(self, capability: str, cluster: Cluster, host: str, config: Mapping[str, Any]) -> Any:
        return CLIENTS[capability](cluster, host, config)

    async def read_role(self, address: Address, config: Mapping[str, Any]) -> str:
        """Use ROLE. A server without that command leads unless it rejects or redirects a read."""
        connection = RedisConnection(address, config["redis.timeout.ms"] / 1000)
        try:
            if not (role := await read_role(connection)):
                await connection.call("GET", PROBE)
        except ErrorReply:
            return "follower"
        finally:
            await connection.close()
        if is_replica(role) and any(
            state in role for state in ("connect", "connecting", "handshake", "sync")
        ):
            raise ConnectionError("the replica is not connected to its primary")
        return REPLICA if is_replica(role) else "primary"
