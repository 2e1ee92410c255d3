"""The standard failures of the quorum store, and the workload that uses each setting."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from functools import partial
from typing import Any

from ...harness.api.standard_failures import StandardFailure, make_failure, outlast
from ...harness.api.topology import Topology
from .replication import Replication

BLACKOUT_MS = 5_000
BLACKOUT_START_MS = 13_000
"""Halfway between two of Cassandra's periodic syncs. Just after one, nothing would be lost."""
SKEW_MS = 5_000
_REPAIR_SETTINGS = ("hint", "max.hint.", "anti.entropy.", "gc.grace.", "tombstone.")
_make_restart = partial(make_failure, aftermath_ms=22_000)
"""For a failure after which nodes start, which takes Cassandra 12 s."""


def choose_workload(settings: Collection[str]) -> str:
    if any(name.startswith("commitlog.") for name in settings):
        return "write-once"  # A register overwrites its values, so its lost writes cannot be counted.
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
    if len(nodes) > 2:
        yield _make_restart(
            "two nodes killed",
            "when two nodes are killed",
            "kill",
            "+".join(nodes[:2]),
            down_ms,
            only_for=("quorum", "replication."),
        )
    yield _make_restart(
        "power lost", "when all nodes lose power", "power", "all", BLACKOUT_MS, start_ms=BLACKOUT_START_MS
    )
    yield make_failure(
        "clock skewed",
        f"when a node's clock is {SKEW_MS // 1000} s behind",
        "clock",
        nodes[0],
        outlast(),
        params={"mode": "jump", "offset_ms": -SKEW_MS},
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
