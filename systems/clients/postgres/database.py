"""PostgreSQL's statements, errors and connections for the shared SQL client, with asyncpg."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import asyncpg

from ..sql.database import ITEMS, Database, Dialect, convert_placeholders, quote_statement
from ..values import report_codec_error
from . import APPEND, WRITE

READ = f"SELECT v FROM {ITEMS} WHERE k = ?"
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


class PostgresConnection:
    """An asyncpg connection with the interface of the shared client's `Connection`."""

    def __init__(self, connection: Any, begin: str, on_begin: Callable[[], None] = lambda: None) -> None:
        self._connection, self._begin, self._on_begin = connection, begin, on_begin

    async def begin(self) -> None:
        self._on_begin()
        await self._connection.execute(self._begin)

    async def execute(self, statement: str, *parameters: str) -> int:
        status = await self._connection.execute(convert_placeholders(statement, "dollar"), *parameters)
        changed = status.rpartition(" ")[2]
        return int(changed) if changed.isdecimal() else 0

    async def fetch(self, statement: str, *parameters: str) -> Sequence[Sequence[Any]]:
        try:
            rows: list[Any] = await self._connection.fetch(
                convert_placeholders(statement, "dollar"), *parameters
            )
        except UnicodeDecodeError as error:
            raise report_codec_error(quote_statement(statement, parameters), error) from None
        return rows

    async def commit(self) -> None:
        await self._connection.execute("COMMIT")

    async def rollback(self) -> None:
        # Outside a transaction, ROLLBACK would write a warning to the server's log.
        if self._connection.is_closed() or self._connection.is_in_transaction():
            await self._connection.execute("ROLLBACK")

    def close(self) -> None:
        self._connection.terminate()
