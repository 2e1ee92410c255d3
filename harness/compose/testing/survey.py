"""Follows the requests of one run: those without faults, and those around each fault."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Sequence

from ..cluster.cluster import ComposeCluster
from ..cluster.network import Link
from ..cluster.tap import Record
from ..point_faults import get_point, name_services
from ..requests.points import Point
from . import traces
from .records import Baseline, ScenarioRecord
from .striker import ScheduledFault

IDLE_S = 1.5
"""How long the project is observed before the tests start, to recognize its idle polls."""


class Survey:
    def __init__(self, cluster: ComposeCluster) -> None:
        self._cluster = cluster
        self._tap = cluster.tap
        self._idle_ns = 0
        self._normal: Sequence[Record] = ()
        """The requests of one run of the tests without faults."""
        self._polls: set[Point] = set()
        self._known: set[Point] = set()
        self._successors: dict[Point, str] = {}

    async def observe_idle(self) -> None:
        self._idle_ns = self._cluster.now_ns()
        if not self._tap.obstacle:
            await asyncio.sleep(IDLE_S)

    async def observe_tests(self, baseline: Baseline, began_ns: int, ended_ns: int) -> None:
        """Add to `baseline` the points of the run of the tests between two times."""
        tap = self._tap
        await tap.sync()
        idle = traces.select(tap.log, self._idle_ns, self._idle_ns + int(IDLE_S * 1e9))
        self._normal = traces.select(tap.log, began_ns, ended_ns)
        baseline.points = traces.find_points(idle, self._normal, (ended_ns - began_ns) / 1e9 / IDLE_S)
        self._successors = {each.point: each.successor for each in baseline.points}
        baseline.decoded = traces.list_decoded_links(tap.opaque)
        baseline.tap_obstacle = tap.obstacle
        if tap.omitted:
            baseline.tap_obstacle = "the tests made more requests, or more kinds of them, than chaos can keep"
        self._polls = {each.point for each in idle} - {each.point for each in baseline.points}

    async def observe_checks(self, baseline: Baseline) -> None:
        """Note every request so far as one that needs no fault."""
        await self._tap.sync()
        self._known = {point for point, count in self._tap.counts.items() if count.last_ns >= self._idle_ns}
        baseline.known_points = sorted(point.name for point in self._known)

    def remove_polling(self, links: Collection[Link], baseline: Baseline) -> list[Link]:
        """Return the links without those that carried nothing but idle polls."""
        project = self._cluster.workspace.project
        used = {(each.point.client, each.point.server) for each in baseline.points}
        polling = {(each.client, each.server) for each in self._polls} - used
        polling -= {(each.client, each.server) for each in baseline.decoded if each.obstacles}
        if baseline.tap_obstacle:
            return list(links)
        return [link for link in links if name_services(project, *link) not in polling]

    async def describe(
        self, record: ScenarioRecord, step: ScheduledFault | None, began_ns: int, ended_ns: int
    ) -> None:
        """Add to a record what its fault revealed. `step` is its fault at a request, if it has one."""
        tap = self._tap
        await tap.sync()
        records = traces.select(tap.log, began_ns, ended_ns)
        strike = step and tap.hit(step.position)
        if self._normal:
            record.revealed = traces.find_revealed(records, self._known)
        if not step or not strike:
            return
        successor = self._successors.get(strike.point, "")
        record.reaction = traces.find_reaction(step.fault.params["action"], strike, records, successor)
        record.trace = traces.excerpt_trace(records, strike, self._polls)
        point = get_point(step.fault)
        if normal := next((each for each in self._normal if each.point == point), None):
            record.normal_trace = traces.excerpt_trace(self._normal, normal, self._polls)
