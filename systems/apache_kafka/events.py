"""What a node's supervisor sees of its Kafka process. It polls, so it misses brief states."""

from __future__ import annotations

from collections.abc import Sequence

from ...harness.api.events import Event, Leads, Meaning, RecordsRemoved
from ..broker.observation.events import ControllerElected, GroupOffsetsExpired


class Serving(Event, tag="brokers-in-service"):
    words = "{node} sees these brokers in service: {brokers}"
    minor = True
    brokers: Sequence[str]


class Leaderless(Event, tag="leaderless"):
    words = "{node} sees that {partition} has no leader in epoch {epoch}"
    minor = True
    partition: str
    epoch: int


class LogStarts(Event, tag="log-starts"):
    words = "{node} has deleted the records of {partition} below offset {start}"
    partition: str
    start: int


class Compacted(Event, tag="compacted"):
    words = "{node} has compacted {partition}: {removed} records below offset {until} are gone"
    minor = True
    partition: str
    until: int
    removed: int


class TombstonesExpired(Event, tag="tombstones-expired"):
    words = "{node} has removed the expired tombstones of {partition} at offsets {offsets}"
    partition: str
    offsets: Sequence[int]

    def get_meaning(self, node: str) -> Meaning:
        return RecordsRemoved([(offset, offset) for offset in self.offsets])


class GroupMembers(Event, tag="group-members"):
    words = "{node} (coordinator) has these members in group {group}: {members}"
    about = "group"
    minor = True
    group: str
    members: Sequence[str]


class Aborted(Event, tag="transaction-aborted"):
    words = "{node} (coordinator) has aborted a transaction of {transactional_id}"
    about = "transactional_id"
    minor = True
    transactional_id: str


EVENTS: Sequence[type[Event]] = (
    Leads,
    ControllerElected,
    Serving,
    Leaderless,
    LogStarts,
    Compacted,
    TombstonesExpired,
    GroupMembers,
    GroupOffsetsExpired,
    Aborted,
)
