"""A nemesis whose faults follow each other on one log. `harness.faults.episodes` draws them."""

from __future__ import annotations

import random
from collections.abc import Mapping
from typing import Any

from ..harness.api.nemesis import Nemesis
from ..harness.api.schedule import Fault, Schedule
from ..harness.api.topology import Topology
from ..harness.faults import episodes
from ..harness.faults.durations import get_timeouts
from .rhythm import schedule_episodes

PROMOTION_SHARE = 0.5
"""A search promotes the replicas that it sees to be outdated. A schedule must make one outdated itself."""


class Succession(Nemesis):
    description = (
        "strikes the leader, the followers and the controller of one log in turn, each during or just after "
        "the cluster's reaction to the previous fault or heal"
    )
    needs = episodes.KINDS
    optional = episodes.KINDS - {"kill", "pause"}

    def schedule(
        self, topology: Topology, time_limit_ms: int, rng: random.Random, config: Mapping[str, Any]
    ) -> Schedule:
        kinds = self.needs.difference(topology.omitted_kinds)

        def draw() -> list[Fault]:
            moves = episodes.draw_episode(topology, config, kinds, rng, promotion_share=PROMOTION_SHARE)
            return episodes.build_faults(moves)

        return schedule_episodes(
            time_limit_ms,
            rng,
            draw,
            quiet_ms=get_timeouts(topology, config).gaps,
            estimate_waits_ms=episodes.estimate_waits_ms,
        )
