"""Carries out the orders of the strikers: it injects the faults of a scenario, or of a round of several."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import math
from collections.abc import AsyncIterator, Sequence
from functools import partial

from ...antithesis.gate import FaultGate, FaultsSuspended
from ...api.history.ops import Op
from ..cluster.cluster import ComposeCluster
from ..cluster.network import Link
from ..project.model import TESTS
from ..scenarios import LONG_FAULT_MS, Target, describe_faults, join_names
from .records import Baseline, ScenarioRecord
from .striker import Order, Phase, ScheduledFault, Striker, list_links

POLL_S = 0.02
NO_TRAFFIC = "the fault met no traffic"
UNOBSERVED = "the service has no network of its own to observe, and the tests did not notice the fault"
SUSPENDED = "ANTITHESIS_STOP_FAULTS held the fault back for the test timeout"


class Faults:
    """Injects the faults of one run. In a control run it injects nothing, and pretends success."""

    def __init__(
        self, cluster: ComposeCluster, gate: FaultGate, ops: Sequence[Op], *, is_control: bool
    ) -> None:
        self.cluster = cluster
        self.gate = gate
        self.is_control = is_control
        self._ops = ops

    async def perform(self, order: Order) -> bool:
        """Carry out an order, and return its result. Raises `FaultsSuspended`."""
        position, fault, _ = order.step
        if self.is_control:
            return order.action != "end" or bool(order.step.target.client)
        match order.action:
            case "begin":
                await self.gate.begin(position, fault)
                return self._list_events(position)[-1].value.get("verified") is True
            case "probe":
                # A request to stop the faults ends them early.
                async with self.gate.lock:
                    is_active = self.gate.is_active(position)
                    return not is_active or bool(await self.cluster.network.count_hits(position))
            case "end":
                await self.gate.end(position)
                return any(op.value.get("felt") is True for op in self._list_events(position)[-1:])

    def was_injected(self, position: int) -> bool:
        return self.is_control or bool(self._list_events(position))

    def explain_no_effect(self, position: int) -> str:
        """Return why a fault could not be injected, or an empty string."""
        failed = [op.value for op in self._list_events(position) if op.value.get("verified") is False]
        return f"the fault had no effect: {failed[0].get('detail', 'no target')}" if failed else ""

    def _list_events(self, position: int) -> list[Op]:
        return [op for op in self._ops if op.is_fault and op.value["fault"] == position]


class Part:
    """One scenario of a round, while it runs. Most rounds have only one."""

    def __init__(self, steps: Sequence[ScheduledFault], baseline: Baseline) -> None:
        self.steps = steps
        self.striker = Striker(steps, baseline)
        self.targets = list(dict.fromkeys(step.target for step in steps))
        self.links = [link for target in self.targets for link in list_links(target, baseline)]
        self.record = create_record(steps)
        self.healed_ns = 0
        self.resumed_ns = math.inf
        """When the targets' links had all carried a response after the last fault."""

    def record_recovery(self, recovered_ns: float) -> None:
        """Note when the project was found to work again. An earlier time means that nothing measured it."""
        if recovered_ns > self.healed_ns:
            self.record.recovery_seconds = round((recovered_ns - self.healed_ns) / 1e9, 2)

    def explain_unexercised(self, baseline: Baseline) -> str:
        """Return why passing tests would show nothing about this scenario, or an empty string."""
        reasons = [baseline.unexercised.get(target.node, "") for target in self.targets]
        return reasons[0] if all(reasons) else ""


def create_record(steps: Sequence[ScheduledFault]) -> ScenarioRecord:
    return ScenarioRecord(
        name=join_names(dict.fromkeys(step.pacing.name for step in steps)),
        number=steps[0].pacing.number,
        description=describe_faults(step.fault for step in steps),
    )


class Round:
    """The scenarios that strike at the same time, and that are verified together."""

    def __init__(self, steps: Sequence[ScheduledFault], faults: Faults, baseline: Baseline) -> None:
        self.steps = steps
        groups = itertools.groupby(steps, lambda step: step.pacing.name)
        self.parts = [Part(list(group), baseline) for _, group in groups]
        self.record = self.parts[0].record if len(self.parts) == 1 else create_record(steps)
        self.began_ns = faults.cluster.now_ns()
        self._faults = faults
        self._cluster = faults.cluster
        self._baseline = baseline
        self._is_paused = False
        self._stop_reason = ""
        self._tasks: list[asyncio.Task[None]] = []

    @property
    def targets(self) -> list[Target]:
        return [target for part in self.parts for target in part.targets]

    @property
    def touches(self) -> int:
        """How many faults may have changed the project so far."""
        return sum(part.striker.touches for part in self.parts)

    @property
    def is_finished(self) -> bool:
        """True if no further fault will begin."""
        return bool(self._stop_reason) or all(part.striker.phase is Phase.DONE for part in self.parts)

    @property
    def has_stopped_node(self) -> bool:
        return any(step.stops_node for step in self._list_active())

    @property
    def has_long_fault(self) -> bool:
        return any(step.duration_s * 1000 >= LONG_FAULT_MS[0] for step in self._list_active())

    @property
    def is_striking(self) -> bool:
        """True while a fault is in effect that is no longer waiting for its first packet."""
        return any(part.striker.active and part.striker.phase is not Phase.EXTENDING for part in self.parts)

    def list_suspects(self) -> list[str]:
        """Return the nodes whose restart is most likely to cure a failed recovery."""
        # Restarting a server also makes its clients reconnect, so the clients are tried first.
        faulted = [target.node for target in self.targets]
        clients = [link.client for part in self.parts for link in part.links]
        return [client for client in clients if client not in (TESTS, *faulted)] + faulted

    async def strike(self) -> None:
        """Inject and end all faults, and note in the records which of them met traffic."""
        drivers = [asyncio.ensure_future(self._drive(part)) for part in self.parts]
        self._tasks += drivers
        await asyncio.gather(*drivers)
        if len(self.parts) > 1:
            members = self.record.members = [part.record for part in self.parts]
            self.record.faults = sorted(position for each in members for position in each.faults)
            self.record.effective = sum(each.effective for each in members)
            self.record.shortfall = "" if self.record.effective else members[0].shortfall

    def stop(self, reason: str) -> None:
        """Let `strike` end the active faults and return."""
        self._stop_reason = self._stop_reason or reason

    @contextlib.asynccontextmanager
    async def pause(self) -> AsyncIterator[None]:
        """Wait until the active faults have ended, and begin no other meanwhile."""
        self._is_paused = True
        try:
            while self._list_active():  # noqa: ASYNC110
                await asyncio.sleep(POLL_S)
            yield
        finally:
            self._is_paused = False

    def close(self) -> None:
        for task in self._tasks:
            task.cancel()

    def _list_active(self) -> list[ScheduledFault]:
        return [step for part in self.parts for step in part.striker.active]

    async def _drive(self, part: Part) -> None:
        striker = part.striker
        now_ns = self._cluster.now_ns
        # The striker's clock stands still during a pause, and the traffic of a pause is that of the checks.
        origin_ns = seen_ns = now_ns()
        while striker.phase is not Phase.DONE:
            if self._stop_reason:
                striker.stop()
            elif self._is_paused and striker.active:
                striker.withdraw()
            elif self._is_paused:
                await asyncio.sleep(POLL_S)
                origin_ns += now_ns() - seen_ns
                seen_ns = now_ns()
                continue
            traffic = self._list_traffic(seen_ns)
            seen_ns = now_ns()
            if order := striker.advance((seen_ns - origin_ns) / 1e9, traffic):
                striker.finish(order, await self._perform(order), (now_ns() - origin_ns) / 1e9)
                seen_ns = now_ns()
            else:
                await self._cluster.network.wait_until(partial(self._list_traffic, seen_ns), POLL_S)
        part.healed_ns = now_ns()
        self._tasks.append(asyncio.ensure_future(self._time_resumption(part)))
        self._complete_record(part)

    async def _perform(self, order: Order) -> bool:
        try:
            return await self._faults.perform(order)
        except FaultsSuspended:
            self.stop(SUSPENDED)
            return False

    def _list_traffic(self, since_ns: int) -> list[Link]:
        return [link for link, seen in self._cluster.network.traffic.items() if seen.last_ns > since_ns]

    async def _time_resumption(self, part: Part) -> None:
        traffic = self._cluster.network.traffic

        def has_resumed() -> bool:
            return all(link in traffic and traffic[link].response_ns > part.healed_ns for link in part.links)

        if all(list_links(target, self._baseline) for target in part.targets):
            await self._cluster.network.wait_until(has_resumed, timeout_s=None)
            part.resumed_ns = self._cluster.now_ns()

    def _complete_record(self, part: Part) -> None:
        record = part.record
        record.faults = list(filter(self._faults.was_injected, part.striker.injected))
        record.effective = part.striker.effective
        first = part.steps[0]
        if record.effective:
            return
        if first.target.node in self._baseline.unobserved:
            record.shortfall = UNOBSERVED
        else:
            record.shortfall = (
                self._stop_reason or self._faults.explain_no_effect(first.position) or NO_TRAFFIC
            )
