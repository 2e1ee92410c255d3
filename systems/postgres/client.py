"""Connects the shared SQL client to PostgreSQL, with asyncpg."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from functools import partial
from typing import Any

import asyncpg

from ...harness.api.cluster import Cluster
from ..clients.postgres.database import POSTGRESQL, PostgresConnection
from ..clients.sql.client import SqlClient
from ..clients.sql.client import T as T
from .connection import ServerRole, connect

CAUGHT_UP = "SELECT pg_last_wal_replay_lsn() >= $1::text::pg_lsn"
POLL_S = 0.05


class PostgresTransactions(SqlClient):
    """The SQL client for PostgreSQL. With `reads=standby`, read-only transactions go to the standby and all
    others to the primary. If `node` is given, all transactions go to that server.
    """

    def __init__(self, cluster: Cluster, host: str, config: Mapping[str, Any], node: str = "") -> None:
        names = [node] if node else [server.name for server in cluster.topology.nodes]
        self._addresses = [cluster.address(name, client=host) for name in names]
        self._names = names
        self.node: str | None = None
        """The node that received the last transaction, which the history records."""
        self._password = cluster.credentials.password
        self._begin = f"BEGIN ISOLATION LEVEL {str(config['isolation']).replace('-', ' ').upper()}"
        self._reads_standby = config["reads"] == "standby" and not node
        super().__init__(
            POSTGRESQL,
            partial(self._connect, "any" if node else "primary"),
            partial(self._connect, "standby") if self._reads_standby else None,
        )

    async def prepare(self, initial: Mapping[str, Any] | None = None) -> None:
        await super().prepare(initial)
        if self._reads_standby:
            await self._wait_for_standby()

    async def _wait_for_standby(self) -> None:
        primary = await connect(self._addresses, "primary", self._password)
        try:
            # With synchronous_commit=off, the WAL position may not include the last commit yet.
            await primary.execute("CHECKPOINT")
            written = await primary.fetchval("SELECT pg_current_wal_lsn()::text")
        finally:
            primary.terminate()
        standby = await connect(self._addresses, "standby", self._password)
        try:
            while not await standby.fetchval(CAUGHT_UP, written):  # noqa: ASYNC110
                await asyncio.sleep(POLL_S)
        finally:
            standby.terminate()

    async def _connect(self, role: ServerRole) -> PostgresConnection:
        self.node = None
        failure: Exception = ConnectionError("there is no server")
        for name, address in zip(self._names, self._addresses, strict=True):
            try:
                connection = await connect([address], role, self._password)
            except (OSError, asyncpg.PostgresError, asyncpg.InterfaceError) as error:
                failure = error
            else:
                return PostgresConnection(connection, self._begin, partial(setattr, self, "node", name))
        raise failure
