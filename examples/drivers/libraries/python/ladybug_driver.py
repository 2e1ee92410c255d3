"""A driver that contains Ladybug, with a low threshold for checkpoints."""

import json

import ladybug
from stores import serve


class Store:
    def __init__(self, directory, settings):
        options = {"buffer_pool_size": 128 << 20, "checkpoint_threshold": 256 << 10, "max_num_threads": 1}
        self.execute = ladybug.Connection(ladybug.Database(f"{directory}/store.db", **options)).execute
        self.execute(
            "CREATE NODE TABLE IF NOT EXISTS Item(key STRING PRIMARY KEY, value STRING, padding STRING)"
        )
        self.padding = "x" * settings["padding"]

    def get(self, key):
        rows = list(self.execute("MATCH (i:Item {key: $key}) RETURN i.value", {"key": key}))
        return json.loads(rows[0][0])["value"] if rows else None

    def put(self, key, value):
        fields = {"key": key, "value": json.dumps({"value": value}), "padding": self.padding}
        self.execute("MERGE (i:Item {key: $key}) SET i.value = $value, i.padding = $padding", fields)

    def begin(self):
        self.execute("BEGIN TRANSACTION")

    def commit(self):
        self.execute("COMMIT")


serve("ladybug", Store)
