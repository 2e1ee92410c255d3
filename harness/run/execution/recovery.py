"""The phase after the workload: heal the faults, and wait until the cluster has recovered."""

from __future__ import annotations

import contextlib
import random
from collections.abc import Sequence

from ...api.selectors import list_node_roles
from ...api.spec import Spec
from ...api.topology import Topology
from ...faults.injector import Injector
from ..health.exit_monitor import SURVIVAL_S
from ..recording import HEAL_TIMEOUT, RECOVERY_TIMEOUT
from .context import RunContext


async def heal_and_recover(run: RunContext, injector: Injector) -> None:
    spec = run.plan.spec
    phases = run.recording.phases
    run.begin_phase("heal")
    if spec.final == "none":
        return
    core = _choose_core(run.plan.topology, run.cluster.members, spec) if spec.final == "core" else None
    timeout_ms = spec.config["heal.timeout.ms"]
    run.show_wait("the faults to be healed", timeout_ms)
    try:
        await run.within(
            run.attempt("heal", injector.undo_all_active_faults(only=core)),
            timeout_ms,
        )
    except TimeoutError:
        run.report(
            f"the injected faults had not been healed after {timeout_ms / 1000:g} s: "
            "check the node logs, or increase --set heal.timeout.ms",
            code=HEAL_TIMEOUT,
        )
        return
    phases.healed_ns = run.cluster.now_ns()
    run.progress.faults = injector.active
    for heal in injector.unproven_heals:
        run.report(f"healing could not be verified: {heal}", code="heal-unverified")
    if core is None:
        run.begin_phase("recover")
        if await wait_for_recovery(run, "all faults were healed"):
            phases.recovered_ns = run.cluster.now_ns()
            assert run.health is not None
            run.health.stalls.record_recovery()
    for node in run.cluster.members if not run.is_outage_explained else ():
        is_down = injector.site.should_node_be_running(node) and not run.cluster.running(node)
        if is_down and not (run.exits is not None and run.exits.is_restarting):
            run.report_exit(
                f"node {node} is not running after all faults were healed: see its log in the run directory"
            )


async def wait_for_recovery(run: RunContext, after: str) -> bool:
    """Wait until the cluster is healthy and return True, or record a problem and return False."""
    system = run.plan.system
    timeout_ms = run.plan.spec.config["recovery.timeout.ms"]
    run.show_wait("the cluster to recover", timeout_ms)
    try:
        while True:
            if run.exits is not None:
                await run.exits.settle()
            if run.should_abort:
                return False
            if run.is_outage_explained and not run.simulated:
                timeout_ms = min(timeout_ms, 1000 * SURVIVAL_S)
            async with run.exits.until_exit() if run.exits else contextlib.nullcontext():
                return await run.within(run.attempt("recovery", system.recovered(run.cluster)), timeout_ms)
    except TimeoutError:
        if not run.is_outage_explained:
            lacking = f" ({system.lacking})" if system.lacking else ""
            run.report(
                f"the cluster had not recovered {timeout_ms / 1000:g} s after {after}{lacking}",
                of_cluster=True,
                code=RECOVERY_TIMEOUT,
            )
        return False


def _choose_core(topology: Topology, members: Sequence[str], spec: Spec) -> frozenset[str]:
    """Choose the hosts that `--final core` heals: clients, services, and enough nodes of each role to form a
    majority of every replica set.
    """
    rng = random.Random(f"{spec.seed}:core")
    chosen = [*topology.clients, *topology.service_names]
    for role in list_node_roles(topology):
        names = [node.name for node in topology.with_role(role) if node.name in members]
        copies = min(len(names), int(spec.config.get("replication.factor", len(names))))
        spared = max(0, copies - 1) // 2
        chosen += rng.sample(names, len(names) - spared)
    return frozenset(chosen)
