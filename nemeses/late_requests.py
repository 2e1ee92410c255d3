"""Client requests of one type that arrive after the client has retried them, as in KAFKA-17754."""

from __future__ import annotations

import random
from collections.abc import Mapping
from typing import Any

from ..harness.api.errors import UserError
from ..harness.api.nemesis import Nemesis
from ..harness.api.request_delay import REQUEST_DELAY
from ..harness.api.schedule import Fault, Schedule
from ..harness.api.topology import Topology
from .aim import Aim
from .rhythm import Range, schedule_episodes

SETTING = "late.request"
BEYOND_PERCENT = Range(110, 180)
"""The delay, as a percentage of the client's timeout."""
DURATION_MS = Range(800, 2_000)


class LateRequests(Nemesis):
    description = f"delays single client requests of one type (`{SETTING}`) beyond the client's timeout"
    needs = frozenset({REQUEST_DELAY})
    included_in_any = False

    def validate(self, topology: Topology, config: Mapping[str, Any]) -> None:
        if SETTING not in config:
            raise UserError(
                "--nemesis late-requests needs Apache Kafka: pass --system kafka, or use late-messages"
            )

    def schedule(
        self, topology: Topology, time_limit_ms: int, rng: random.Random, config: Mapping[str, Any]
    ) -> Schedule:
        aim = Aim(topology, rng, config)

        def draw_fault() -> list[Fault]:
            latency_ms = aim.request_timeout_ms * BEYOND_PERCENT.draw_random_value(rng) // 100
            params = {"request": config.get(SETTING, "EndTxn"), "latency_ms": latency_ms}
            selector, duration_ms = f"{aim.role_name_of_data_nodes}s", DURATION_MS.draw_random_value(rng)
            return [
                Fault(at_ms=0, kind=REQUEST_DELAY, selector=selector, duration_ms=duration_ms, params=params)
            ]

        return schedule_episodes(time_limit_ms, rng, draw_fault, quiet_ms=Range(2_000, 5_000))
