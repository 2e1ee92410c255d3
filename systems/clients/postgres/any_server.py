"""The protocol `postgres`, for any server."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ....harness.api.node import Address
from ..sql.any_server import SqlProtocol, declare_settings, format_isolation
from ..sql.database import Connection, Database
from . import IS_STANDBY

CONNECT_S = 2.0


class PostgresProtocol(SqlProtocol):
    port = 5432
    settings = declare_settings(user="postgres", database="postgres")
    client_modules = ("asyncpg",)
    extra = "postgres"
    read_only_query = IS_STANDBY

    def get_database(self) -> Database:
        from .database import POSTGRESQL

        return POSTGRESQL

    async def connect(self, address: Address, config: Mapping[str, Any]) -> Connection:
        import asyncpg

        from .database import PostgresConnection

        connection = await asyncpg.connect(
            host=address.host,
            port=address.port,
            user=config["sql.user"],
            password="",  # With None, asyncpg would send the one in PGPASSWORD or ~/.pgpass.
            database=config["sql.database"],
            ssl=False,
            timeout=CONNECT_S,
        )
        return PostgresConnection(connection, f"BEGIN {format_isolation(config)}")
