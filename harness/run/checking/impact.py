"""Assembles the loss, the outages, the latency and the workload's own measures of a run."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from ...api import registry
from ...api.blame import fill_default_settings
from ...api.checker import CheckContext
from ...api.history.history import History
from ...api.impact import MAX_MEASURES, Impact
from ...api.results import Result
from ...api.spec import Spec
from ...api.system import System
from ...impact.loss import measure_loss
from ...impact.service import measure_service
from ...impact.traffic import KINDS
from ..recording import Phases


def measure_impact(
    spec: Spec,
    system: System,
    history: History,
    context: CheckContext,
    results: Sequence[Result],
    phases: Phases,
) -> Impact:
    workload = registry.load("workloads", spec.workload)
    config = fill_default_settings(workload, fill_default_settings(system, spec.config))
    kinds = {**KINDS, **workload.operation_kinds}
    service = measure_service(history, end_ns=context.main_end_ns, clients=spec.concurrency, kinds=kinds)
    loss = measure_loss(history, results, service, is_read_back=phases.read_back_ns is not None, kinds=kinds)
    own = workload.measure(history, msgspec.structs.replace(context, config=config), results)
    return msgspec.structs.replace(
        service,
        loss=None if isinstance(loss, str) else loss,
        unmeasured={"loss": loss, **service.unmeasured} if isinstance(loss, str) else service.unmeasured,
        measures=tuple(own[:MAX_MEASURES]),
        simulated=registry.is_simulated(spec.backend),
        timeouts=dict(system.list_short_timeouts(config, workload.get_required_capabilities(config))),
    )
