"""Turns what a run has observed into the scenarios of the checklist, in the order in which they are tried."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from ...api.errors import UserError
from ..request import Subject
from ..scenarios import FAULT_TYPES, Scenario, Target, plan_scenario
from ..summary import ScenarioRow, Summary, list_names
from ..testing.records import Baseline
from .outline import plan_rows


def plan_checklist(
    subject: Subject,
    summary: Summary,
    baseline: Baseline,
    obstacles: Mapping[str, str],
    templates: Collection[str],
) -> list[Scenario]:
    """Enter the plan into `summary`, and return it. `templates` are the nodes that have templates.

    Raises `UserError` if the options select nothing.
    """
    request = subject.request
    _note_one_shot(subject, summary, baseline)
    if not baseline.can_delay:
        obstacles = {**obstacles, "delay": "the kernel of the Docker engine lacks netem"}
    summary.links = baseline.links
    rows = plan_rows(subject, baseline.links, obstacles)
    summary.scenarios = _spare_load(rows, summary, templates, baseline.workloads, request.only)
    planned = [row for row in summary.scenarios if row.status == "planned"]
    if not planned and (request.only or request.skip):
        links = ", ".join(f"{link.client}:{link.server}" for link in baseline.links) or "none"
        reasons = dict.fromkeys(row.reason for row in summary.scenarios)
        why = "; ".join(reasons) or f"the observed links are {links}"
        raise UserError(f"--only and --skip leave no scenario to run ({why}): select more")

    why = (
        "--only or --skip left it out" if request.only or request.skip else "it applies to no service or link"
    )
    types = {row.fault_type for row in summary.scenarios}
    summary.unplanned = {name: why for name in FAULT_TYPES if name not in types}
    ends = {end for link in baseline.links for end in (link.client, link.server)}
    exercised = (ends if not request.has_tests else set(subject.nodes)) - {
        *baseline.unexercised,
        *baseline.unobserved,
    }
    for service in summary.services:
        has_scenario = any(row.involves(service) for row in planned)
        service.is_exercised = has_scenario and not exercised.isdisjoint(service.nodes)
    return [
        plan_scenario(row.fault_type, row.target, baseline.test_seconds, request.seed)
        for row in _put_each_service_first(planned, summary, baseline)
        if row.target
    ]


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


def _put_each_service_first(
    rows: Sequence[ScenarioRow], summary: Summary, baseline: Baseline
) -> list[ScenarioRow]:
    """Start with one fault for each exercised service, so that a short budget reaches them all.

    The faults of the other nodes come last. They can only show that a node does not start again.
    """
    useful = [row for row in rows if row.target and row.target.node not in baseline.unexercised]
    first: list[ScenarioRow] = []
    for service in summary.services:
        if service.is_exercised and not any(row.involves(service) for row in first):
            first += [row for row in useful if row.involves(service)][:1]
    return list({row.name: row for row in (*first, *useful, *rows)}.values())
