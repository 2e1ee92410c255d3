"""Makes the faults that are meant to outlast a failover wait for it, if its duration is not known."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from msgspec.structs import replace

from ...api.durations import get_failover_ms
from ...api.nemesis_settings import FAILOVER_TIMEOUT
from ...api.schedule import Condition, Schedule
from ...api.selectors import may_select_clients
from ...api.topology import Topology


def hold_until_failover(schedule: Schedule, topology: Topology, config: Mapping[str, Any]) -> Schedule:
    """Return the schedule with the end condition `failover` on its long faults at servers, and on the
    longest one at a leader. Brief faults stay brief, because a quick return finds other bugs.

    If the failover is slower than assumed, the gaps are too short as well, and faults that were meant to be
    separate would take away a majority. Each later group of faults therefore starts with `rejoined`.
    """
    limit_ms = config.get(FAILOVER_TIMEOUT.name)
    if not limit_ms or len(topology.data_nodes) < 2 or config.get("replication.factor") == 1:
        return schedule
    timed = [f for f in schedule.faults if f.duration_ms and not may_select_clients(f.selector, topology)]
    at_leader = [fault for fault in timed if fault.selector.startswith("leader")]
    held = [fault for fault in timed if (fault.duration_ms or 0) > get_failover_ms(config)]
    held += sorted(at_leader, key=lambda fault: fault.duration_ms or 0)[-1:]
    failover = Condition("failover", timeout_ms=limit_ms, otherwise="continue")
    rejoined = Condition("rejoined", timeout_ms=limit_ms, otherwise="continue")
    faults = []
    quiet_since_ms = 0
    for drawn in schedule.faults:
        fault = replace(drawn, end_when=(*drawn.end_conditions, failover)) if drawn in held else drawn
        if fault.at_ms > quiet_since_ms and any(each.at_ms < fault.at_ms for each in held):
            fault = replace(fault, start_when=(*fault.start_conditions, rejoined))
        quiet_since_ms = max(quiet_since_ms, fault.at_ms + (fault.duration_ms or 0))
        faults.append(fault)
    return Schedule(tuple(faults))
