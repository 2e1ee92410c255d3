"""Finds how many replicas of a partition share a rack or a zone."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from math import ceil
from typing import NamedTuple

from ...files.placeholders import expand_placeholders, has_placeholder
from .files import Files

USUAL_RACKS = 3


class Racks(NamedTuple):
    number: int
    evidence: str
    """Where the number of racks comes from."""
    placed: Mapping[str, tuple[int, int]]
    """For each topic whose placement is known, its fewest replicas and the most that share a rack."""

    def count_shared(self, topics: Iterable[str], replicas: int) -> int:
        """Return the most replicas of one partition that a rack holds. Without a known placement, they are
        spread evenly, as Kafka spreads those of a new topic.
        """
        even = ceil(replicas / self.number)
        known = (self.placed.get(topic, (0, 0)) for topic in topics)
        return max(
            (min(shared, replicas) if had == replicas else even for had, shared in known), default=even
        )


def read_racks(files: Files, brokers: int, given: int | None) -> Racks | None:
    """Return None if neither the inputs nor the user name racks."""
    by_broker = {broker: rack for document in files.documents for broker, rack in document.racks.items()}
    nodes: dict[tuple[str, str | None], dict[str, str]] = {}
    for document in files.documents:
        for entry in document.entries:
            if entry.role == "broker" and entry.name in ("broker.rack", "node.id", "broker.id"):
                text = expand_placeholders(entry.value, {**entry.variables, **files.options.variables})[
                    0
                ].strip()
                if text not in ("", "null", "-1") and not entry.ignored:
                    nodes.setdefault((document.path, entry.node), {})[entry.name] = text
    named = [node for node in nodes.values() if "broker.rack" in node]
    if not (by_broker or named or given or any(document.spreads_over_racks for document in files.documents)):
        return None
    literal = [node for node in named if not has_placeholder(node["broker.rack"])]
    names = list(by_broker.values()) or [node["broker.rack"] for node in literal]
    for node in literal:
        if (number := node.get("node.id", node.get("broker.id", ""))).isdecimal():
            by_broker.setdefault(int(number), node["broker.rack"])
    if given:
        return Racks(min(given, brokers), "given", {})
    if len(names) < brokers:
        count = max(len(set(names)), min(USUAL_RACKS, brokers - len(names) + len(set(names))))
        return Racks(count, "assumed, because the inputs do not show the rack of every broker", {})
    return Racks(len(set(names)), "as the inputs name them", _find_placements(files, by_broker))


def _find_placements(files: Files, racks: Mapping[int, str]) -> dict[str, tuple[int, int]]:
    placed = {}
    for document in files.documents:
        for topic, partitions in document.partitions.items():
            replicas = [each.replicas for each in partitions if each.replicas]
            if replicas and all(broker in racks for each in replicas for broker in each):
                shared = max(max(Counter(map(racks.get, each)).values()) for each in replicas)
                placed[topic] = min(map(len, replicas)), shared
    return placed
