"""The settings of the clients of Redis."""

from __future__ import annotations

from ....harness.api.settings import Scope

client = Scope("client")
CLIENT_SETTINGS = (
    client("redis.reads", "primary", "Which servers handle reads", choices=("primary", "any")),
    client("redis.timeout.ms", 1_000, "How long a client waits for a connection or a response", minimum=1),
)
