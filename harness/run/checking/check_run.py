"""Derives the result of a run from its history and recording: the verdict, the blame and the coverage."""

from __future__ import annotations

import contextlib
import shlex
from collections.abc import Iterator, Mapping
from typing import Any

import msgspec

from ...api import registry
from ...api.bugs.hazards import merge_unshown
from ...api.checker import CheckContext
from ...api.config.node_times import START_TIME, STOP_TIME
from ...api.config.stated_guarantee import Terms
from ...api.diagnosis.blame import fill_default_settings
from ...api.diagnosis.wall_time import find_absences
from ...api.events import Listening, get_event_kind
from ...api.failures import list_accepted_ends
from ...api.front_end import find_front_end
from ...api.history.history import History
from ...api.impact import Impact
from ...api.probes import PROBE_INTERVAL, omits_probes
from ...api.results import ControlRun
from ...api.spec import Spec
from ...api.system import System
from ...api.text.masking import mask_secrets_in_text
from ...explain.flaws import RunControl, name_flaws
from ...explain.guard import explaining
from ...explain.needed_steps import add_needed_steps
from ...explain.timeline import add_server_events
from ...faults.overtaking import find_overtakings
from ...faults.tolerance import blame_schedule
from ..planning.disk_images import (
    describe_strict_power_loss,
    describe_unflushed_setup,
)
from ..planning.nemesis_selection import list_requested_fault_kinds
from ..planning.overtime import OVERTIME
from ..planning.plan import Plan
from ..recording import Recording
from ..secrets import mask_secrets_in_spec
from .accepted_flaws import waive_flaws
from .hazards import list_hazards
from .impact import measure_impact
from .result import RunResult
from .signatures import has_signatures
from .situations import list_unreachable_situations
from .slowdown import find_slowdown
from .stated_guarantee import describe_terms, review_blame
from .tested import (
    Tested,
    count_faults_by_kind,
    count_final_reads_per_replica,
    measure_achieved_operation_rate,
)
from .verdict import compute_verdict


def check_and_explain(
    spec: Spec,
    system: System,
    checkers: tuple[str, ...],
    history: History,
    recording: Recording,
    scheduled: int,
    options: Mapping[str, object] | None = None,
    *,
    strict: bool = True,
    run_control: RunControl | None = None,
) -> RunResult:
    """Run the checkers on a run's history. Add to the result the explanations of anomalies, the coverage
    reached, the system's guarantees and the seed. Without `run_control`, known flaws can only be suspected.
    """
    # Explanations quote the settings and problems.
    spec = mask_secrets_in_spec(spec)
    _mask_secrets_in_recording(recording)
    terms = recording.terms or system.get_terms()
    context = _build_context(spec, recording, terms, options)
    nemesis_on = scheduled > 0 or spec.nemesis != "none"
    result = compute_verdict(
        history,
        context,
        checkers,
        scheduled=scheduled if nemesis_on else None,
        problems=recording.problems,
        failures=recording.failures,
        accepted=spec.accept,
        signs=context.has_signatures,
        strict=strict,
        final_ns=recording.phases.final_ns,
    )
    _explain_anomalies(result, system, history, context)
    if recording.phases.read_back_ns is None:
        result.unread_because = list_accepted_ends(recording.failures, spec.accept) or msgspec.UNSET
    result.situations = system.count_situations(recording.events)
    # A stored run lacks the settings that later releases have added.
    config = fill_default_settings(system, spec.config)
    _add_guarantee(result, spec, system, config)
    if recording.excess is not None:
        result.excess = recording.excess
        result.results = blame_schedule(result.results, recording.excess, history)
    result.model = system.describe_model(config) or msgspec.UNSET
    _attribute_flaws(result, system, config, history, recording, spec.accept, run_control)
    driver = spec.driver or (terms.driver if terms else "")
    result.results = review_blame(result.results, history, config, terms, driver)
    result.terms = terms or msgspec.UNSET
    result.remarks += (*_list_remarks(result, spec, system, config, history), *recording.remarks)
    _suggest_driver_check(result, spec)
    _add_probe_remark(result, spec)
    _add_unshown_hazards(result, spec, system, checkers)
    if history.operations and spec.workload in registry.list_names("workloads"):
        with _warn_on_error(result):
            result.impact = measure_impact(spec, system, history, context, result, recording.phases)
    _add_seed_and_versions(result, spec, recording)
    return result


def _mask_secrets_in_recording(recording: Recording) -> None:
    recording.cleanup = [mask_secrets_in_text(line) for line in recording.cleanup]
    recording.problems = [
        msgspec.structs.replace(
            each, reason=mask_secrets_in_text(each.reason), traceback=mask_secrets_in_text(each.traceback)
        )
        for each in recording.problems
    ]


def _build_context(
    spec: Spec, recording: Recording, terms: Terms | None, options: Mapping[str, object] | None
) -> CheckContext:
    begun_ns = recording.phases.main_ns or 0
    ended_ns = recording.phases.main_end_ns or 0
    faults = spec.schedule.faults if spec.schedule else ()
    delays_ms = sum(each.delay_ms for fault in faults for each in fault.conditions)
    waited_ms = sum(wait.seconds for wait in recording.waits) * 1000 + delays_ms
    waited_ms = min(waited_ms, spec.config.get(OVERTIME.name, 0))
    return CheckContext(
        system=spec.system,
        workload=spec.workload,
        config=terms.apply(spec.config) if terms else spec.config,
        bugs=frozenset(spec.bugs),
        events=recording.events,
        options=options or {},
        concurrency=spec.concurrency,
        main_end_ns=min(ended_ns, begun_ns + int((spec.time_limit_ms + waited_ms) * 1_000_000)),
        has_signatures=has_signatures(spec),
        has_driver=bool(spec.driver),
        has_recovered=recording.phases.recovered_ns is not None,
        is_overloaded=recording.is_overloaded,
        probing=recording.probing,
    )


@contextlib.contextmanager
def _warn_on_error(result: RunResult) -> Iterator[None]:
    """Turn an error in an explanation into a warning of `result`, so that the verdict is not lost."""
    warnings = list(result.warnings)
    with explaining(warnings):
        yield
    result.warnings = tuple(warnings)


def _explain_anomalies(result: RunResult, system: System, history: History, context: CheckContext) -> None:
    with _warn_on_error(result):
        result.results = add_server_events(
            result.results, history, context, context.concurrency, system.find_protocol_violations
        )
    with _warn_on_error(result):
        result.results = add_needed_steps(result.results, history, context)


def _add_guarantee(result: RunResult, spec: Spec, system: System, config: dict[str, Any]) -> None:
    result.promise = system.describe_guarantee(config)
    result.guarantees_anything = system.guarantees_anything(config)
    if result.guarantees_anything and spec.workload in registry.list_names("workloads"):
        workload = registry.load("workloads", spec.workload)
        result.promise = workload.describe_guarantee(fill_default_settings(workload, config), result.promise)


def _list_remarks(
    result: RunResult, spec: Spec, system: System, config: dict[str, Any], history: History
) -> tuple[str, ...]:
    return (
        *(describe_terms(config, result.terms, result.results) if result.terms else ()),
        *system.get_verdict_notes(msgspec.structs.replace(spec, config=config), history, result.anomalies),
        *describe_strict_power_loss(spec.config, history, result.anomalies),
        *describe_unflushed_setup(spec.config, history, result.anomalies),
    )


def _suggest_driver_check(result: RunResult, spec: Spec) -> None:
    if spec.driver and result.anomalies:
        doctor = shlex.join(["chaos", "doctor", "--system", spec.system, "--driver", spec.driver])
        result.remarks += (
            f"the cause may also be the driver or its library: check the driver with `{doctor}`",
        )


def _add_probe_remark(result: RunResult, spec: Spec) -> None:
    if spec.config.get(PROBE_INTERVAL.name) == 0 and omits_probes(spec):
        result.remarks += (
            "the probes that measure outages were off, because they change which messages this schedule "
            f"hits (--set {PROBE_INTERVAL.name}={PROBE_INTERVAL.default} turns them on)",
        )


def _add_unshown_hazards(result: RunResult, spec: Spec, system: System, checkers: tuple[str, ...]) -> None:
    if result.ops.get("ok"):
        found = {anomaly.name for each in result.results for anomaly in each.anomalies}
        with _warn_on_error(result):
            result.not_shown = merge_unshown(list_hazards(spec, system, checkers), found) or msgspec.UNSET


def _add_seed_and_versions(result: RunResult, spec: Spec, recording: Recording) -> None:
    result.seed = spec.seed
    result.chaos_version = spec.chaos_version
    started = get_event_kind(Listening)
    versions = (event.fields.get("version") for event in recording.events if event.kind == started)
    result.versions = tuple(dict.fromkeys(str(version) for version in versions if version))


def summarize_tested(
    plan: Plan, history: History, recording: Recording, impact: Impact | None = None
) -> Tested:
    spec = plan.spec
    start_ns = recording.phases.main_ns
    end_ns = recording.phases.main_end_ns
    load = None
    if (
        start_ns is not None
        and end_ns is not None
        and not spec.config["ops.limit"]
        and not recording.scenarios
        and not plan.workload.runs_commands
        and not any(failure.ended_run for failure in recording.failures)
    ):
        outages = [each.total_s for each in (impact.writes, impact.reads) if each] if impact else []
        load = measure_achieved_operation_rate(history, spec.rate, start_ns, end_ns, max(outages, default=0))
    slowdown = None if end_ns is None else find_slowdown(history, end_ns)
    requested = list_requested_fault_kinds(spec.nemesis, plan.schedule) if spec.schedule is None else ()
    return Tested(
        faults=count_faults_by_kind(history, plan.schedule.faults, requested),
        final_reads=count_final_reads_per_replica(history),
        leaders_unread=recording.leaders_unread,
        rate=load,
        history_full=recording.history_full,
        waits=recording.waits or msgspec.UNSET,
        overtaken=(_may_overtake(plan) and find_overtakings(history, plan.schedule.faults)) or msgspec.UNSET,
        failovers=recording.failovers or msgspec.UNSET,
        absences=[each for each in find_absences(history) if each.is_extended] or msgspec.UNSET,
        slowdown=slowdown or msgspec.UNSET,
        unreachable=list_unreachable_situations(plan.system, spec.workload, spec.config, history)
        or msgspec.UNSET,
    )


def _may_overtake(plan: Plan) -> bool:
    """Return True if the faults follow the schedule's clock, and nodes take time to stop or to start."""
    config = plan.spec.config
    takes_time = not plan.backend.simulated or config.get(START_TIME.name) or config.get(STOP_TIME.name)
    return bool(takes_time) and find_front_end(plan.spec.workload) is None


def _attribute_flaws(
    result: RunResult,
    system: System,
    config: Mapping[str, object],
    history: History,
    recording: Recording,
    accepted: tuple[str, ...],
    run_control: RunControl | None,
) -> None:
    """Name the known flaws behind a result's anomalies, waive the accepted ones, and keep the controls."""
    controls: dict[tuple[str, ...], ControlRun | None] = {}

    def run_once(flaws: tuple[str, ...]) -> ControlRun | None:
        if flaws not in controls:
            controls[flaws] = run_control(flaws) if run_control else None
        return controls[flaws]

    with _warn_on_error(result):
        result.results = name_flaws(result.results, system, config, history, recording.events, run_once)
        waive_flaws(result, accepted, run_once)
    result.controls = tuple(filter(None, controls.values())) or msgspec.UNSET
