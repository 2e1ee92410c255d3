"""Drives one run of a Compose project: the baseline, and then each scenario until one fails."""

from __future__ import annotations

import contextlib
import itertools
from collections.abc import Awaitable, Callable, Sequence
from typing import Protocol

import msgspec

from ...antithesis.gate import FaultGate
from ...api.failures import FAILED_RECOVERY, is_accepted
from ...api.pacer import PacedRun, RunPacer
from ...api.scenarios import Execution
from .. import settings
from ..cluster.cluster import ComposeCluster
from ..cluster.instance import LogLine
from ..scenarios import describe_faults, name_cause
from . import records
from .baseline import run_setup
from .commands import Commands
from .load import Context, Load
from .logs import excerpt_log
from .operations import Operations
from .peers import observe_peers
from .records import Baseline, Finding, ScenarioRecord
from .rounds import Faults, Round
from .striker import ScheduledFault
from .verification import Verifier

NEVER_NS = 1 << 62


class Observer(Protocol):
    """Follows what the project reports about itself, and records its own failures."""

    gate: FaultGate
    has_new_failure: bool

    def follow_run(self) -> contextlib.AbstractAsyncContextManager[None]: ...
    def follow_scenario(self, name: str) -> contextlib.AbstractAsyncContextManager[None]: ...


class ComposePacer(RunPacer):
    """A failure ends the run, because the damage would make every later scenario fail too."""

    end_ns = NEVER_NS

    def __init__(
        self,
        run: PacedRun,
        cluster: ComposeCluster,
        operations: Operations,
        observer: Observer,
        choose_load: Callable[[Context], Awaitable[Load]],
    ) -> None:
        config = run.test.config
        commands = Commands(cluster, config, operations)
        self._run = run
        self._cluster = cluster
        self._observer = observer
        self._choose_load = choose_load
        self._verifier = Verifier(cluster, commands, config["recovery.timeout.ms"] / 1000)
        self._faults = Faults(cluster, observer.gate, run.ops, is_control=config[settings.CONTROL.name])
        self._context = Context(
            config=config,
            cluster=cluster,
            commands=commands,
            verifier=self._verifier,
            operations=operations,
            has_faults=bool(run.schedule.faults),
            deadline_ns=config[settings.BUDGET.name] * 1_000_000 or NEVER_NS,
        )
        self._records: list[ScenarioRecord] = []

    @property
    def executions(self) -> list[Execution]:
        return [execution for record in self._records for execution in record.list_executions()]

    def describe_wait(self) -> tuple[str, int | None]:
        return self._verifier.activity, None

    async def run(self) -> None:
        self.status = "testing a fresh project"
        async with self._observer.follow_run():
            await run_setup(self._context.commands)
            load = await self._choose_load(self._context)
            try:
                baseline = await load.start()
                baseline.peers = self._cluster.peers = await observe_peers(
                    self._cluster, self._context.config
                )
                await self._cluster.require_leader(self._verifier.timeout_s)
                await self._context.operations.record(records.BASELINE, baseline)
                await self._run_scenarios(load, baseline)
            finally:
                await load.close()
        self.status = ""

    async def _run_scenarios(self, load: Load, baseline: Baseline) -> None:
        faults = self._run.schedule.faults
        steps = [ScheduledFault(position, f, f.scenario) for position, f in enumerate(faults) if f.scenario]
        waiting = [list(group) for _, group in itertools.groupby(steps, lambda step: step.pacing.number)]
        if not self._has_time(baseline):
            return
        while waiting:
            current = Round(waiting.pop(0), self._faults, baseline)
            self.status = current.record.name
            async with self._observer.follow_scenario(self.status):
                findings = await self._run_round(current, load, is_last=not waiting)
            is_last = not (waiting and self._has_time(baseline)) or load.is_over
            if (is_last or self._observer.has_new_failure) and not findings:
                findings = await self._finish(load, current.record)
                waiting.clear()
            await self._record(current, findings, load, baseline)
            if findings:
                break

    def _has_time(self, baseline: Baseline) -> bool:
        return self._cluster.now_ns() + baseline.test_seconds * 1e9 <= self._context.deadline_ns

    async def _run_round(self, current: Round, load: Load, *, is_last: bool) -> list[Finding]:
        """Return everything that failed, so that accepting one finding cannot hide another."""
        verifier = self._verifier
        record = current.record
        try:
            findings = await load.exercise(current, is_last=is_last)
        finally:
            current.close()
        if load.checks_each_round and not any(self._blocks_checks(each, record) for each in findings):
            findings += await verifier.run_checks(findings)
            findings += await verifier.check_history(record)
        if not findings and not all(map(self._cluster.running, self._cluster.members)):
            findings += filter(None, [await verifier.wait_for_health(current.list_suspects(), None)])
        return [*await verifier.check_exits(record), *findings]

    def _blocks_checks(self, finding: Finding, record: ScenarioRecord) -> bool:
        """Return True for a failed recovery, unless it has been cured and would leave the verdict `valid`.

        The search for a cure has killed services, which can cause damage of its own.
        """
        if finding.anomaly != FAILED_RECOVERY:
            return False
        signature = f"{finding.anomaly}:{name_cause(finding.cause, record.name)}"
        return not (finding.is_cured and is_accepted(signature, self._run.accepted))

    async def _finish(self, load: Load, record: ScenarioRecord) -> list[Finding]:
        """End the load. What fails now counts against the last scenario."""
        verifier = self._verifier
        await load.finish()
        findings = []
        if not load.checks_each_round:
            findings += [*await verifier.run_checks(), *await verifier.check_history(record)]
        return [*await verifier.check_exits(record), *findings]

    async def _record(
        self, current: Round, findings: Sequence[Finding], load: Load, baseline: Baseline
    ) -> None:
        record = current.record
        record.seconds = round((self._cluster.now_ns() - current.began_ns) / 1e9, 3)
        record.notes += self._cluster.take_notes()
        for part in current.parts:
            if reason := part.explain_unexercised(baseline):
                part.record.shortfall = reason
        for finding in findings:
            finding = self._add_hint(finding, current)
            now_ns = self._cluster.now_ns()
            self._run.failures.append(record.report(finding, now_ns, is_control=self._faults.is_control))
        if findings:
            record.recovery_seconds = None
            record.logs = await self._read_logs(current)
        # A scenario that the end of the load has overtaken is left for a fresh project.
        if self._records and not record.faults and not findings and record.shortfall == load.end_reason:
            return
        self._records.append(record)
        await self._context.operations.record(records.SCENARIO, record)

    def _add_hint(self, finding: Finding, current: Round) -> Finding:
        hints = [
            f"a restart of `{node}` erases its tmpfs {', '.join(paths)}"
            for node in dict.fromkeys(step.target.node for step in current.steps if step.stops_node)
            if (paths := self._cluster.containers.by_node[node].tmpfs_paths)
        ]
        return msgspec.structs.replace(finding, detail="; ".join([finding.detail, *hints]))

    async def _read_logs(self, current: Round) -> dict[str, list[str]]:
        kinds = {step.position: step.fault for step in current.steps}
        faults = [
            LogLine(op.time, describe_faults([fault]))
            for op in self._run.ops
            if op.is_fault
            and op.type == "invoke"
            and (fault := kinds.get(op.value["fault"]))
            and op.f == fault.kind
        ]
        logs = {}
        for node in list(self._cluster.containers.by_node):
            if lines := await self._cluster.read_log_since(node, current.began_ns):
                logs[node] = excerpt_log(lines, faults)
        return logs
