"""Finds out whether a run on an external server reached what its workload exists to test."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from ...api.node import NodeEvent
from ..planning.plan import Plan
from ..recording import Problem

NOT_REACHED = "subject-not-reached"


def find_unreached_subjects(plan: Plan, events: Sequence[NodeEvent]) -> Iterator[Problem]:
    """Yield a problem for each situation that the workload requires and the system did not report.

    The bundled systems are exempt, because their defaults are made for the workloads.
    """
    system = plan.system
    required = plan.workload.get_required_situations(plan.spec.config)
    if system.programs is None or required.keys().isdisjoint(system.situations):
        return
    counts = system.count_situations(events)
    for name, remedy in required.items():
        if counts.get(name) == 0:
            reason = (
                f"workload '{plan.spec.workload}' never reached the situation {name} "
                f"({system.situations[name]}): {remedy}"
            )
            yield Problem(reason, code=NOT_REACHED)
