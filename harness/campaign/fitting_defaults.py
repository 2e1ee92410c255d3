"""Replacement of a default system, workload or backend that does not fit the options that the user gave."""

from __future__ import annotations

from collections.abc import Container, Iterator
from pathlib import Path

from ..adapters.single_file.adapter import load_adapter
from ..api import registry
from ..api.spec import Spec
from ..api.system import System
from ..drivers.protocol import list_provided
from ..run.planning.drivers import find_driver

BUNDLED_SYSTEMS = ("broker", "quorum")
"""The systems that need no installed server, and can therefore be chosen without asking."""
ONE_NODE = "using --nodes 1: the start command names no other node"
PREFERRED_WORKLOADS = ("eos", "produce", "register", "append", "messages")
"""The most general workload of each family. Other workloads are tried after these, by name."""


def compatible_defaults(spec: Spec, given: Container[str]) -> Iterator[tuple[str, str | int, str]]:
    """Yield (field name, new value, explanation) for each default system, workload or backend in `spec`
    that is incompatible with the options that the user gave.

    `given` names the fields that the user set. They never change. If nothing fits, the default stays, and
    `resolve_plan` explains the conflict.
    """
    if "system" not in given and not spec.driver:
        if "workload" in given:
            yield from _choose_system_for_workload(spec)
        return
    system: System = registry.load("systems", spec.system)
    driver = find_driver(spec, system)
    subject = f"system '{spec.system}'" if driver is None else "the driver"
    offered = system.capabilities if driver is None else list_provided(driver.declaration)
    if "workload" not in given and system.embedded and _fits_storage(offered, spec):
        yield "workload", "storage", "using --workload storage, the default for an embedded store"
    elif "workload" not in given and (workload := _choose_workload(offered, spec.workload)) != spec.workload:
        reason = f"{subject} cannot run the default workload '{spec.workload}'"
        if driver is None and registry.is_adapter_file_path(spec.system):
            reason = "the default for this adapter"
        reason = "it fits this driver and its settings" if system.embedded else reason
        yield "workload", workload, f"using --workload {workload}: {reason}"
    if "nodes" not in given and (size := choose_size(system)) and size[0] != spec.nodes:
        yield "nodes", *size
    if (
        "backend" not in given
        and registry.is_simulated(spec.backend)
        and (driver or system.programs is not None)
    ):
        in_containers = (
            registry.is_adapter_file_path(spec.system) and load_adapter(Path(spec.system)).uses_containers
        )
        backend = "docker" if in_containers else "local"
        reason = (
            "an embedded store runs as a process" if system.embedded else f"{subject} cannot be simulated"
        )
        yield "backend", backend, f"using --on {backend}: {reason}"


def choose_size(system: System) -> tuple[int, str] | None:
    """Return the number of nodes that an adapter states or implies, with an explanation."""
    if count := getattr(system, "node_count", None):
        return count, f"using --nodes {count}, as the adapter states"
    return (1, ONE_NODE) if is_standalone(system) else None


def is_standalone(system: System) -> bool:
    """Return True for an adapter whose nodes would be separate servers instead of one cluster."""
    return getattr(system, "is_standalone", False)


def _fits_storage(offered: frozenset[str], spec: Spec) -> bool:
    """Return True if `storage` can replace `register`, which remains for commands that use its settings."""
    return "key-value" in offered and not any(
        name.startswith(("register.", "linearizable.", "sessions.")) for name in spec.settings
    )


def supported_workload(system: System, default: str) -> str:
    """Choose a workload that the system can run, preferring `default`. If the system can run no workload
    at all, return `default`.
    """
    return _choose_workload(system.capabilities, default)


def _choose_workload(offered: frozenset[str], default: str) -> str:
    for name in (default, *PREFERRED_WORKLOADS):
        if registry.load("workloads", name).requires <= offered:
            return name
    others = registry.load_available("workloads")
    return next((name for name, workload in others if workload.requires <= offered), default)


def _choose_system_for_workload(spec: Spec) -> Iterator[tuple[str, str, str]]:
    required = registry.load("workloads", spec.workload).requires
    fitting = (
        name
        for name in (spec.system, *BUNDLED_SYSTEMS)
        if required <= registry.load("systems", name).capabilities
    )
    if (name := next(fitting, spec.system)) != spec.system:
        reason = f"the default system '{spec.system}' cannot run workload '{spec.workload}'"
        yield "system", name, f"using --system {name}: {reason}"
