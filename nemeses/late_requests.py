"""Requests of one type that arrive after their retries, as in KAFKA-17754, or whose responses are lost."""

from __future__ import annotations

import random
from collections.abc import Mapping
from typing import Any

from ..harness.api.errors import UserError
from ..harness.api.nemesis import Nemesis
from ..harness.api.request_delay import REQUEST_DELAY, RESPONSE_LOSS
from ..harness.api.schedule import Fault, Schedule
from ..harness.api.topology import Topology
from .aim import Aim
from .rhythm import Range, schedule_episodes

SETTING = "late.request"
"""The types of request, separated by commas."""
SENDER = "late.sender"
BEYOND_PERCENT = Range(110, 180)
"""The delay, as a percentage of the client's timeout."""
DURATION_MS = Range(800, 2_000)
NODE_LATENCY_MS = Range(200, 5_000)
NODE_DURATION_MS = Range(3_000, 8_000)
"""Nodes send most requests only when something changes, so a fault must wait longer for one."""


class LateRequests(Nemesis):
    description = f"delays single requests of one type (`{SETTING}`) until after their retries"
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
        [kind] = self.needs
        by_nodes = config.get(SENDER) == "node"
        selector = "all" if by_nodes else f"{aim.role_name_of_data_nodes}s"
        requests = str(config.get(SETTING, "EndTxn")).split(",")

        def draw_faults() -> list[Fault]:
            params = self._draw_params(aim, by_nodes) | ({"sender": "node"} if by_nodes else {})
            duration_ms = (NODE_DURATION_MS if by_nodes else DURATION_MS).draw_random_value(rng)
            params = {"request": rng.choice(requests) if len(requests) > 1 else requests[0], **params}
            return [Fault(at_ms=0, kind=kind, selector=selector, duration_ms=duration_ms, params=params)]

        quiet_ms = Range(100, 500) if by_nodes else Range(2_000, 5_000)
        return schedule_episodes(time_limit_ms, rng, draw_faults, quiet_ms=quiet_ms)

    def _draw_params(self, aim: Aim, by_nodes: bool) -> dict[str, Any]:
        if by_nodes:
            # A broker would wait for 30 seconds before it retries.
            return {"latency_ms": NODE_LATENCY_MS.draw_random_value(aim.rng), "disconnect": True}
        return {"latency_ms": aim.request_timeout_ms * BEYOND_PERCENT.draw_random_value(aim.rng) // 100}


class LostResponses(LateRequests):
    description = f"loses the responses to single requests of one type (`{SETTING}`), which are then repeated"
    needs = frozenset({RESPONSE_LOSS})

    def validate(self, topology: Topology, config: Mapping[str, Any]) -> None:
        if SETTING not in config:
            raise UserError("--nemesis lost-responses needs Apache Kafka: pass --system kafka, or use flaky")

    def _draw_params(self, aim: Aim, by_nodes: bool) -> dict[str, Any]:
        return {}
