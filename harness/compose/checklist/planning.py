"""Turns what a run has observed into the scenarios of the checklist, in the order in which they are tried."""

from __future__ import annotations

import itertools
import zlib
from collections.abc import Collection, Mapping, Sequence
from enum import IntEnum, auto

import msgspec

from ...api.errors import UserError
from ..point_faults import name_services
from ..project.model import TESTS
from ..request import Subject
from ..scenarios import FAULT_TYPES, LEADER, PARTITION, Scenario, Target, plan_scenario
from ..summary import ScenarioRow, Summary, list_names
from ..testing.records import Baseline, ObservedLink, SeenPoint
from .outline import plan_rows
from .points import PointPlan, create_row

_NO_TARGET = {
    "all": "no link was observed",
    "servers": "no service connects to another",
    "pools": "no service connects to another",
    "consumers": "every service accepts connections",
    "peers": "no services form a cluster (--peers)",
    "clusters": "no services form a cluster (--peers)",
}
"""Why a type of fault has no scenario, by its targets."""


class Rank(IntEnum):
    PARTITION = auto()
    EARLY = auto()
    """With a budget, the brief timed faults, which are few but all different."""
    WRITE = auto()
    """The requests that change data for good."""
    BRIEF = auto()
    READ = auto()
    """All other requests, including the writes of open transactions."""
    LONG = auto()
    RECOVERY = auto()
    """The requests of recovery code. Each needs two faults, and waits for a recovery that may be slow."""


class ScenarioPlan:
    """The scenarios of a project, each with a row in `summary`. Raises `UserError` if none is selected.

    `obstacles` says why some types of fault are unavailable, and `templates` are the nodes with templates.
    """

    def __init__(
        self,
        subject: Subject,
        summary: Summary,
        baseline: Baseline,
        obstacles: Mapping[str, str],
        templates: Collection[str],
        *,
        has_budget: bool = False,
    ) -> None:
        self._has_budget = has_budget
        self._subject = subject
        self._summary = summary
        self._baseline = baseline
        _note_one_shot(subject, summary, baseline)
        summary.links = baseline.links = _connect_peers(baseline, subject.nodes)
        summary.notes += [
            f"these services are peers, unless --peers says otherwise: {', '.join(group)}"
            for group in baseline.peers
        ]
        summary.peers = baseline.peers
        self._points = PointPlan(subject, summary, baseline)
        exact = self._points.plan()
        rows = self._plan_timed_rows(obstacles, templates)
        planned = [row for row in rows if row.status == "planned"]
        timed = [self._create_scenario(row.fault_type, row.target) for row in planned if row.target]
        for row, scenario in zip(planned, timed, strict=True):
            row.peers = scenario.faults[0].selector.split("+") if scenario.hits_all_peers else []
        self._require_scenarios([*exact, *timed], rows)
        summary.unplanned = self._explain_unplanned([*rows, *map(create_row, exact)])

        summary.scenarios = [row for row in (*rows, *map(create_row, exact)) if self._is_in_shard(row.name)]
        self._mark_exercised()
        self.scenarios = self._sort([each for each in (*exact, *timed) if self._is_in_shard(each.name)])
        """In the order in which they are tried."""

    def reveal(self, points: Sequence[SeenPoint], cause: Scenario) -> list[Scenario]:
        """Add the scenarios for the requests that the faults of `cause` have made the project send."""
        scenarios = self._points.reveal(points, cause)
        self._summary.scenarios += map(create_row, scenarios)
        return scenarios

    def rotate(self, scenario: Scenario) -> list[Scenario]:
        """Return a scenario with each of the other peers in the place of its own, as far as selected."""
        target = scenario.target
        group = next((each for each in self._baseline.peers if target and target.node in each), None)
        if not (target and group) or scenario.is_recovery or scenario.hits_all_peers:
            return []
        rotated = {scenario.name: scenario}
        for step in range(1, len(group)):
            names = dict(zip(group, [*group[step:], *group[:step]], strict=True))
            other = Target(names[target.node], names.get(target.client, target.client))
            if scenario.point:
                moved = self._points.move(scenario, other)
            else:
                moved = self._create_scenario(scenario.fault_type, other)
            is_allowed = {other.node, other.client} <= {*self._subject.nodes, target.client}
            if is_allowed and self._subject.selects(moved.name):
                rotated.setdefault(moved.name, moved)
        return list(rotated.values())[1:]

    def list_notes(self) -> list[str]:
        return list(self._points.list_notes())

    def _plan_timed_rows(self, obstacles: Mapping[str, str], templates: Collection[str]) -> list[ScenarioRow]:
        baseline = self._baseline
        if not baseline.can_delay:
            obstacles = {**obstacles, "delay": baseline.tap_obstacle or "packets cannot be queued"}
        only = self._subject.request.only
        rows = _spare_load(
            plan_rows(self._subject, baseline.links, obstacles, baseline.peers),
            self._summary,
            templates,
            baseline.workloads,
            only,
        )
        return self._merge_replicas([row for row in rows if not self._points.replaces(row)])

    def _merge_replicas(self, rows: Sequence[ScenarioRow]) -> list[ScenarioRow]:
        """Keep one of the scenarios that differ only in the replica, unless `--only` names them in full.

        Replicas may have different roles, so each is still killed. Peers are merged only for the outages.
        """
        peers = {node: group[0] for group in self._baseline.peers for node in group}
        kept: dict[object, ScenarioRow] = {}
        for row in rows:
            assert row.target
            ends = (row.target.client or TESTS, row.target.node)
            if row.fault_type == "kill" or row.name in self._subject.request.only or LEADER in ends:
                key: object = row.name
            elif peers.keys().isdisjoint(ends):
                key = (row.fault_type, name_services(self._subject.project, *ends))
            elif FAULT_TYPES[row.fault_type].is_severe:
                key = (row.fault_type, *(peers.get(end, end) for end in ends))
            else:
                key = row.name
            if key not in kept or self._is_unexercised(kept[key].target):
                kept[key] = row
        if len(kept) < len(rows):
            self._summary.notes.append(
                "one replica stands for the others in each kind of timed fault but kill"
            )
        return list(kept.values())

    def _create_scenario(self, fault_type: str, target: Target) -> Scenario:
        subject = self._subject
        baseline = self._baseline
        peers = next((group for group in baseline.peers if target.node in (*group, LEADER)), ())
        scenario = plan_scenario(
            fault_type, target, baseline.test_seconds, subject.request.seed, subject.outage_ms, peers
        )
        if FAULT_TYPES[fault_type].targets != "servers":
            return scenario
        clients = (link.client for link in baseline.links if link.server == target.node)
        return msgspec.structs.replace(scenario, affected=frozenset({target.node, *clients}))

    def _require_scenarios(self, scenarios: Sequence[Scenario], rows: Sequence[ScenarioRow]) -> None:
        request = self._subject.request
        if scenarios or not (request.only or request.skip):
            return
        links = ", ".join(f"{link.client}:{link.server}" for link in self._baseline.links) or "none"
        why = "; ".join(dict.fromkeys(row.reason for row in rows)) or f"the observed links are {links}"
        if points := [each.point.name for each in self._baseline.points]:
            why += f"; the points are {list_names(points)}"
        raise UserError(f"--only and --skip leave no scenario to run ({why}): select more")

    def _explain_unplanned(self, rows: Sequence[ScenarioRow]) -> dict[str, str]:
        request = self._subject.request
        applicable = {
            row.fault_type
            for row in plan_rows(
                self._subject, self._baseline.links, {}, self._baseline.peers, is_selective=False
            )
        }
        selected = {name for row in rows for name in row.covered_types}
        reasons = {name: _NO_TARGET[each.targets] for name, each in FAULT_TYPES.items()}
        reasons["power"] = "no service has a named volume of its own"
        if self._baseline.peers:
            reasons["split"] = "no group has more than three peers"
            reasons["kill-all"] = reasons["power-all"] = "not every peer has a named volume of its own"
        if request.only or request.skip:
            reasons |= dict.fromkeys(applicable, "--only or --skip left them out")
        return reasons | dict.fromkeys(selected, "they belong to other shards" if request.shard else "")

    def _is_in_shard(self, name: str) -> bool:
        # A hash keeps the shards disjoint and complete even if their runs observe slightly different points.
        index, count = self._subject.shard
        return zlib.crc32(name.encode()) % count == index - 1

    def _is_unexercised(self, target: Target | None) -> bool:
        return target is not None and target.node in self._baseline.unexercised

    def _mark_exercised(self) -> None:
        baseline = self._baseline
        used = {end for link in baseline.links for end in (link.client, link.server)}
        nodes = set(self._subject.nodes) if self._subject.request.has_tests else used
        exercised = nodes - {*baseline.unexercised, *baseline.unobserved}
        planned = [row for row in self._summary.scenarios if row.status == "planned"]
        for service in self._summary.services:
            has_scenario = any(row.involves(service) for row in planned)
            service.is_exercised = has_scenario and not exercised.isdisjoint(service.nodes)

    def get_rank(self, scenario: Scenario) -> tuple[bool, int]:
        """Return a key by which the scenarios that find the most for their time come first.

        The faults of the services that the tests do not exercise come last, because they can only show that
        one does not start again.
        """
        if scenario.is_recovery:
            rank = Rank.RECOVERY
        elif point := scenario.point:
            rank = Rank.WRITE if self._points.takes_effect(point) else Rank.READ
        elif scenario.faults[0].kind == PARTITION:
            rank = Rank.PARTITION
        elif scenario.is_long:
            rank = Rank.LONG
        else:
            rank = Rank.EARLY if self._has_budget else Rank.BRIEF
        return self._is_unexercised(scenario.target), rank

    def _sort(self, scenarios: Sequence[Scenario]) -> list[Scenario]:
        """Start with one fault for each exercised service, so that a short budget reaches them all."""
        ranked = sorted(scenarios, key=self.get_rank)
        rows = {row.name: row for row in self._summary.scenarios}
        first: list[Scenario] = []
        waiting = [service for service in self._summary.services if service.is_exercised]
        for scenario in ranked:
            if any(map(rows[scenario.name].involves, waiting)):
                first.append(scenario)
                waiting = [service for service in waiting if not rows[scenario.name].involves(service)]
        return list({each.name: each for each in (*first, *ranked)}.values())


def _connect_peers(baseline: Baseline, nodes: Collection[str]) -> list[ObservedLink]:
    """Add the links between peers that the first run did not use, because another leader will."""
    links = list(baseline.links)
    for group in baseline.peers:
        ports = sorted(
            {port for link in links if link.client in group and link.server in group for port in link.ports}
        )
        pairs = itertools.permutations([node for node in group if node in nodes], 2)
        known = {(link.client, link.server) for link in links}
        links += [ObservedLink(*pair, tuple(ports)) for pair in pairs if pair not in known]
    return links


def _note_one_shot(subject: Subject, summary: Summary, baseline: Baseline) -> None:
    subject.nodes = [node for node in subject.nodes if node not in baseline.one_shot]
    for service in summary.services:
        if service.role == "long-running" and set(service.nodes) <= set(baseline.one_shot):
            service.role = "one-shot"
            service.detail = "it exited with 0"


def _spare_load(
    rows: Sequence[ScenarioRow],
    summary: Summary,
    templates: Collection[str],
    workloads: Collection[str],
    only: Collection[str],
) -> list[ScenarioRow]:
    """Leave out the faults of the containers that make the load, unless `--only` names them in full."""
    kinds = {"containers with templates": templates, "workloads, which --workload can name,": workloads}
    for kind, nodes in kinds.items():
        if nodes:
            names = list_names([f"`{node}`" for node in sorted(nodes)])
            summary.notes.append(f"{kind} are killed or paused only if --only names the scenario: {names}")
    spared = {Target(node) for node in (*templates, *workloads)}
    return [row for row in rows if row.target not in spared or row.name in only]
