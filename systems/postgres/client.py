"""Connects the shared SQL client to PostgreSQL, with asyncpg."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any

import asyncpg

from ...harness.api.cluster import Cluster
from ..clients.sql.client import SqlClient
from ..clients.sql.client import T as T
from ..clients.sql.database import ITEMS, Database, Dialect, convert_placeholders
from .connection import ServerRole, connect

CAUGHT_UP = "SELECT pg_last_wal_replay_lsn() >= $1::text::pg_lsn"
POLL_S = 0.05
READ = f"SELECT v FROM {ITEMS} WHERE k = ?"
WRITE = f"INSERT INTO {ITEMS} (k, v) VALUES (?, ?) ON CONFLICT (k) DO UPDATE SET v = EXCLUDED.v"
APPEND = f"INSERT INTO {ITEMS} (k, v) VALUES (?, ?) ON CONFLICT (k) DO UPDATE SET v = {ITEMS}.v || EXCLUDED.v"
ABORTED = (
    asyncpg.SerializationError,
    asyncpg.DeadlockDetectedError,
    asyncpg.IntegrityConstraintViolationError,
)
POSTGRESQL = Database(
    errors=(asyncpg.PostgresError, asyncpg.InterfaceError, asyncpg.InternalClientError),
    is_aborted=lambda error: isinstance(error, ABORTED),
    dialect=Dialect(read=READ, write=WRITE, append=APPEND),
)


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

    async def _connect(self, role: ServerRole) -> _Connection:
        self.node = None
        failure: Exception = ConnectionError("there is no server")
        for name, address in zip(self._names, self._addresses, strict=True):
            try:
                connection = await connect([address], role, self._password)
            except (OSError, asyncpg.PostgresError, asyncpg.InterfaceError) as error:
                failure = error
            else:
                return _Connection(connection, self._begin, partial(setattr, self, "node", name))
        raise failure


class _Connection:
    """An asyncpg connection with the interface of the shared client's `Connection`."""

    def __init__(self, connection: Any, begin: str, on_begin: Callable[[], None]) -> None:
        self._connection, self._begin, self._on_begin = connection, begin, on_begin

    async def begin(self) -> None:
        self._on_begin()
        await self._connection.execute(self._begin)

    async def execute(self, statement: str, *parameters: str) -> int:
        status = await self._connection.execute(convert_placeholders(statement, "dollar"), *parameters)
        changed = status.rpartition(" ")[2]
        return int(changed) if changed.isdecimal() else 0

    async def fetch(self, statement: str, *parameters: str) -> Sequence[Sequence[Any]]:
        rows: list[Any] = await self._connection.fetch(convert_placeholders(statement, "dollar"), *parameters)
        return rows

    async def commit(self) -> None:
        await self._connection.execute("COMMIT")

    async def rollback(self) -> None:
        # Outside a transaction, ROLLBACK would write a warning to the server's log.
        if self._connection.is_closed() or self._connection.is_in_transaction():
            await self._connection.execute("ROLLBACK")

    def close(self) -> None:
        self._connection.terminate()
