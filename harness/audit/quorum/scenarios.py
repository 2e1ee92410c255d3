"""The fault scenarios for auditing the bundled quorum-replicated key-value store. Every node is a replica
of every key.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...api.schedule import Fault
from ..experiments.failures import Harm, Scenario, ScenarioGroup

START_MS, ALONE_MS, OUTAGE_MS, SETTLE_MS = 1_000, 1_000, 5_000, 1_000
FIRST, SECOND = "n1", "n2"
WRITE_HARMS: Mapping[str, Harm] = {"lost-write": "lost"}
ORDER_HARMS: Mapping[str, Harm] = dict.fromkeys(
    ("nonlinearizable", "nonmonotonic-read", "nonmonotonic-write", "ryw-violation"), "reordered"
)
TIMEOUTS = {"coordinator.timeout.ms": 300, "client.timeout.ms": 600}
"""Short timeouts let clients move on from a failed node within the outage."""


def quorum_failures(nodes: int) -> tuple[ScenarioGroup, ...]:
    """Return the failures that an audit tests on a quorum store with `nodes` replicas."""
    restart = Fault(
        at_ms=START_MS,
        kind="rolling-restart",
        selector="all",
        duration_ms=nodes * 7_000,
        params={"away_ms": 3_000},
    )
    blackout = Fault(at_ms=START_MS + 500, kind="power", selector="all", duration_ms=2_000)
    two = (
        _build_node_failure_scenarios("kill", f"{FIRST}+{SECOND}", "two nodes crash", nodes)
        if nodes > 1
        else ()
    )
    return (
        ScenarioGroup(
            "node-crash",
            "A node crashes",
            True,
            _build_node_failure_scenarios("kill", FIRST, "a node crashes", nodes),
        ),
        ScenarioGroup(
            "isolated-node",
            "A node is isolated",
            True,
            _build_node_isolation_scenarios() if nodes > 1 else (),
            "" if nodes > 1 else "there is only one node",
        ),
        ScenarioGroup(
            "rolling-restart",
            "Rolling restart",
            True,
            (
                _write_once_scenario(
                    "each node in turn is shut down cleanly and restarted", restart, victims=nodes, outage=0
                ),
            ),
        ),
        ScenarioGroup(
            "power-loss-one-node",
            "One node loses power",
            True,
            _build_node_failure_scenarios("power", FIRST, "a node loses power", nodes),
        ),
        ScenarioGroup(
            "lost-disk",
            "One node loses its disk",
            True,
            _build_node_failure_scenarios("wipe", FIRST, "a node loses its disk", nodes),
        ),
        ScenarioGroup(
            "two-nodes-down", "Two nodes are down", False, two, "" if two else "there is only one node"
        ),
        ScenarioGroup(
            "power-loss-everywhere",
            "All nodes lose power",
            False,
            (_write_once_scenario("all nodes lose power at the same moment", blackout, outage=0),),
        ),
        ScenarioGroup("clock-skew", "One node's clock is ahead", True, (_build_clock_skew_scenario(),)),
    )


def _build_node_failure_scenarios(
    kind: str, selector: str, description: str, nodes: int
) -> tuple[Scenario, ...]:
    strike = Fault(at_ms=START_MS + ALONE_MS, kind=kind, selector=selector, duration_ms=OUTAGE_MS)
    victims = selector.count("+") + 1
    if victims == nodes:
        return (_write_once_scenario(description, strike, victims=victims, outage=0),)
    cut = Fault(
        at_ms=START_MS,
        kind="partition",
        selector=selector,
        duration_ms=ALONE_MS + 100,
        params={"shape": "halves"},
    )
    return (
        _write_once_scenario(
            f"{description} after one second without contact to the other nodes",
            cut,
            strike,
            victims=victims,
            outage=1,
        ),
    )


def _build_node_isolation_scenarios() -> tuple[Scenario, ...]:
    cut = Fault(
        at_ms=START_MS, kind="partition", selector=FIRST, duration_ms=OUTAGE_MS, params={"shape": "isolate"}
    )
    description = "a node is cut off from the other nodes, but not from clients"
    return (
        _build_scenario(
            f"{description}, which read and overwrite registers",
            "register",
            ORDER_HARMS,
            (cut,),
            {"register.keys": 2, "register.cas.share": 0},
            victims=1,
        ),
        _write_once_scenario(description, cut, victims=1, outage=0),
    )


def _build_clock_skew_scenario() -> Scenario:
    jump = Fault(
        at_ms=START_MS,
        kind="clock",
        selector=FIRST,
        duration_ms=OUTAGE_MS,
        params={"mode": "jump", "offset_ms": 60_000},
    )
    description = "the clock of a node is a minute ahead while clients overwrite and delete keys"
    return _build_scenario(description, "kv-delete", WRITE_HARMS, (jump,), {}, victims=1, outage=0)


def _write_once_scenario(description: str, *faults: Fault, **expected: Any) -> Scenario:
    return _build_scenario(
        description, "write-once", WRITE_HARMS, faults, {"write.once.read.share": 0}, **expected
    )


def _build_scenario(
    description: str,
    workload: str,
    harms: Mapping[str, Harm],
    faults: tuple[Fault, ...],
    settings: Mapping[str, Any],
    **expected: Any,
) -> Scenario:
    time_limit_ms = max(fault.at_ms + (fault.duration_ms or 0) for fault in faults) + SETTLE_MS
    return Scenario(
        description=description,
        workload=workload,
        time_limit_ms=time_limit_ms,
        rate=min(40, 320_000 // time_limit_ms),
        clients=6,
        harms=harms,
        faults=faults,
        settings=settings,
        **expected,
    )
