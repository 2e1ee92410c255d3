"""Makes the faults that are meant to outlast a failover wait for it, if its duration is not known."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from ...api.durations import get_failover_ms
from ...api.nemesis_settings import FAILOVER_TIMEOUT
from ...api.schedule import Condition, Schedule
from ...api.selectors import may_select_clients
from ...api.topology import Topology


def hold_until_failover(schedule: Schedule, topology: Topology, config: Mapping[str, Any]) -> Schedule:
    """Return the schedule with the end condition `failover` on its long faults at servers, and on the
    longest one at a leader. Brief faults stay brief, because a quick return finds other bugs.
    """
    limit_ms = config.get(FAILOVER_TIMEOUT.name)
    if not limit_ms or len(topology.data_nodes) < 2 or config.get("replication.factor") == 1:
        return schedule
    timed = [f for f in schedule.faults if f.duration_ms and not may_select_clients(f.selector, topology)]
    at_leader = [fault for fault in timed if fault.selector.startswith("leader")]
    held = [fault for fault in timed if (fault.duration_ms or 0) > get_failover_ms(config)]
    held += sorted(at_leader, key=lambda fault: fault.duration_ms or 0)[-1:]
    failover = Condition("failover", timeout_ms=limit_ms, otherwise="continue")
    return Schedule(
        tuple(
            msgspec.structs.replace(fault, end_when=(*fault.end_conditions, failover))
            if fault in held
            else fault
            for fault in schedule.faults
        )
    )
