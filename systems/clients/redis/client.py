"""Clients for any server with the protocol of Redis. They need neither Sentinels nor Lua.

Each operation starts at the client's own node, so that a deposed leader keeps being tested. It is sent again
only after a redirect, which shows that it was not executed.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any

from msgspec import json

from ....harness.api.capabilities import DefiniteFailure, MicroOperation
from ....harness.api.cluster import Cluster
from ....harness.nodes.external import STARTED
from ..session import client_host_number
from .commands import Commands, CounterCommands, KeyValueCommands, SetCommands
from .connection import ErrorReply, RedisConnection

Command = tuple[str | bytes | int, ...]
MAX_REDIRECTS = 3
ONE_SLOT = "{txn}"
"""The prefix of the keys of transactions. A cluster accepts a transaction only within one hash slot."""
REGISTER = "="
"""The prefix of a list element that is a register's value. A read cannot know its key's type in advance."""


def find_node_by_address(cluster: Cluster, host: str, port: int) -> str | None:
    """Return the name of the node that listens at this address, or None."""
    for event in reversed(cluster.events):
        if event.kind == STARTED and (event.fields["host"], event.fields["port"]) == (host, port):
            return event.node
    return None


async def read_role(connection: RedisConnection) -> Sequence[Any]:
    """Return the reply to ROLE, or nothing if the server lacks that command."""
    try:
        reply = await connection.call("ROLE")
    except ErrorReply:
        return ()
    return reply if isinstance(reply, list) else ()


def is_replica(role: Sequence[Any]) -> bool:
    return bool(role) and role[0] in ("slave", "replica")


class _Redirect(DefiniteFailure):
    def __init__(self, reply: str) -> None:
        super().__init__(reply)
        self.is_temporary = reply.startswith("ASK")
        self.host, _, self.port = reply.rpartition(" ")[2].rpartition(":")


class DirectClient(Commands):
    def __init__(self, cluster: Cluster, host: str, config: Mapping[str, Any]) -> None:
        self._cluster = cluster
        self._host = host
        self._timeout_s = config["redis.timeout.ms"] / 1000
        self._reads_anywhere = config["redis.reads"] == "any"
        self._first = client_host_number(host)
        self._connections: dict[str, RedisConnection] = {}
        self._primary: str | None = None
        self.node: str | None = None
        """The node that received the last request, which the history records."""

    async def read(self, *words: str | int) -> Any:
        return await self.run(lambda connection: _send(connection, words), anywhere=self._reads_anywhere)

    async def write(self, *words: str | bytes | int) -> Any:
        return await self.run(lambda connection: _send(connection, words))

    async def run(
        self, operation: Callable[[RedisConnection], Awaitable[Any]], *, anywhere: bool = False
    ) -> Any:
        """Run an operation on one connection, and again at each node to which it is redirected."""
        try:
            node = self._list_nodes()[0] if anywhere else await self._find_primary()
            for _ in range(MAX_REDIRECTS + 1):
                try:
                    return await operation(self._use(node))
                except _Redirect as redirect:
                    node = self._resolve(redirect)
                    if redirect.is_temporary:
                        await _prepare(self._use(node), ("ASKING",))
            raise DefiniteFailure(f"more than {MAX_REDIRECTS} redirects")
        except (DefiniteFailure, OSError):
            self._primary = None
            self._first += 1
            raise

    def _list_nodes(self) -> list[str]:
        members = self._cluster.members
        return [members[(self._first + turn) % len(members)] for turn in range(len(members))]

    async def _find_primary(self) -> str:
        # A server that has closed the connection may have become a replica.
        if self._primary is not None and self._connections[self._primary].is_open:
            return self._primary
        for node in self._list_nodes():
            try:
                role = await read_role(self._use(node))
            except OSError as error:
                raise DefiniteFailure(f"ROLE: {error}") from None
            if not is_replica(role):
                self._primary = node
                return node
        raise DefiniteFailure("every node is a replica")

    def _resolve(self, redirect: _Redirect) -> str:
        port = int(redirect.port) if redirect.port.isdecimal() else 0
        if (node := find_node_by_address(self._cluster, redirect.host, port)) is None:
            raise DefiniteFailure(f"{redirect}, which is not the {{advertised}} address of a node")
        return node

    def _use(self, node: str) -> RedisConnection:
        self.node = node
        if node not in self._connections:
            self._connections[node] = RedisConnection(
                self._cluster.address(node, client=self._host), self._timeout_s
            )
        return self._connections[node]

    async def close(self) -> None:
        for connection in self._connections.values():
            await connection.close()


class DirectKeyValue(DirectClient, KeyValueCommands):
    async def compare_and_set(self, key: str, old: Any, new: Any) -> bool:
        async def swap(connection: RedisConnection) -> bool:
            await _prepare(connection, ("WATCH", key))
            held = await _prepare(_require_open(connection), ("GET", key))
            if (None if held is None else json.decode(held)) != old:
                await _prepare(connection, ("UNWATCH",))
                return False
            await _execute(_require_open(connection), [("SET", key, json.encode(new))])
            return True

        return bool(await self.run(swap))


class DirectCounters(DirectClient, CounterCommands):
    pass


class DirectSets(DirectClient, SetCommands):
    pass


class DirectTransactions(DirectClient):
    async def prepare(self) -> None:
        """Do nothing, because a list needs no schema."""

    async def transact(self, operations: Sequence[MicroOperation]) -> list[MicroOperation]:
        steps = [_translate(f, f"{ONE_SLOT}{key}", value) for f, key, value in operations]
        commands = [command for step in steps for command in step]
        replies = iter(await self.run(lambda connection: _execute(connection, commands)))
        done = []
        for (f, key, value), step in zip(operations, steps, strict=True):
            *_, reply = (next(replies) for _ in step)
            done.append((f, key, _decode_list(reply) if f == "r" else value))
        return done


def _translate(f: str, key: str, value: Any) -> list[Command]:
    if f == "r":
        return [("LRANGE", key, 0, -1)]
    if f == "append":
        return [("RPUSH", key, json.encode(value))]
    return [("DEL", key), ("RPUSH", key, REGISTER.encode() + json.encode(value))]


def _decode_list(elements: Sequence[str] | None) -> Any:
    if not elements:
        return None
    values = [json.decode(each.removeprefix(REGISTER)) for each in elements]
    return values[0] if len(elements) == 1 and elements[0].startswith(REGISTER) else values


async def _execute(connection: RedisConnection, commands: Sequence[Command]) -> list[Any]:
    """Run commands in a transaction, and return their replies."""
    await _prepare(connection, ("MULTI",))
    for command in commands:
        if (reply := await _prepare(_require_open(connection), command)) != "QUEUED":
            await connection.close()
            raise ConnectionError(f"{command[0]!s} after MULTI returned {reply!r} instead of QUEUED")
    try:
        replies = await _send(_require_open(connection), ("EXEC",))
    except (DefiniteFailure, OSError):
        await connection.close()  # The server may have left the transaction open.
        raise
    if replies is None:
        raise DefiniteFailure("EXEC: the transaction was aborted by a conflict")
    is_complete = isinstance(replies, list) and len(replies) == len(commands)
    if not is_complete or any(isinstance(each, Exception) for each in replies):
        raise ConnectionError(f"EXEC returned {replies!r}")
    return list(replies)


def _require_open(connection: RedisConnection) -> RedisConnection:
    if not connection.is_open:
        raise DefiniteFailure("the connection ended before EXEC")
    return connection


async def _prepare(connection: RedisConnection, command: Command) -> Any:
    """Send a command that writes nothing by itself. A failure discards the transaction."""
    try:
        return await _send(connection, command)
    except (DefiniteFailure, OSError) as error:
        await connection.close()
        raise (error if isinstance(error, DefiniteFailure) else DefiniteFailure(str(error))) from None


async def _send(connection: RedisConnection, command: Command) -> Any:
    try:
        return await connection.call(*command)
    except ErrorReply as error:
        code = str(error).partition(" ")[0]
        if code in ("MOVED", "ASK"):
            raise _Redirect(str(error)) from None
        raise (DefiniteFailure if code == "EXECABORT" else ConnectionError)(
            f"{command[0]!s}: {error}"
        ) from None


CLIENTS: Mapping[str, type[DirectClient]] = {
    "key-value": DirectKeyValue,
    "compare-and-set": DirectKeyValue,
    "counters": DirectCounters,
    "sets": DirectSets,
    "transactions": DirectTransactions,
}
