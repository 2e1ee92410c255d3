"""Connects to a MySQL or MariaDB server, with aiomysql."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import closing
from typing import Any

import aiomysql

from ..clients.sql.database import convert_placeholders
from . import DATABASE, USER

CONNECT_S = 2.0
ERRORS = (aiomysql.MySQLError, EOFError)


class MySqlConnection:
    """An aiomysql connection with the interface of the shared SQL client's `Connection`."""

    def __init__(self, connection: Any) -> None:
        self._connection = connection

    async def begin(self) -> None:
        await self._connection.begin()

    async def execute(self, statement: str, *parameters: str) -> int:
        cursor = await self._run(statement, parameters)
        return int(cursor.rowcount)

    async def fetch(self, statement: str, *parameters: str) -> Sequence[Sequence[Any]]:
        cursor = await self._run(statement, parameters)
        return list(await cursor.fetchall())

    async def commit(self) -> None:
        await self._connection.commit()

    async def rollback(self) -> None:
        await self._connection.rollback()

    def close(self) -> None:
        self._connection.close()

    async def _run(self, statement: str, parameters: Sequence[str]) -> Any:
        cursor = _QuietCursor(self._connection)
        await cursor.execute(convert_placeholders(statement, "format"), parameters or None)
        return cursor


class _QuietCursor(aiomysql.Cursor):  # type: ignore[misc]
    """A cursor that does not spend a request on fetching the server's warnings, or print them."""

    async def _show_warnings(self, connection: Any) -> None:
        return None


async def connect(address: tuple[str, int], isolation: str = "repeatable-read") -> MySqlConnection:
    """Open a connection whose transactions run at the given isolation level. Autocommit is off, so a
    statement cannot take effect after the server has rolled its transaction back.
    """
    level = isolation.replace("-", " ").upper()
    return await _open_connection(
        address,
        db=DATABASE,
        autocommit=False,
        init_command=f"SET SESSION TRANSACTION ISOLATION LEVEL {level}",
    )


async def _open_connection(address: tuple[str, int], **options: Any) -> MySqlConnection:
    async with asyncio.timeout(CONNECT_S):
        connection = await aiomysql.connect(host=address[0], port=address[1], user=USER, **options)
    return MySqlConnection(connection)


async def read_galera_status(address: tuple[str, int]) -> dict[str, str] | None:
    """Return the server's `wsrep_` status variables, or None if the server does not respond."""
    try:
        # No session setup: a node without a quorum rejects the COMMIT that aiomysql sends after it.
        with closing(await _open_connection(address, autocommit=None)) as connection:
            async with asyncio.timeout(CONNECT_S):
                rows = await connection.fetch("SHOW GLOBAL STATUS LIKE 'wsrep%'")
    except (*ERRORS, OSError):
        return None
    return {row[0]: row[1] for row in rows}
