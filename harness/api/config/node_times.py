"""The settings that let simulated nodes take time to start and to stop.

A system that stands for a product gives them that product's times with `defaults=real`.
"""

from ..settings import Scope

START_TIME = Scope("harness")(
    "sim.node.start.ms",
    0,
    "how long a restarted server takes to start; with defaults=real, 4000 for Kafka and 12000 for Cassandra",
    minimum=0,
    maximum=3_600_000,
)
STOP_TIME = Scope("harness")(
    "sim.node.stop.ms",
    0,
    "how long a graceful stop takes, although the server hands over its work at once; "
    "with defaults=real, 2000",
    minimum=0,
    maximum=3_600_000,
)
