"""A connection that sends only simple queries, as `psql` does.

asyncpg needs prepared statements and binary values, which a compatible server may lack.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

import pg8000.native

from ....harness.adapters.single_file.threads import DedicatedThread
from ..sql.database import Database
from ..values import (
    CODEC_ERRORS,
    report_codec_error,
)

CONNECT_S = 5.0
ABORTED = ("40001", "40P01", "23")
"""The SQLSTATE of a serialization failure and of a deadlock, and the class of violated constraints."""
EXPIRED = "expired"
"""YugabyteDB also sends 40001 for a transaction that it no longer knows, which proves no rollback."""


class QueryError(Exception):
    def __init__(self, message: str, state: str = "") -> None:
        super().__init__(f"{message} (SQLSTATE {state})" if state else message)
        self.state = state


DRIVER = Database(
    errors=(QueryError,),
    is_aborted=lambda error: (
        isinstance(error, QueryError) and error.state.startswith(ABORTED) and EXPIRED not in str(error)
    ),
)


class SimpleConnection:
    def __init__(self) -> None:
        self._thread = DedicatedThread("SQL connection")
        self._socket = socket.socket()
        self._connection: Any = None
        # Killing a client cancels its tasks, but resets only the sockets that the event loop has opened.
        self._lifetime = asyncio.create_task(asyncio.Event().wait())
        self._lifetime.add_done_callback(lambda _: self.close())

    async def open(self, address: tuple[str, int], **login: str) -> None:
        try:
            async with asyncio.timeout(CONNECT_S):
                self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                await self._call(self._socket.connect, address)
                self._connection = await self._call(
                    partial(pg8000.native.Connection, sock=self._socket, ssl_context=False, **login)
                )
        except BaseException:
            self.close()
            raise

    async def begin(self) -> None:
        await self.execute("BEGIN")

    async def execute(self, statement: str, *parameters: str) -> int:
        await self.fetch(statement, *parameters)
        return int(self._connection.row_count)

    async def fetch(self, statement: str, *parameters: str) -> Sequence[Sequence[Any]]:
        query, *rest = statement.split("?")
        for parameter, text in zip(parameters, rest, strict=True):
            query += pg8000.native.literal(parameter) + text
        return await self._call(self._connection.run, query, request=query) or ()

    async def commit(self) -> None:
        await self.execute("COMMIT")

    async def rollback(self) -> None:
        await self.execute("ROLLBACK")

    def close(self) -> None:
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)  # This also ends a call that is waiting.
        self._socket.close()
        self._thread.stop()
        self._lifetime.cancel()

    async def _call(self, function: Callable[..., Any], *arguments: Any, request: str = "") -> Any:
        is_open = self._socket.fileno() >= 0
        try:
            return await self._thread.call(function, *arguments)
        except pg8000.native.DatabaseError as error:
            fields = error.args[0]
            raise QueryError(" ".join(fields.get("M", "").split()), fields.get("C", "")) from None
        except (pg8000.native.Error, *CODEC_ERRORS) as error:
            self.close()  # The rest of this response could be mistaken for the next one.
            # pg8000 raises its own error if the connection ends, and parses only complete messages.
            if request and is_open and isinstance(error, CODEC_ERRORS):
                raise report_codec_error(request, error) from None
            raise QueryError(f"{type(error).__name__}: {error}") from None
