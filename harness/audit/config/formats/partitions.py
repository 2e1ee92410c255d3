"""Derives settings from the replicas of the partitions that a cluster reports."""

from __future__ import annotations

from ..document import INTERNAL_TOPICS, Document, Entry, Level

FACTOR = "replication.factor"


def apply_partition_states(document: Document) -> None:
    """Take the replication factor of each topic from its partition with the fewest replicas, and let the internal topics
    that exist override the broker settings from which they were created.
    """
    declared = {entry.topic: entry for entry in document.entries if entry.name == FACTOR}
    for topic, partitions in document.partitions.items():
        if not partitions:
            continue
        weakest = min(partitions, key=lambda partition: len(partition.replicas))
        count, header = str(len(weakest.replicas)), declared.get(topic)
        # The header of kafka-topics shows only the first partition.
        is_uneven = len({len(partition.replicas) for partition in partitions}) > 1
        if header is None or is_uneven:
            declared[topic] = Entry(
                "topic", FACTOR, "Replicas", count, weakest.origin, level=Level.TOPIC, topic=topic
            )
            document.entries.append(declared[topic])
    for topic, name in INTERNAL_TOPICS.items():
        if entry := declared.get(topic):
            document.entries.append(
                Entry(
                    "broker", name, topic, entry.value, entry.origin, rewrite=entry.rewrite, level=Level.TOPIC
                )
            )
