"""The scenarios in which an operator changes the cluster, or in which a whole site is lost."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec

from ....api.schedule import Condition, Fault
from ..experiments.failures import Scenario, ScenarioGroup
from .cluster import Cluster
from .scenarios import ALONE_MS, FIRST, ONE_NODE, START_MS, build_scenario, fail_nodes

CHANGE_MS = 3_000
"""When a change begins. Enough keys must exist by then that some get several new replicas."""
JOIN_MS = 1_200
"""About how long one node takes to join."""
USUAL_REPLICAS = 3
JITTER = {"latency_ms": 1, "jitter_ms": 10}


def build_join(cluster: Cluster) -> ScenarioGroup:
    """Double the local data center. Its new nodes leave again before the final reads."""
    local = cluster.keep_local()
    spares = max(2, local.replicas[0])
    join = Fault(at_ms=CHANGE_MS, kind="join", selector="spares", duration_ms=spares * JOIN_MS + 3_000)
    scenario = build_scenario(
        f"{spares} nodes join, one at a time, and later leave again",
        join,
        # Nodes that have just joined must get their share of the reads.
        settings={"client.requests.per.node": 2},
        settle_ms=100,
    )
    scenario = msgspec.structs.replace(scenario, rate=60)
    return ScenarioGroup(
        "nodes-join", "Nodes join and leave", True, (scenario,), cluster=local.build_spec(spares=spares)
    )


def build_replacement(cluster: Cluster) -> ScenarioGroup:
    local = cluster.keep_local()
    healthy = Condition("healthy", timeout_ms=15_000)
    wipes = [
        Fault(
            at_ms=CHANGE_MS + 1_000 * place, kind="wipe", selector=node, duration_ms=300, start_when=healthy
        )
        for place, node in enumerate(local.list_nodes())
    ]
    scenario = build_scenario(
        "each node in turn is replaced by one with an empty disk, without a repair in between",
        *wipes,
        settings={"overtime.ms": 60_000},
        victims=len(wipes),
    )
    scenarios, skipped = ((scenario,), "") if local.size > 1 else ((), ONE_NODE)
    return ScenarioGroup(
        "rolling-replacement", "All nodes replaced", True, scenarios, skipped, local.build_spec()
    )


def build_lagging_replacement(cluster: Cluster) -> list[ScenarioGroup]:
    """Replace a node after others have missed writes, if writes succeed without them."""
    local = cluster.keep_local()
    spared = min(local.size - local.count_needed("write.quorum"), (local.size - 1) // 2)
    if spared < 1:
        return []
    lagging = "+".join(f"n{number}" for number in range(2, spared + 2))
    scenario = build_scenario(
        "a replica misses writes for a second, and another node is then replaced and streams from it",
        Fault(
            at_ms=START_MS,
            kind="partition",
            selector=lagging,
            duration_ms=ALONE_MS + 100,
            params={"shape": "halves"},
        ),
        Fault(at_ms=START_MS + ALONE_MS, kind="wipe", selector=FIRST, duration_ms=300),
        # Hints would reach the replica within the run, but need not before a real replacement has streamed.
        settings={"hinted.handoff.enabled": False},
        settle_ms=3_000,
    )
    return [
        ScenarioGroup(
            "lagging-replacement",
            "Node replaced while one lags",
            False,
            (scenario,),
            cluster=local.build_spec(),
            caveats=("Repair the other replicas before a replacement, and the new node right after it.",),
        )
    ]


def build_replication_raise(cluster: Cluster) -> ScenarioGroup:
    """Raise the replication factor to the next odd number, as teams do."""
    local = cluster.keep_local()
    before = local.replicas[0]
    after = max(USUAL_REPLICAS, before + 1 + before % 2)
    scenario = raise_replication(before, after)
    nodes = [max(count, after) for count in local.replicas]
    spec = local.build_spec(nodes=nodes)
    return ScenarioGroup("replication-raised", "Replicas added", True, (scenario,), cluster=spec)


def raise_replication(before: int, after: int, *, lagging: bool = False, **more: Any) -> Scenario:
    """Return a scenario that raises the factor. With `lagging`, one replica has missed writes before."""
    raised = Fault(
        at_ms=CHANGE_MS + 1_000 * lagging,
        kind="admin",
        selector=FIRST,
        duration_ms=2_000,
        params={"action": "raise-replication"},
    )
    settings: dict[str, Any] = {"replication.raised.factor": after}
    description = (
        f"the replication factor is raised from {before} to {after}, and clients read before the repair"
    )
    if not lagging:
        return build_scenario(description, raised, settings=settings, **more)
    away = Fault(at_ms=START_MS // 2, kind="stop", selector=FIRST, duration_ms=CHANGE_MS - START_MS)
    scenario = build_scenario(
        f"a node has missed writes when {description}",
        away,
        # Otherwise the old replicas, which are asked first, would nearly always respond first.
        Fault(at_ms=raised.at_ms, kind="slow", selector="all", duration_ms=4_000, params=JITTER),
        raised,
        settings=settings | {"hinted.handoff.enabled": False},
        **more,
    )
    # A read must reach that node and all new replicas, and none of the others.
    return msgspec.structs.replace(scenario, rate=100)


def reduce_racks(racks: Sequence[int], copies: int) -> list[int]:
    """Return the sizes of the racks in a run, the largest first."""
    # The other racks keep only the nodes that placement needs, so that many keys have the worst placement.
    largest, *others = sorted(racks, reverse=True)[: max(2, copies)]
    kept = [min(largest, copies)]
    for place, size in enumerate(others, 1):
        kept.append(max(1, min(size, copies - sum(kept) - (len(others) - place))))
    return kept


def build_rack_loss(cluster: Cluster, racks: Sequence[int], *, uses_racks: bool) -> ScenarioGroup:
    """Erase the largest local rack. `racks` holds the number of nodes in each."""
    local = cluster.keep_local()
    kept = reduce_racks(racks, local.replicas[0])
    spec = local.build_spec(racks=kept, uses_racks=uses_racks)
    nodes = [f"n{number}" for number in range(1, kept[0] + 1)]
    scenario = fail_nodes(local, "wipe", nodes, "a rack is destroyed", size=spec.nodes)
    # Only some of the keys have several replicas in the rack, and requests for the others time out.
    scenario = msgspec.structs.replace(scenario, rate=60, clients=18)
    return ScenarioGroup("rack-loss", "Rack lost", False, (scenario,), cluster=spec)


def build_failover(cluster: Cluster, risk: str) -> ScenarioGroup:
    scenario = fail_nodes(
        cluster,
        "kill",
        cluster.list_nodes(),
        "the driver sends requests to another data center, because the local nodes crash",
        settings={"client.remote.failover": True, "commitlog.sync": "batch"},
        risk=risk,
    )
    return ScenarioGroup(
        "datacenter-failover", "Driver fails over", False, (scenario,), cluster=cluster.build_spec()
    )


def build_data_center_loss(cluster: Cluster) -> ScenarioGroup:
    scenario = fail_nodes(
        cluster,
        "wipe",
        cluster.list_nodes(),
        "the clients move to another data center, because theirs is destroyed",
        settings={"client.remote.failover": True},
    )
    return ScenarioGroup(
        "datacenter-loss", "Data center lost", False, (scenario,), cluster=cluster.build_spec()
    )
