"""The settings of log workloads that the runner or the checkers also read."""

from __future__ import annotations

from .formatting import DAY_MS
from .settings import Scope

FINAL_PROGRESS = Scope("workload")(
    "final.progress",
    True,
    "After the final reads, require that the running consumers catch up, and that a new producer can write "
    "to each partition that got no send since the last fault",
)
TOPIC_RETENTION = Scope("workload")(
    "topic.retention.ms",
    7 * DAY_MS,
    "The retention.ms of the workload's topics, on a system without the setting log.retention.ms. "
    "0 leaves retention to the server, and makes every deletion legal",
    minimum=-1,
)
