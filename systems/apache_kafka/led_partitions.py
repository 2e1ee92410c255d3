"""Polls a Kafka-compatible broker for the partitions that it claims to lead."""

from __future__ import annotations

import time

from ...harness.api.events import Leads
from ...harness.api.node import Address
from ...harness.nodes.external import POLL_TIMEOUT_S
from ...harness.nodes.external_base import ServerNode
from ..broker.leadership import METADATA
from ..clients.kafka.wire.channel import Channel


class LeaderMonitor:
    """Tracks which partitions this node's broker leads."""

    def __init__(self, node: ServerNode) -> None:
        self._node = node
        self._broker = Channel(lambda: Address(*node.file.listen), client_id=node.file.name)

    async def poll_leadership(self) -> list[Leads]:
        """Return an event for each partition that this broker leads and whose leader, epoch or replicas
        have changed.
        """
        answer, news = await self._broker.call(METADATA, timeout_ms=int(POLL_TIMEOUT_S * 1000)), []
        names = {node.id: node.name for node in self._node.file.topology.nodes}
        for topic in answer.topics:
            for each in topic.partitions:
                name = f"{topic.name}/{each.partition_index}"
                in_sync, replicas = ([names[i] for i in ids] for ids in (each.isr_nodes, each.replica_nodes))
                state = (each.leader_id, each.leader_epoch, sorted(in_sync), replicas)
                if (
                    self._node.update_if_changed(name, state)
                    and names.get(each.leader_id) == self._node.file.name
                ):
                    since_ms = time.monotonic_ns() // 1_000_000
                    news.append(Leads(name, each.leader_epoch, in_sync, replicas, since_ms))
        return news
