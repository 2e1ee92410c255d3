"""A connection that begins transactions as the settings specify, and names the statement in each error."""

from __future__ import annotations

import contextlib
import textwrap
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from .database import Connection, Database
from .forms import build_dialect
from .isolation import format_level
from .settings import ABORT_ERROR, BEGIN, ISOLATION

QUOTED_CHARACTERS = 120


class SqlError(OSError):
    """A request failed. `is_abort` is true if the server reported that it rolled the transaction back."""

    is_abort = False


def describe_database(config: Mapping[str, Any]) -> Database:
    return Database(
        errors=(SqlError,),
        is_aborted=lambda error: isinstance(error, SqlError) and error.is_abort,
        dialect=build_dialect(config),
        autocommits=True,
    )


class ConfiguredConnection:
    """Wraps a connection in autocommit mode, whose errors `driver` describes."""

    def __init__(self, connection: Connection, driver: Database, config: Mapping[str, Any]) -> None:
        self._connection = connection
        self._driver = driver
        level = format_level(config[ISOLATION.name])
        self._begin = config[BEGIN.name].replace("{level}", level).split(";")
        self._abort_error = config[ABORT_ERROR.name]
        self._needs_rollback = False

    async def begin(self) -> None:
        self._needs_rollback = True
        for statement in filter(None, map(str.strip, self._begin)):
            await self.execute(statement)

    async def execute(self, statement: str, *parameters: str) -> int:
        with self._translate_errors(statement):
            return await self._connection.execute(statement, *parameters)

    async def fetch(self, statement: str, *parameters: str) -> Sequence[Sequence[Any]]:
        with self._translate_errors(statement):
            rows = await self._connection.fetch(statement, *parameters)
        # Some servers describe every column as binary.
        return [
            [v.decode(errors="surrogateescape") if isinstance(v, bytes) else v for v in row] for row in rows
        ]

    async def commit(self) -> None:
        with self._translate_errors("COMMIT"):
            await self._connection.commit()
        self._needs_rollback = False

    async def rollback(self) -> None:
        if self._needs_rollback:  # Some servers reject ROLLBACK outside a transaction.
            with self._translate_errors("ROLLBACK"):
                await self._connection.rollback()
            self._needs_rollback = False

    def close(self) -> None:
        self._connection.close()

    @contextlib.contextmanager
    def _translate_errors(self, statement: str) -> Iterator[None]:
        try:
            yield
        except self._driver.errors as cause:
            error = SqlError(f"`{textwrap.shorten(statement, QUOTED_CHARACTERS)}`: {cause}")
            error.is_abort = self._driver.is_aborted(cause) or bool(
                self._abort_error and self._abort_error in str(cause)
            )
            raise error from None
