"""Operator actions for PostgreSQL: the cluster health check, and promotion of a standby when the primary
is dead.
"""

from __future__ import annotations

import asyncio
from contextlib import AsyncExitStack
from typing import Any

import asyncpg

from ...harness.api.cluster import Cluster, Evidence
from ..clients.postgres import IS_STANDBY
from . import PROMOTED
from .connection import PROMOTE, connect

HOST = "harness"
"""The client host name that the harness uses for its own requests."""
ANSWER_S = 5.0


async def is_cluster_healthy(cluster: Cluster) -> bool:
    try:
        async with asyncio.timeout(ANSWER_S), AsyncExitStack() as stack:
            primaries: list[Any] = []
            standbys: list[Any] = []
            for node in cluster.topology.nodes:
                connection = await _connect_to_node(cluster, node.name)
                stack.callback(connection.terminate)
                standby = await connection.fetchval(IS_STANDBY)
                (standbys if standby else primaries).append(connection)
            if len(primaries) != 1:
                return False
            written = await primaries[0].fetchval("SELECT pg_current_wal_lsn()::text")
            return all([await _has_standby_caught_up(connection, written) for connection in standbys])
    except (OSError, asyncpg.PostgresError, asyncpg.InterfaceError):
        return False


async def _has_standby_caught_up(standby: Any, written: str) -> bool:
    """Return True if the standby is streaming and has replayed the WAL up to position `written`."""
    return bool(
        await standby.fetchval(
            "SELECT pg_last_wal_replay_lsn() >= $1::text::pg_lsn FROM pg_stat_wal_receiver "
            "WHERE status = 'streaming'",
            written,
        )
    )


async def promote_standby(cluster: Cluster, node: str) -> Evidence:
    """Promote a standby to primary, and fence the old primary so that it can only return as a standby. Do
    nothing while the other server is running, even if it does not respond, because that could cause a
    split brain.
    """
    try:
        connection = await _connect_to_node(cluster, node)
        try:
            if not await connection.fetchval(IS_STANDBY):
                return Evidence(False, f"{node} is already the primary")
            for other in cluster.members:
                if other != node and cluster.running(other):
                    return Evidence(False, f"{other} is the primary and is still running")
            for member in cluster.members:
                cluster.configure(member, {PROMOTED: node})
            promoted = await connection.fetchval(PROMOTE)
        finally:
            connection.terminate()
    except (OSError, asyncpg.PostgresError, asyncpg.InterfaceError) as error:
        return Evidence(False, f"{node} was not promoted: {type(error).__name__}: {error}")
    return Evidence(bool(promoted), f"{node} {'is' if promoted else 'did not become'} the primary")


async def _connect_to_node(cluster: Cluster, node: str) -> Any:
    return await connect([cluster.address(node, client=HOST)], password=cluster.credentials.password)
