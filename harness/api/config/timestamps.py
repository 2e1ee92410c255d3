"""The setting that says whose clocks order the writes of a store in which the last write wins."""

from ..settings import Scope, ignored_unless

CLIENT_TIMESTAMPS = Scope("store")(
    "client.timestamps",
    False,
    "Whether clients stamp their own writes, as Cassandra's drivers do. Otherwise the node that coordinates "
    "a write stamps it",
    ignored=(ignored_unless("conflict", "lww"),),
)
