"""The protocol `etcd`, for any server. It uses only gRPC."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from typing import Any

from ....harness.api.capabilities import WatchEvent
from ....harness.api.cluster import Cluster
from ....harness.api.node import Address
from ..store_protocol import StoreProtocol
from .client import CLIENTS
from .grpc_connection import GrpcError
from .kv_service import KvService
from .settings import CAPABILITIES, CLIENT_SETTINGS, EtcdGuarantees


class EtcdProtocol(EtcdGuarantees, StoreProtocol):
    capabilities = CAPABILITIES
    port = 2379
    settings = CLIENT_SETTINGS
    client_modules = ("grpclib",)
    extra = "grpc"

    def client(self, capability: str, cluster: Cluster, host: str, config: Mapping[str, Any]) -> Any:
        from .grpc_gateway import GrpcGateway

        client = CLIENTS[capability](cluster, host, config)
        client.transport = GrpcGateway
        return client

    async def read_role(self, address: Address, config: Mapping[str, Any]) -> str | None:
        service = KvService(address, config["etcd.timeout.ms"] / 1000, "Maintenance")
        try:
            status = await service.call("Status")
        except GrpcError:
            return None
        finally:
            await service.close()
        return "leader" if status.leader and status.leader == status.header.member_id else "follower"

    async def try_capability(self, capability: str, client: Any, key: str) -> None:
        if capability not in ("watches", "watch-deletes"):
            await super().try_capability(capability, client, key)
            return
        client.prefix = f"{key}/"  # The workload's watchers must not see these changes.
        revision = await client.put(key, 1)
        if capability == "watch-deletes":
            await client.delete(key)
        async with contextlib.aclosing(client.watch(revision)) as items:
            while not isinstance(await anext(items), WatchEvent):
                pass
