"""Released names that describe PostgreSQL for a SQL client whose connections use asyncpg."""

from __future__ import annotations

import asyncpg

from ..sql.database import ITEMS, Database, Dialect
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
