"""A nemesis that isolates one leader after another, so that leadership moves between nodes and back
without any crash.

A crashed node loses its in-memory state. A leader that is only cut off from its electors keeps that state,
which is stale by the time it leads again.
"""

import random
from collections.abc import Mapping
from typing import Any

from ..harness.api.durations import Range
from ..harness.api.nemesis import Nemesis
from ..harness.api.schedule import Fault, Schedule
from ..harness.api.topology import Topology
from .aim import QUORUM_ROLE, Aim
from .cuts import make_network_partition_fault
from .rhythm import choose_weighted_random_value, schedule_episodes

BACK_MS = Range(300, 2_500)
"""The time from a deposed leader's return until its successor is deposed. The returning node may or may
not have caught up.
"""


class Wandering(Nemesis):
    description = "isolates one leader after another until a former leader is elected again; no node crashes"
    needs = frozenset({"partition"})

    def schedule(
        self, topology: Topology, time_limit_ms: int, rng: random.Random, config: Mapping[str, Any]
    ) -> Schedule:
        aim = Aim(topology, rng, config)
        return schedule_episodes(
            time_limit_ms, rng, lambda: _draw_isolations(aim), quiet_ms=Range(1_000, 3_000)
        )


def _draw_isolations(aim: Aim) -> list[Fault]:
    """Return faults that isolate two or three leaders in a row. Sometimes another node is also
    disconnected, so that it cannot be elected.
    """
    partition = aim.choose_random_topic_partition()
    leader = f"leader({partition})" if partition else aim.any_data_node_selector
    isolations: list[Fault] = []
    at_ms = aim.rng.randint(0, 500)
    for _ in range(aim.rng.choice((2, 2, 3))):
        away_ms = aim.session_timeout_ms + aim.rng.randint(300, 2_000)
        isolations.append(_make_leader_isolation_fault(aim, leader, at_ms, away_ms))
        at_ms += away_ms + BACK_MS.draw_random_value(aim.rng)

    can_spare_follower = len(aim.topology.with_role(aim.role_name_of_data_nodes)) > 2
    if partition and can_spare_follower and choose_weighted_random_value(aim.rng, ((1, False), (1, True))):
        follower = f"one-of({aim.get_log(partition).followers})"
        return [make_network_partition_fault(follower, 0, at_ms, shape="peers"), *isolations]
    return isolations


def _make_leader_isolation_fault(aim: Aim, leader: str, at_ms: int, away_ms: int) -> Fault:
    """Cut the leader off from the controllers, or from all nodes if the system has no controllers."""
    if aim.topology.with_role(QUORUM_ROLE):
        return make_network_partition_fault(leader, at_ms, away_ms, to=f"{QUORUM_ROLE}s")
    return make_network_partition_fault(leader, at_ms, away_ms)
