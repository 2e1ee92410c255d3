"""Makes the faults that are meant to outlast a failover wait for it, if its duration is not known."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from msgspec.structs import replace

from ...api.config.nemesis_settings import FAILOVER, FAILOVER_TIMEOUT, FAILOVER_TRIAL
from ...api.durations import get_failover_ms
from ...api.schedule import BEFORE_CRASH, Condition, Schedule
from ...api.selectors import may_select_clients
from ...api.topology import Topology

SILENT_CUT = {"shape": "isolate", "direction": "both", "how": "drop", "clients": False}
"""The partition of the failover trial. A leader whose connections are reset may stop acknowledging writes at
once, and one without clients has none to lose.
"""


def hold_until_failover(schedule: Schedule, topology: Topology, config: Mapping[str, Any]) -> Schedule:
    """Return the schedule with the end condition `failover` on its long faults at servers, and on the
    longest one at a leader. Brief faults stay brief, because a quick return finds other bugs.

    The first fault at a leader is the failover trial, which lasts until clients write to another node.

    If the failover is slower than assumed, the gaps are too short as well, and faults that were meant to be
    separate would take away a majority. Each later group of faults therefore starts with `rejoined`.
    """
    limit_ms = config.get(FAILOVER_TIMEOUT.name)
    mode = config.get(FAILOVER_TRIAL.name)
    if (
        not limit_ms
        or mode == "promote"
        or len(topology.data_nodes) < 2
        or config.get("replication.factor") == 1
    ):
        return schedule
    timed = [f for f in schedule.faults if f.duration_ms and not may_select_clients(f.selector, topology)]
    at_leader = [fault for fault in timed if fault.selector.startswith("leader")]
    held = [fault for fault in timed if (fault.duration_ms or 0) > get_failover_ms(config)]
    held += sorted(at_leader, key=lambda fault: fault.duration_ms or 0)[-1:]
    has_trial = mode == "wait" and config.get(FAILOVER.name, True)
    trial = next((f for f in at_leader if has_trial and BEFORE_CRASH not in f.params), None)
    held += [trial] if trial else []
    elsewhere = Condition("writes-elsewhere", timeout_ms=limit_ms, otherwise="continue")
    failover = Condition("failover", timeout_ms=limit_ms, otherwise="continue")
    rejoined = Condition("rejoined", timeout_ms=limit_ms, otherwise="continue")
    faults = []
    quiet_since_ms = 0
    for drawn in schedule.faults:
        fault = replace(drawn, end_when=(*drawn.end_conditions, failover)) if drawn in held else drawn
        if drawn is trial:
            params = SILENT_CUT if drawn.kind == "partition" else drawn.params
            fault = replace(drawn, params=dict(params), end_when=(*drawn.end_conditions, elsewhere))
        if fault.at_ms > quiet_since_ms and any(each.at_ms < fault.at_ms for each in held):
            fault = replace(fault, start_when=(*fault.start_conditions, rejoined))
        quiet_since_ms = max(quiet_since_ms, fault.at_ms + (fault.duration_ms or 0))
        faults.append(fault)
    return Schedule(tuple(faults))
