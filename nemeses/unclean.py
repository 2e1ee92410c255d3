"""A scripted unclean leader election, in which a lagging replica is the only one available.

Without `unclean.leader.election.enable`, the partition waits for an ISR member and loses nothing. With it,
the stale replica becomes leader and reuses the offsets of records that it never received. The other replicas
truncate their logs when they return.
"""

import random
from collections.abc import Mapping
from typing import Any

from ..harness.api.durations import Range
from ..harness.api.nemesis import Nemesis
from ..harness.api.schedule import Fault, Schedule
from ..harness.api.topology import Topology
from .aim import Aim
from .rhythm import schedule_episodes

ELECTION_MS = 1_000


class Unclean(Nemesis):
    description = (
        "repeatedly stalls a follower until it leaves the ISR, kills the ISR, "
        "and resumes only the stale follower"
    )
    needs = frozenset({"pause", "partition", "kill"})

    def describe_limits(self, topology: Topology) -> str | None:
        if topology.subjects.get("leader"):
            return None
        return "no unclean election was tested, because the system reports no leaders in this configuration"

    def schedule(
        self, topology: Topology, time_limit_ms: int, rng: random.Random, config: Mapping[str, Any]
    ) -> Schedule:
        aim = Aim(topology, rng, config)
        return schedule_episodes(
            time_limit_ms, rng, lambda: _draw_unclean_election_faults(aim), quiet_ms=Range(4_000, 7_000)
        )


def _draw_unclean_election_faults(aim: Aim) -> list[Fault]:
    partition = aim.choose_random_topic_partition()
    until_elected_ms = aim.session_timeout_ms + ELECTION_MS
    if partition is None or not aim.has_multiple_data_nodes:
        return [
            Fault(at_ms=0, kind="kill", selector=aim.all_data_nodes_selector, duration_ms=until_elected_ms)
        ]
    behind_ms = aim.max_allowed_replica_lag_ms + 1_000
    death_ms = behind_ms + aim.rng.randint(1_000, 2_000)
    down_ms = until_elected_ms + aim.rng.randint(2_000, 4_000)
    followers, in_sync = aim.get_log(partition).followers, aim.name_in_sync_replicas(partition)
    return [
        _draw_follower_fault(aim, f"one-of({followers})", death_ms + 300),
        Fault(at_ms=death_ms, kind="kill", selector=in_sync, duration_ms=down_ms),
    ]


def _draw_follower_fault(aim: Aim, selector: str, duration_ms: int) -> Fault:
    """Pause or isolate a follower, so that it falls out of the ISR."""
    if aim.rng.choice((True, False)):
        return Fault(at_ms=0, kind="pause", selector=selector, duration_ms=duration_ms)
    cut = {"shape": "isolate", "direction": "both", "how": "drop", "clients": False}
    return Fault(at_ms=0, kind="partition", selector=selector, duration_ms=duration_ms, params=cut)
