"""Evaluates selectors and conditions while a branch runs.

The branch's schedule records only the resulting node names and times, so it replays without them.
"""

from __future__ import annotations

import contextlib
import random
from collections.abc import Collection

from ....api.errors import UserError
from ....api.schedule import Condition
from ....api.selectors import parse_node_selector, resolve_selector_to_hosts
from ....api.system import RoleUnknownError
from ....api.topology import Topology
from ....faults.actions import group_hosts_by_role
from ....faults.conditions import ConditionWaiter
from ....faults.observer import FaultObserver
from ....faults.ticks import TickedInjector

DUTY_FUNCTIONS = ("leader", "coordinator", "group-coordinator", "owner")
"""The selector functions that name the one node in charge of a subject."""
CONTROLLER = "controller"
CONTROLLER_WEIGHT = 0.25


def list_duties(topology: Topology) -> dict[str, float]:
    """Return the selectors of the nodes in charge, such as `leader(orders/0)`, with a weight for each."""
    duties = {
        f"{function}({subject})": 1 / len(topology.subjects[function])
        for function in DUTY_FUNCTIONS
        for subject in topology.subjects.get(function, ())
    }
    return duties | ({CONTROLLER: CONTROLLER_WEIGHT} if topology.with_role(CONTROLLER) else {})


class Targets:
    """A read-only view of a running simulation. It uses neither the event loop nor the run's randomness."""

    def __init__(self, injector: TickedInjector) -> None:
        observer = injector.site.view
        assert isinstance(observer, FaultObserver)
        self._injector, self._observer = injector, observer
        self._waiter = ConditionWaiter(injector.site, observer)
        self.topology: Topology = injector.site.topology
        self.hosts = group_hosts_by_role(self.topology)
        self.roles = {name: role for role, names in self.hosts.items() for name in names}

    def select(self, selector: str) -> tuple[str, ...]:
        """Return the hosts that match the selector now, or none if the system does not report its role."""
        with contextlib.suppress(RoleUnknownError, UserError):
            parsed = parse_node_selector(selector, self.topology)
            hosts = resolve_selector_to_hosts(parsed, self.topology, self._observer, random.Random(0))
            return tuple(host for host in hosts if host in self.roles)
        return ()

    def holds(self, condition: Condition) -> bool:
        return self._waiter.holds_now(condition)

    def list_peers(self, node: str) -> list[str]:
        return [other for other in self.hosts[self.roles[node]] if other != node]

    def leaves_holder_in_minority(self, side: Collection[str]) -> bool:
        """Return True if a split between `side` and the rest cuts a node in charge off from most of its peers."""
        holders = (node for duty in list_duties(self.topology) for node in self.select(duty))
        return any(
            2 * sum((peer in side) != (holder in side) for peer in self.list_peers(holder))
            > len(self.hosts[self.roles[holder]])
            for holder in holders
        )

    def get_power_victim(self, node: str) -> str:
        """Return the peer that loses power elsewhere in the schedule, or else `node`. A cluster need not survive
        the loss of unflushed data on several nodes of one role.
        """
        victims = (fault.selector for fault in self._injector.faults if fault.kind == "power")
        return next((victim for victim in victims if self.roles[victim] == self.roles[node]), node)
