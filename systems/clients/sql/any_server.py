"""What the protocols `postgres` and `mysql` share: clients that avoid read-only nodes."""

from __future__ import annotations

import asyncio
import contextlib
from abc import abstractmethod
from collections.abc import Mapping
from contextlib import closing
from typing import Any

from ....harness.api.cluster import Cluster
from ....harness.api.node import Address
from ....harness.api.settings import Scope, Setting
from ..session import client_host_number
from ..store_protocol import POLL_S, PROBE, REPLICA, StoreProtocol
from .client import CAPABILITIES, SqlClient
from .database import Connection, Database


def declare_settings(user: str, database: str) -> tuple[Setting, ...]:
    client = Scope("client")
    levels = ("read-committed", "repeatable-read", "serializable")
    return (
        client("isolation", "serializable", "Isolation level of every transaction", choices=levels),
        client("sql.user", user, "The user who connects, without a password"),
        client("sql.database", database, "The database in which the tables are created"),
    )


def format_isolation(config: Mapping[str, Any]) -> str:
    return f"ISOLATION LEVEL {config['isolation'].replace('-', ' ').upper()}"


class SqlProtocol(StoreProtocol):
    capabilities = CAPABILITIES
    probed = "sets"
    read_only_query: str
    """A query whose result is true at a replica."""

    @abstractmethod
    def get_database(self) -> Database: ...

    @abstractmethod
    async def connect(self, address: Address, config: Mapping[str, Any]) -> Connection: ...

    async def connect_to_primary(self, address: Address, config: Mapping[str, Any]) -> Connection | None:
        """Return a connection, or None if the node is a replica."""
        with contextlib.ExitStack() as cleanup:
            connection = cleanup.enter_context(closing(await self.connect(address, config)))
            with contextlib.suppress(
                *self.get_database().errors
            ):  # A server without replicas may not know it.
                if any(row[0] in (1, "1", "ON") for row in await connection.fetch(self.read_only_query)):
                    return None
            await connection.rollback()
            cleanup.pop_all()
            return connection

    async def read_role(self, address: Address, config: Mapping[str, Any]) -> str:
        try:
            connection = await self.connect_to_primary(address, config)
        except self.get_database().errors as error:
            raise ConnectionError(f"{error} (with sql.user={config['sql.user']})") from None
        if connection is None:
            return REPLICA
        connection.close()
        return "primary"

    def client(self, capability: str, cluster: Cluster, host: str, config: Mapping[str, Any]) -> Any:
        return _Client(self, cluster, host, config)

    async def write_probe(self, client: Any, number: int) -> None:
        await client.add(PROBE, str(number))

    async def has_probe(self, client: Any, number: int) -> bool:
        return str(number) in await client.members(PROBE)

    def describe_guarantee(self, config: Mapping[str, Any]) -> str:
        return f"{config['isolation']} transactions; no acknowledged commit is lost"


class _Client(SqlClient):
    """Starts at its host's node, and moves on if that node is a replica or the connection fails."""

    def __init__(self, protocol: SqlProtocol, cluster: Cluster, host: str, config: Mapping[str, Any]) -> None:
        super().__init__(protocol.get_database(), self._connect)
        self._protocol = protocol
        self._cluster = cluster
        self._host = host
        self._config = config
        self._turn = client_host_number(host)
        self.node: str | None = None
        """The node that received the last transaction, which the history records."""

    async def prepare(self, initial: Mapping[str, Any] | None = None) -> None:
        await super().prepare(initial)
        # A node that applies transactions with a delay would appear to have lost the initial values.
        while await self._protocol.check_health(self._cluster, self._config):  # noqa: ASYNC110
            await asyncio.sleep(POLL_S)

    async def _connect(self) -> Connection:
        members = self._cluster.members
        for _ in members:
            self.node = members[self._turn % len(members)]
            self._turn += 1
            address = self._cluster.address(self.node, client=self._host)
            if (connection := await self._protocol.connect_to_primary(address, self._config)) is not None:
                return connection
        raise ConnectionError("every node is a replica")
