"""Aims the first fault of a run at the workload's data, because a short run may have no second one."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from ...api.fault_kind import get_fault_kind
from ...api.schedule import Fault, Schedule
from ...api.selectors import may_select_clients
from ...api.topology import Topology

MAX_DRAWS = 20


def draw_starting_at_data(
    draw: Callable[[], Schedule], topology: Topology, config: Mapping[str, Any]
) -> Schedule:
    """Draw schedules until the first fault of one strikes a node that holds data, or that node's links."""
    for _ in range(MAX_DRAWS):
        schedule = draw()
        if not schedule.faults or _strikes_data(schedule.faults[0], topology, config):
            break
    return schedule


def _strikes_data(fault: Fault, topology: Topology, config: Mapping[str, Any]) -> bool:
    kind, selector = get_fault_kind(fault.kind), fault.selector
    controllers = ("controller", *(log.leader for log in topology.logs if not log.serves_clients))
    if kind.only_arms or selector in controllers:
        return False
    if may_select_clients(selector, topology):
        return kind.aimed_at == "links"
    nodes = topology.data_nodes
    may_be_empty = bool(topology.client_logs) and len(nodes) > int(
        config.get("replication.factor") or len(nodes)
    )
    return not (may_be_empty and selector == f"one-of({nodes[0].role}s)")
