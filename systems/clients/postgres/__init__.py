"""The protocol of PostgreSQL."""

from ..sql.database import ITEMS

UPSERT = f"INSERT INTO {ITEMS} (k, v) VALUES (?, ?) ON CONFLICT (k) DO UPDATE SET v ="
WRITE = f"{UPSERT} EXCLUDED.v"
APPEND = f"{UPSERT} {ITEMS}.v || EXCLUDED.v"
IS_STANDBY = "SELECT pg_is_in_recovery()"
