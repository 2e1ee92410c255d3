"""The replicated logs of a cluster, at whose leaders and followers faults aim."""

from __future__ import annotations

import random
from collections.abc import Sequence

import msgspec

DATA = "data"
INTERNAL_WEIGHT = 0.25
"""The relative weight of faults at nodes that no client talks to, whose failures are mostly masked."""


class ReplicatedLog(msgspec.Struct, frozen=True):
    """Anything that has a leader and followers, such as a partition, a Raft group or a coordinator's state.

    `name` is the argument of the selectors `leader` and `followers`.
    """

    name: str
    purpose: str = DATA
    """What the log stores. Every purpose gets the same share of the faults, however many logs it has."""
    serves_clients: bool = True
    """False for the log of the controllers."""
    lag_ms: int | None = None
    """How long a follower may lag before it leaves the in-sync set. None if a majority decides instead."""
    reports_leader: bool = True
    """False if the leader is only inferred, so that no condition can wait for an election."""
    reports_followers: bool = True

    @property
    def leader(self) -> str:
        return f"leader({self.name})"

    @property
    def followers(self) -> str:
        return f"followers({self.name})" if self.reports_followers else f"all-{self.leader}"


def choose_log(logs: Sequence[ReplicatedLog], rng: random.Random) -> ReplicatedLog:
    """Choose a purpose at random, and then one of its logs."""
    weights = {log.purpose: 1.0 if log.serves_clients else INTERNAL_WEIGHT for log in logs}
    if len(weights) > 1:
        (purpose,) = rng.choices(list(weights), list(weights.values()))
        logs = [log for log in logs if log.purpose == purpose]
    return rng.choice(logs)
