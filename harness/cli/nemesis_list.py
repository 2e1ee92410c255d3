"""The output of `chaos list nemeses`: the nemeses by purpose, and which of them apply to a system."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

import msgspec

from ..api.errors import UserError
from ..api.fault_kind import get_fault_kind
from ..campaign.definition import TestDefinition
from ..campaign.resolution import build_test_from_user_options
from ..run.planning.plan import resolve_plan

PURPOSES = {
    "Start here": "any kill partition pause power clock bursts none",
    "Crashes and restarts": "leader-kill rolling-restart cluster-restart overlapping crash-at succession",
    "Network": "slow slow-links flaky datagrams slow-messages late-messages late-requests lost-responses "
    "wandering",
    "Disks": (
        "power-all kill-at-file power-at-file disk-error wipe slow-disk disk-full bit-flip "
        "truncate restore-old-file"
    ),
    "Clocks and resources": "clock-scatter cpu memory",
    "Administration": "membership upgrade failover hand-over compact defragment admin",
    "Sequences that test replication": "unclean stale-majority stale-majority-wipe deposed-controller dense",
    "Kafka clients and applications": "checklist error-codes outage uncommitted scale sink-failure",
}
"""Heading -> its nemeses. A plugin's nemeses are listed under `OTHER`."""
OTHER = "Other"


def group_by_purpose(descriptions: Mapping[str, str]) -> dict[str, dict[str, str]]:
    """Return heading -> nemesis -> description, without empty groups."""
    rest = dict(descriptions)
    groups = {
        title: {name: rest.pop(name) for name in names.split() if name in rest}
        for title, names in PURPOSES.items()
    }
    return {title: rows for title, rows in (groups | {OTHER: rest}).items() if rows}


def find_obstacles(names: Iterable[str], given: Mapping[str, str]) -> tuple[TestDefinition, dict[str, str]]:
    """Return the test that the options describe, and why `chaos test` would reject each nemesis that it
    cannot run. Raises `UserError` if the test cannot run even without faults.
    """
    test = build_test_from_user_options({**given, "--nemesis": ("none",)}, TestDefinition()).test
    spec = test.to_run_spec()
    obstacles = {}
    resolve_plan(spec)
    for name in names:
        try:
            plan = resolve_plan(msgspec.structs.replace(spec, nemesis=name))
        except UserError as error:
            obstacles[name] = str(error).removeprefix(f"--nemesis {name}: ")
            continue
        if missing := [
            kind for kind in plan.schedule.kinds if not get_fault_kind(kind).supports_system(plan.system)
        ]:
            obstacles[name] = f"system '{test.system}' does not support the fault {min(missing)}"
        elif not plan.schedule.faults and name != "none":
            obstacles[name] = "it finds nothing to act on in this cluster"
    return test, obstacles
