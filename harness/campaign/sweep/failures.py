"""The runs that measure the standard failures of a configuration."""

from __future__ import annotations

from collections.abc import Collection
from typing import TypeVar

from msgspec.structs import replace

from ...api import registry
from ...api.config.real_defaults import DEFAULTS, REAL
from ...api.errors import make_unknown_name_error
from ...api.schedule import Schedule
from ...api.spec import Spec
from ...api.standard_failures import NO_FAULT, StandardFailure
from ...api.system import System
from ...api.workload import Workload
from ...run.planning.plan import resolve_plan

SEEDS = 1
"""The default for standard failures, whose times hardly depend on the seed."""
MAX_RATE = 30.0
"""The default rate is half the workload's own, but at most this. A lower one blurs a group's outages."""

T = TypeVar("T", bound=Spec)


def list_failures(spec: Spec, studied: Collection[str] = ()) -> list[StandardFailure]:
    """Return the standard failures of a configuration, for a study of the settings named in `studied`."""
    relevant = [
        failure
        for failure in _list_declared(spec)
        if not failure.only_for or any(part in name for part in failure.only_for for name in studied)
    ]
    return [NO_FAULT, *relevant]


def find_failure(spec: Spec, name: str, duration_ms: int | None = None) -> StandardFailure:
    """Return the standard failure of this name. `duration_ms` replaces the duration of its last fault."""
    declared = _list_declared(spec)
    known = {failure.name: failure for failure in declared if failure.schedule and failure.schedule.faults}
    if name not in known:
        raise make_unknown_name_error("failure", name, known)
    failure = known[name]
    if duration_ms is None or failure.schedule is None:
        return failure
    *earlier, last = failure.schedule.faults
    return replace(
        failure,
        schedule=Schedule((*earlier, replace(last, duration_ms=duration_ms))),
        time_limit_ms=failure.time_limit_ms + duration_ms - (last.duration_ms or 0),
    )


def _list_declared(spec: Spec) -> list[StandardFailure]:
    plan = resolve_plan(apply_failure(spec, NO_FAULT))
    return list(plan.system.list_standard_failures(plan.topology, plan.spec.config))


def apply_failure(spec: T, failure: StandardFailure) -> T:
    """Return the run of one failure, at the product's defaults and under a steady workload. The settings and
    the rate of `spec` take precedence.
    """
    system: System = registry.load("systems", spec.system)
    workload: Workload = registry.load("workloads", spec.workload)

    declared = {setting.name for setting in (*system.settings, *workload.settings)}
    defaults = {DEFAULTS.name: REAL, **workload.steady_settings, **failure.settings}
    set_by_profile = {*system.profiles.get(spec.profile, ()), *workload.profiles.get(spec.profile, ())}
    settings = {name: value for name, value in defaults.items() if name in declared - set_by_profile}

    has_faults = failure.schedule != Schedule()
    return replace(
        spec,
        settings=settings | spec.settings,
        schedule=failure.schedule if has_faults else None,
        nemesis=failure.nemesis or "none",
        episodes="",
        time_limit_ms=failure.time_limit_ms or spec.time_limit_ms,
        rate=spec.rate or min(MAX_RATE, workload.default_rate / 2),
    )
