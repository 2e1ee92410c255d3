"""Base class for systems in which each node reports which other nodes it can see. Such a cluster is
healthy when all nodes see each other.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections import Counter
from collections.abc import Sequence

from ..api.cluster import Cluster
from ..api.events import Event, get_event_kind
from .external_system import ExternalSystem

REJOIN_TIMEOUT_S = 15.0


class VisiblePeers(Event, tag="running"):
    """An event with the sorted names of the nodes that a node sees as running, including itself."""

    words = "{node} sees running: {nodes}"
    nodes: Sequence[str]


class PeerMembershipSystem(ExternalSystem):
    """A system whose health is determined from each node's view of its peers.

    Nodes that have not rejoined some time after a fault are restarted, as an operator would do.
    """

    async def recovered(self, cluster: Cluster) -> None:
        while True:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(REJOIN_TIMEOUT_S):
                    return await super().recovered(cluster)
            seen = _get_visible_peers_by_node(cluster)
            most = Counter(seen.values()).most_common(1)[0][0]
            for node in [node for node in cluster.members if seen[node] != most]:
                await cluster.kill(node)
                await cluster.restart(node)

    async def is_healthy(self, cluster: Cluster) -> bool:
        """Return True if every node sees every other node."""
        return set(_get_visible_peers_by_node(cluster).values()) == {tuple(sorted(cluster.members))}


def _get_visible_peers_by_node(cluster: Cluster) -> dict[str, tuple[str, ...]]:
    """Map each member to the peers that it most recently reported as visible."""
    views = {
        event.node: event.fields["nodes"]
        for event in cluster.events
        if event.kind == get_event_kind(VisiblePeers)
    }
    return {node: tuple(views.get(node, ())) for node in cluster.members}
