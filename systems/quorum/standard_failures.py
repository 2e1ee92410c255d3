"""The standard failures of the quorum store, and the workload that uses each setting."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import partial
from typing import Any

from ...harness.api.config.timestamps import CLIENT_TIMESTAMPS
from ...harness.api.schedule import Fault, Schedule
from ...harness.api.standard_failures import START_MS, StandardFailure, make_failure, name_count, outlast
from ...harness.api.topology import Topology
from .replication import Replication
from .settings import get_flush_period_ms

BLACKOUT_MS = 5_000
MAX_SYNC_WAIT_MS = 30_000
"""Without a commit log, the first sync comes after an hour, which is too long to simulate."""
SKEW_MS = 5_000
_REPAIR_SETTINGS = ("hint", "max.hint.", "anti.entropy.", "gc.grace.", "tombstone.")
COUNTING_WORKLOAD = "write-once"
"""A register overwrites its values, so its lost writes cannot be counted."""
AWAY_MS = 10_000
RESTART_MS = 22_000
"""The time after a failure in which nodes start, which takes Cassandra 12 s."""
_make_restart = partial(make_failure, aftermath_ms=RESTART_MS)


def choose_workload(settings: Collection[str]) -> str:
    if any(name.startswith("commitlog.") for name in settings):
        return COUNTING_WORKLOAD
    return "convergence" if any(name.startswith(_REPAIR_SETTINGS) for name in settings) else "register"


def list_sites(config: Mapping[str, Any], nodes: Collection[str] = ()) -> dict[str, tuple[str, ...]]:
    """Return the arguments of the selectors `datacenter` and `rack`, if the settings name any. Those of
    the `nodes` that the settings omit are in the default rack.
    """
    replication = Replication.from_config(config)
    locations = [replication.locate(node) for node in (*replication.locations, *nodes)]
    sites = {
        "datacenter": tuple(dict.fromkeys(location.datacenter for location in locations)),
        "rack": tuple(dict.fromkeys(f"{location.datacenter}/{location.rack}" for location in locations)),
    }
    return sites if replication.locations else {}


def list_failures(topology: Topology, config: Mapping[str, Any]) -> Iterator[StandardFailure]:
    nodes = [node.name for node in topology.data_nodes]
    # The failure detector convicts after `threshold` times ln(10) of the mean interval.
    detection_ms = 2.3 * config["phi.convict.threshold"] * config["gossip.interval.ms"]
    down_ms = outlast(detection_ms, config["client.timeout.ms"])

    yield _make_restart("node stopped", "when a node is stopped cleanly", "stop", nodes[0], down_ms)
    yield _make_restart("node killed", "when a node is killed", "kill", nodes[0], down_ms)
    if len(nodes) > 1:
        yield make_failure(
            "node cut off",
            "when a node is cut off from the others but keeps its clients",
            "partition",
            nodes[0],
            down_ms,
        )
    yield from _list_site_failures(topology, config, down_ms)
    for count in range(2, min(max(3, Replication.from_config(config).factor), len(nodes))):
        victims, selector = name_count(count, "node"), "+".join(nodes[:count])
        yield _make_restart(f"{victims} killed", f"when {victims} are killed", "kill", selector, down_ms)
    if len(nodes) > 1:
        yield from _list_sequences(nodes, down_ms)
    yield _make_restart(
        "power lost",
        "when all nodes lose power",
        "power",
        "all",
        BLACKOUT_MS,
        # Before the first sync, a loss would show only the age of the cluster.
        start_ms=START_MS + min(get_flush_period_ms(config), MAX_SYNC_WAIT_MS),
        workload=COUNTING_WORKLOAD,
    )
    yield _skew_clock(topology, config)


def _skew_clock(topology: Topology, config: Mapping[str, Any]) -> StandardFailure:
    """Return the failure of a clock that stamps writes. No other clock changes their order."""
    if CLIENT_TIMESTAMPS.read(config):
        whose, selector = "client", topology.clients[0]
    else:
        whose, selector = "node", topology.data_nodes[0].name
    when = f"when a {whose}'s clock is {SKEW_MS // 1000} s behind"
    params = {"mode": "jump", "offset_ms": -SKEW_MS}
    return make_failure("clock skewed", when, "clock", selector, outlast(), params=params)


def _list_sequences(nodes: Sequence[str], down_ms: int) -> Iterator[StandardFailure]:
    """Yield the two orders in which the nodes that are left lack writes that were acknowledged."""
    first, others, then_ms = nodes[0], "+".join(nodes[1:]), START_MS + AWAY_MS
    cut = Fault(at_ms=START_MS, kind="partition", selector=first, duration_ms=AWAY_MS + 300)
    wipe = Fault(at_ms=then_ms, kind="wipe", selector=first, duration_ms=BLACKOUT_MS)
    yield StandardFailure(
        name="node cut off, then its disk is lost",
        when="when a node is cut off and then loses its disk",
        schedule=Schedule((cut, wipe)),
        time_limit_ms=then_ms + BLACKOUT_MS + RESTART_MS,
        workload=COUNTING_WORKLOAD,
    )
    kill = Fault(at_ms=then_ms, kind="kill", selector=others, duration_ms=down_ms)
    yield StandardFailure(
        name="node cut off, then the others killed",
        when="when a node is cut off and the others are then killed",
        schedule=Schedule((cut, kill)),
        time_limit_ms=then_ms + down_ms + RESTART_MS,
    )


def _list_site_failures(
    topology: Topology, config: Mapping[str, Any], down_ms: int
) -> Iterator[StandardFailure]:
    sites = list_sites(config, [node.name for node in topology.founders])
    datacenters, racks = sites.get("datacenter", ()), sites.get("rack", ())
    if len(racks) > len(datacenters):
        yield _make_restart("rack lost", "when a rack is lost", "kill", f"rack({racks[0]})", down_ms)
    for name in datacenters if len(datacenters) > 1 else ():
        yield _make_restart(
            f"{name} lost", f"when the data center {name} is lost", "kill", f"datacenter({name})", down_ms
        )
