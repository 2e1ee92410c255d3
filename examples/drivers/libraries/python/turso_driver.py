"""A driver that contains Turso."""

import json

import turso
from stores import serve


class Store:
    def __init__(self, directory, settings):
        self.execute = turso.connect(f"{directory}/store.db", isolation_level=None).execute
        self.execute(f"PRAGMA journal_mode = {settings['journal_mode']}").fetchall()
        self.execute("PRAGMA synchronous = FULL")
        self.execute("CREATE TABLE IF NOT EXISTS store (key TEXT PRIMARY KEY, value TEXT, padding TEXT)")
        self.padding = "x" * settings["padding"]

    def get(self, key):
        rows = self.execute("SELECT value FROM store WHERE key = ?", (key,)).fetchall()
        return json.loads(rows[0][0]) if rows else None

    def put(self, key, value):
        self.execute("REPLACE INTO store VALUES (?, ?, ?)", (key, json.dumps(value), self.padding))

    def begin(self):
        self.execute("BEGIN")

    def commit(self):
        self.execute("COMMIT")


serve("pyturso", Store)
