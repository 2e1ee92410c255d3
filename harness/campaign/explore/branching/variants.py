"""Chooses the seeds, settings and fault kinds with which the search starts simulations."""

from __future__ import annotations

import random
from typing import Any

import msgspec

from ....api.errors import UserError
from ....api.permitted_anomalies import Cost, Strain
from ....api.profiles import merge_profile_with_user_settings
from ....api.settings import ANY
from ....api.spec import Spec
from ....faults import ticks
from ....faults.actions import FAULT_KINDS
from ....run.nemesis_selection import parse_nemesis_names
from ....run.plan import Plan, resolve_plan
from .jobs import TICK_MS

RATE_FACTORS = (0.125, 0.125, 0.25, 0.25, 0.25, 0.5, 1.0)
"""Multiples of the workload's default rate. A lower rate simulates more time per CPU second."""
DURATION_RANGES_MS = {
    ("sim.latency.min.ms", "sim.latency.max.ms"): ((2, 8), (5, 20), (10, 30), (10, 30)),
    ("sim.fsync.min.ms", "sim.fsync.max.ms"): ((1, 5), (5, 20), (20, 80)),
}
"""A slower network or disk widens the windows of races. A slower network also saves most of the CPU time during
a fault, when some clients ask for metadata again as soon as they get a response.
"""
PROBABILITY_FACTORS = {"probability": ((0, 0, 1, 1, 3, 8), 0.5), "share": ((0.25, 1, 1, 3), 0.8)}
"""By the last word of a workload's setting: the multiples of its default that are tried, and the largest value."""


def list_requested_kinds(nemesis: str) -> frozenset[str]:
    """Return the names in `nemesis` as fault kinds. `any` stands for all kinds of the search."""
    names = parse_nemesis_names(nemesis)
    return frozenset(kind for name in names for kind in (FAULT_KINDS if name == ANY else (name,)))


def choose_fault_kinds(plan: Plan, nemesis: str) -> tuple[str, ...]:
    """Return the fault kinds for the search. `any` includes power loss only if it permits no further anomaly."""
    kinds = set(list_requested_kinds(nemesis))
    if ANY in parse_nemesis_names(nemesis) and list_costs(plan, Strain(without_power=1)) != list_costs(
        plan, Strain()
    ):
        kinds.discard("power")
    return tuple(kind for kind in FAULT_KINDS if kind in kinds)


def choose_variant(spec: Spec, number: int) -> Spec:
    """Return the spec of a new simulation, with its own seed and with values for the settings that the user has
    left open. No chosen value weakens the guarantees.
    """
    rng = random.Random(f"{spec.seed}:variant:{number}")
    settings = {**spec.settings, ticks.SETTING.name: TICK_MS}
    fresh = msgspec.structs.replace(spec, seed=spec.seed + number, nemesis="none", settings=settings)
    plan = resolve_plan(fresh)
    fresh = msgspec.structs.replace(
        fresh,
        settings=settings | dict(plan.drawn),
        rate=spec.rate or plan.spec.rate * rng.choice(RATE_FACTORS),
    )
    fixed = merge_profile_with_user_settings(
        spec.profile, spec.settings, spec.system, plan.system, plan.workload
    )
    for names, ranges in DURATION_RANGES_MS.items():
        if fixed.keys().isdisjoint(names):
            bounds = dict(zip(names, rng.choice(ranges), strict=True))
            fresh = msgspec.structs.replace(fresh, settings={**fresh.settings, **bounds})
    for name, values in {**plan.system.explored_settings, **plan.workload.explored_settings}.items():
        value = rng.choice(values)
        if name not in fixed and plan.spec.config.get(name, value) != value:
            fresh = _add_setting_if_safe(fresh, plan, name, value)
    return fresh


def choose_probabilities(variant: Spec) -> dict[str, float]:
    """Return other values for the probabilities and shares of the workload that the user has left open, such as
    those of aborts, crashes and deletions. A default of 0 is kept, because such behaviour is opt-in.
    """
    rng, plan = random.Random(f"{variant.seed}:probabilities"), resolve_plan(variant)
    fixed = merge_profile_with_user_settings(
        variant.profile, variant.settings, variant.system, plan.system, plan.workload
    )
    varied = variant
    for setting in plan.workload.settings:
        factors, limit = PROBABILITY_FACTORS.get(setting.name.rpartition(".")[2], ((1,), 0))
        if limit and setting.name not in fixed and (default := plan.spec.config[setting.name]):
            value = round(min(default * rng.choice(factors), max(default, limit)), 4)
            if value != default:
                varied = _add_setting_if_safe(varied, plan, setting.name, value)
    return {name: float(value) for name, value in varied.settings.items() if name not in variant.settings}


def _add_setting_if_safe(spec: Spec, original: Plan, name: str, value: Any) -> Spec:
    changed = msgspec.structs.replace(spec, settings={**spec.settings, name: value})
    try:
        is_safe = list_costs(resolve_plan(changed), Strain()) == list_costs(original, Strain())
    except UserError:
        is_safe = False
    return changed if is_safe else spec


def list_costs(plan: Plan, strain: Strain) -> list[Cost]:
    """Return the anomalies that a plan's settings permit under the given strain."""
    config = plan.spec.config
    strain = msgspec.structs.replace(
        strain, requires=plan.workload.requires, offers=plan.system.offers(config)
    )
    return [
        *plan.workload.get_permitted_anomalies(config, strain),
        *plan.system.get_permitted_anomalies(config, strain),
    ]
