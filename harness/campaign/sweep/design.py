"""Designs a study: chooses what its author left open, and plans the standard failures of its rows."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any

from msgspec import UNSET
from msgspec.structs import replace

from ...api import registry
from ...api.errors import UserError
from ...api.schedule import Schedule
from ...api.spec import Spec
from ...api.standard_failures import NO_FAULT, StandardFailure
from ...api.system import System
from ...api.text.product_settings import list_equivalents, translate_settings
from ...api.workload import Workload
from ...run.planning.plan import has_unsafe_option
from ..fitting_defaults import BUNDLED_SYSTEMS, PREFERRED_WORKLOADS
from .failures import list_failures
from .matrix import NO_FAULTS, Matrix, Row, cell_spec

SEEDS_OF_UNSAFE_WORKLOAD = 3


def choose_options(given: Mapping[str, Any], rows: Sequence[Row]) -> dict[str, Any]:
    """Return the system, the workload and the number of nodes that the rows need, unless they are `given`."""
    varied = [name for row in rows for name in row.settings]
    names = _add_equivalents(varied or given.get("settings", ()))
    every_name = {*names, *_add_equivalents(given.get("settings", ()))}

    name = given.get("system") or _choose_system(given, every_name)
    system: System = registry.load("systems", name)
    chosen = {} if name == Spec().system else {"system": name}
    if "workload" not in given and (workload := _choose_workload(system, names, every_name)):
        chosen["workload"] = workload

    declared = [setting.name for setting in system.settings]
    configs = [translate_settings(given.get("settings", {}) | row.settings, declared) for row in rows]
    nodes = max(map(system.count_needed_nodes, configs), default=0)
    size = {"nodes": nodes} if nodes > Spec().nodes else {}
    return {field: value for field, value in {**chosen, **size}.items() if field not in given}


def _add_equivalents(names: Collection[str]) -> set[str]:
    return {ours for name in names for ours in (name, *list_equivalents(name))}


def _count_declared(plugin: System | Workload, names: Collection[str]) -> int:
    return sum(setting.name in names for setting in plugin.settings)


def _choose_system(given: Mapping[str, Any], names: Collection[str]) -> str:
    """Return the bundled system that knows the most of the settings, and the profile and the workload."""
    if given.get("driver"):
        return Spec().system

    def measure_fit(name: str) -> tuple[bool, bool, int]:
        system: System = registry.load("systems", name)
        workload = given.get("workload") or _choose_workload(system, names, names)
        plugin: Workload = registry.load("workloads", workload)
        known = _count_declared(system, names) + _count_declared(plugin, names)
        return plugin.requires <= system.capabilities, given.get("profile") in system.profiles, known

    return max(BUNDLED_SYSTEMS, key=measure_fit)


def _choose_workload(system: System, varied: Collection[str], every_name: Collection[str]) -> str:
    """Return the workload that has the most of the settings as its own, or else the system's choice."""
    own = {*every_name} - {setting.name for setting in system.settings}
    suggested = system.choose_study_workload(varied)
    if not own:
        return suggested

    able = {
        name: workload
        for name, workload in registry.load_available("workloads")
        if workload.requires <= system.capabilities and _count_declared(workload, own)
    }

    def measure_fit(name: str) -> tuple[int, bool, bool, int]:
        workload = able[name]
        # A subclass has the settings of its base class too, so prefer general workloads with few settings.
        is_general = name in PREFERRED_WORKLOADS
        return _count_declared(workload, own), name == suggested, is_general, -len(workload.settings)

    return max(able, key=measure_fit, default=suggested)


def list_studied(matrix: Matrix) -> set[str]:
    """Return our names of the settings that the rows vary, or of all given ones if they vary none."""
    return _add_equivalents([name for row in matrix.rows for name in row.settings] or matrix.settings)


def crashes_clients(matrix: Matrix) -> bool:
    """Return True if the workload crashes its own clients, unless it is steady."""
    workload: Workload = registry.load("workloads", matrix.workload)
    return any(name.endswith(".crash.probability") for name in workload.steady_settings)


def count_search_seeds(matrix: Matrix) -> int:
    """Return how many runs a study without nemeses needs of the workload as it is, because the steady one
    could hide what the study looks for. That is usually 0.
    """
    specs = [cell_spec(matrix, row, NO_FAULTS, matrix.seed) for row in matrix.rows]
    if matrix.expect or matrix.situations or any(spec.bugs for spec in specs):
        return matrix.seeds
    system: System = registry.load("systems", matrix.system)
    workload: Workload = registry.load("workloads", matrix.workload)
    is_unsafe = any(has_unsafe_option(spec, system, workload, spec.settings) for spec in specs)
    return SEEDS_OF_UNSAFE_WORKLOAD if is_unsafe and crashes_clients(matrix) else 0


def needs_failures(matrix: Matrix) -> bool:
    """Return True if the matrix has only nemeses, whose faults are not the same for every row."""
    return not (matrix.failures or matrix.answer or matrix.schedule or matrix.nemeses == (NO_FAULTS,))


def plan_failures(matrix: Matrix, calm_ms: int | None = None) -> Matrix:
    """Return the matrix that gives each row the standard failures that all rows have.

    `calm_ms` is the length of the run without a fault. Raises `UserError` for an invalid row.
    """
    studied = list_studied(matrix)
    by_row: dict[str, dict[str, StandardFailure]] = {}
    for row in matrix.rows:
        try:
            failures = list_failures(cell_spec(matrix, row, NO_FAULTS, matrix.seed), studied)
        except UserError as error:
            raise UserError(f"with {row.name}: {error}") from None
        by_row[row.name] = {failure.name: failure for failure in failures}

    first, *others = by_row.values()
    names = tuple(name for name in first if all(name in own for own in others))

    # A failure's length depends on the settings. All rows get the longest, so that they can be compared.
    longest = {name: max((own[name] for own in by_row.values()), key=_get_length) for name in names}
    if calm_ms:
        longest[NO_FAULT.name] = replace(NO_FAULT, time_limit_ms=calm_ms)
    return replace(
        matrix,
        nemeses=names,
        failures={row: tuple(_stretch(own[n], longest[n]) for n in names) for row, own in by_row.items()},
        rows=tuple(_without_predictions(row) for row in matrix.rows),
        expect=(),
        situations=(),
        measures=UNSET if matrix.nemeses else matrix.measures,
    )


def _get_length(failure: StandardFailure) -> int:
    return failure.time_limit_ms


def _stretch(failure: StandardFailure, longest: StandardFailure) -> StandardFailure:
    """Return `longest`, aimed at the targets of `failure`. Those can differ, as a workload's topics do."""
    if failure.schedule is None or longest.schedule is None:
        return failure
    pairs = zip(failure.schedule.faults, longest.schedule.faults, strict=True)
    faults = tuple(replace(own, at_ms=other.at_ms, duration_ms=other.duration_ms) for own, other in pairs)
    return replace(failure, schedule=Schedule(faults), time_limit_ms=longest.time_limit_ms)


def _without_predictions(row: Row) -> Row:
    changes = {field: value for field, value in row.changes.items() if field != "expect"}
    return replace(row, predict={}, changes=changes)
