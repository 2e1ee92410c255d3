"""Planned leadership transfer, as done with `kafka-reassign-partitions` and `kafka-leader-election`."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Any

from ...harness.adapters.external_system import POLL_S
from ...harness.api.cluster import Cluster, Evidence
from ..broker.protocol.channel import Channel
from ..broker.protocol.messages import build_request, to_kio_duration
from .led_partitions import METADATA

REASSIGN, ELECT, PREFERRED = 45, 43, 0
HOST = "operator"
"""The client host name that the harness uses for its own requests."""
ANSWER_MS = 10_000
Partitions = Mapping[str, Mapping[int, list[int]]]
"""Maps topic to partition index to replicas, with the preferred leader first."""


async def move_leadership_away(cluster: Cluster, node: str) -> Evidence:
    """Move the leadership of each partition that `node` leads to another in-sync replica, by making that
    replica the preferred leader and requesting an election.

    The replica may fall behind before the election, so this repeats until it succeeds or the caller times
    out.
    """
    leader = cluster.topology.get_node(node).id
    broker = Channel(lambda: cluster.address(node, client=HOST), client_id=HOST)
    moved: dict[tuple[str, int], None] = {}
    try:
        while wanted := reorder_replicas(leader, await broker.call(METADATA, timeout_ms=ANSWER_MS)):
            await broker.call(build_reassignment_request(wanted), timeout_ms=ANSWER_MS)
            await broker.call(build_leader_election_request(wanted), timeout_ms=ANSWER_MS)
            moved |= {(topic, index): None for topic, each in wanted.items() for index in each}
            await asyncio.sleep(POLL_S)
    except (OSError, TimeoutError) as error:
        return Evidence(
            None, f"{node} did not confirm the leadership transfer: {type(error).__name__}: {error}"
        )
    finally:
        broker.close()
    if not moved:
        return Evidence(False, f"{node} leads no partition that has another in-sync replica")
    return Evidence(True, f"{node} transferred leadership of {len(moved)} partitions")


def reorder_replicas(leader: int, metadata: Any) -> Partitions:
    """Return a new replica order for each partition that `leader` leads: an in-sync replica first (chosen
    round robin) and `leader` last.
    """
    found: dict[str, dict[int, list[int]]] = {}
    for topic in metadata.topics:
        for each in topic.partitions:
            others = [int(node) for node in each.replica_nodes if node != leader]
            able = [node for node in others if node in each.isr_nodes]
            if each.leader_id == leader and able:
                first = able[each.partition_index % len(able)]
                rest = [node for node in others if node != first]
                found.setdefault(topic.name, {})[int(each.partition_index)] = [first, *rest, leader]
    return found


def build_reassignment_request(wanted: Partitions) -> Any:
    topics = [
        {
            "name": topic,
            "partitions": [{"partition_index": i, "replicas": order} for i, order in each.items()],
        }
        for topic, each in wanted.items()
    ]
    return build_request(REASSIGN, 0, timeout=to_kio_duration(ANSWER_MS), topics=topics)


def build_leader_election_request(wanted: Partitions) -> Any:
    topics = [{"topic": topic, "partitions": list(each)} for topic, each in wanted.items()]
    return build_request(
        ELECT, 2, election_type=PREFERRED, timeout=to_kio_duration(ANSWER_MS), topic_partitions=topics
    )
