"""Plans and makes the short runs of one workload: one without faults, and one for each kind of fault."""

from __future__ import annotations

import signal
from collections.abc import Iterator
from pathlib import Path

import msgspec
from msgspec.structs import replace

from ...api.errors import UserError
from ...api.failures import IMPOSSIBLE_REPLY, is_accepted
from ...api.log_settings import FINAL_CONTRACT
from ...api.results import Blame, Verdict
from ...api.schedule import Fault, Schedule
from ...api.settings import ANY
from ...api.spec import Spec
from ...api.stated_guarantee import DURABILITY, get_stated
from ...campaign.runs import Finding, group_anomalies_by_name
from ...run.checking.signatures import get_signature
from ...run.execution.execute import execute_spec
from ...run.planning.plan import Plan
from ...run.stored import store
from .cells import CALM, Cell
from .enumeration.repertoire import find_repertoire
from .variants import is_durable, list_offered_values

NEMESES = {
    "kill": "kill",
    "partition": "partition",
    "lost-responses": "lost-responses",
    "pause": "pause",
    "stop": "rolling-restart",
    "power": "power",
    "power-all": "power-all",
}
"""The nemesis of each column of the table."""
CALM_MS = 5_000
FAULTS_MS = 10_000
REFUSAL_MS = 12_000
"""How long a service refuses connections. The usual retries of its client end earlier."""
MARGIN_MS = 2_000


class Job(msgspec.Struct, frozen=True):
    cell: Cell
    spec: Spec
    root: str
    known: tuple[str, ...] = ()
    """The anomalies that do not end the run early, because they would hide a stall in every run."""


def run_job(job: Job) -> Cell:
    signal.signal(signal.SIGINT, lambda *_: None)  # The run has a handler of its own.
    try:
        outcome = execute_spec(
            job.spec, root=Path(job.root), ends_early=lambda anomaly: anomaly.name not in job.known
        )
    except UserError as error:
        return replace(job.cell, status="unknown", reason=str(error))
    result = outcome.result
    assert outcome.folder is not None
    findings: dict[str, Finding] = {}
    for anomaly in (each for each in result.anomalies if each.blame is not Blame.HARNESS):
        findings.setdefault(get_signature(anomaly), group_anomalies_by_name([anomaly])[0])
    allowed = (anomaly for each in result.results for anomaly in each.anomalies if anomaly.allowed)
    cell = replace(job.cell, accepted=sorted(set(map(get_signature, allowed)) - {""}))
    if not findings and (result.interrupted or result.verdict is Verdict.VALID):
        store.remove_run_directory(outcome.folder)
        return (
            job.cell
            if result.interrupted
            else replace(cell, status="accepted" if cell.accepted else "passed")
        )
    # A new anomaly also turns the accepted replies into remarks, but it has not cured them.
    replies = (
        each.signature for each in store.read_failures(outcome.folder) if each.kind == IMPOSSIBLE_REPLY
    )
    masked = {*(result.masked or ()), *(each for each in replies if is_accepted(each, job.spec.accept))}
    return replace(
        cell,
        status="failed" if findings else "unknown",
        reason="" if findings else result.reason or "; ".join(result.remarks),
        findings=findings,
        folder=str(outcome.folder),
        command=result.repro or "",
        is_partial=result.has_ended_early,
        masked=sorted(masked),
        unrecovered=not findings and result.may_hide_failure(job.spec.accept),
    )


def list_runs(spec: Spec, plan: Plan) -> Iterator[tuple[str, Spec]]:
    """Yield the name and the run of each fault that applies to the cluster."""
    yield CALM, replace(spec, time_limit_ms=CALM_MS)
    # A short run has few faults, so each should meet many concurrent requests for the same data.
    offered = list_offered_values(spec, plan).items()
    focus = {name: values[0] for name, values in offered if name in plan.workload.explored_settings}
    # The run without faults makes the contract checks, and a failed one would fail the whole row.
    if FINAL_CONTRACT.name in plan.spec.config:
        focus[FINAL_CONTRACT.name] = False
    spec = replace(spec, settings={**focus, **spec.settings})
    supported = {step.primitive.nemesis or step.primitive.kind for step in find_repertoire(plan, ANY).faults}
    claims_to_sync = is_durable(plan) or get_stated(plan.spec.config, DURABILITY) == "fsync"
    if "power" in supported and claims_to_sync:
        supported.add("power-all")
    runs = [
        (fault, replace(spec, nemesis=nemesis, time_limit_ms=FAULTS_MS))
        for fault, nemesis in NEMESES.items()
        if nemesis in supported
    ]
    yield from runs[:1]
    for service in plan.topology.service_names:
        params = {"to": service, "how": "reject"}
        cut = Fault(at_ms=MARGIN_MS, kind="partition", selector="all", duration_ms=REFUSAL_MS, params=params)
        yield (
            f"no {service}",
            replace(spec, schedule=Schedule((cut,)), time_limit_ms=REFUSAL_MS + 2 * MARGIN_MS),
        )
    yield from runs[1:]
