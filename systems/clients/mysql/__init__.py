"""The protocol of MySQL."""

from ..sql.database import ITEMS

UPSERT = f"INSERT INTO {ITEMS} (k, v) VALUES (?, ?) ON DUPLICATE KEY UPDATE v ="
WRITE = f"{UPSERT} VALUES(v)"
APPEND = f"{UPSERT} CONCAT(v, VALUES(v))"
