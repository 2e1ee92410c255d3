"""The protocol `mysql`, for any server."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import closing
from typing import Any

from ....harness.api.cluster import Cluster
from ....harness.api.node import Address
from ....harness.api.wire_protocol import PROBE_HOST
from ..sql.any_server import SqlProtocol, declare_settings, format_isolation
from ..sql.database import Connection, Database


class MySqlProtocol(SqlProtocol):
    port = 3306
    settings = declare_settings(user="root", database="chaos")
    client_modules = ("aiomysql",)
    extra = "mysql"
    read_only_query = "SELECT @@read_only"
    _has_database = False

    def get_database(self) -> Database:
        from .database import MYSQL

        return MYSQL

    async def connect(self, address: Address, config: Mapping[str, Any]) -> Connection:
        from .database import open_connection

        return await open_connection(
            address,
            user=config["sql.user"],
            db=config["sql.database"],
            autocommit=False,
            init_command=f"SET SESSION TRANSACTION {format_isolation(config)}",
        )

    async def check_health(self, cluster: Cluster, config: Mapping[str, Any]) -> str:
        from .database import ERRORS, open_connection

        if not self._has_database:
            name = config["sql.database"].replace("`", "``")
            address = cluster.address(cluster.members[0], client=PROBE_HOST)
            try:
                with closing(
                    await open_connection(address, user=config["sql.user"], autocommit=True)
                ) as connection:
                    await connection.execute(f"CREATE DATABASE IF NOT EXISTS `{name}`")
            except (*ERRORS, OSError) as error:
                return f"CREATE DATABASE at {cluster.members[0]}: {str(error) or 'no response'}"
            self._has_database = True
        return await super().check_health(cluster, config)
