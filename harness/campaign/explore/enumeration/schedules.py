"""Translates sequences of steps into a fault schedule whose faults wait for conditions."""

from __future__ import annotations

import random
from collections.abc import Sequence
from typing import Any, NamedTuple

import msgspec

from ....api.schedule import Condition, Fault, Schedule
from .steps import ADMIN, HEAL, PRIMITIVES, WRITE, Repertoire, Step, Steps, replaces_leader

GAP_MS = 200
WRITES = 20
"""The writes that must be acknowledged after each step, so that the replicas differ."""
BURST_S = 5
RAMP_STEPS = 5
"""Latency grows to the failover time in this many steps, each too small to look like a failure."""


class Timing(NamedTuple):
    """The speed of a cluster, from which the deadlines of the conditions are derived."""

    failover_ms: int
    recovery_ms: int
    rate: float


class Batch(NamedTuple):
    """The schedule of one run. `starts` has the position of the first fault of each sequence."""

    schedule: Schedule
    starts: tuple[int, ...]
    time_limit_ms: int


def build_batch(sequences: Sequence[Steps], repertoire: Repertoire, timing: Timing, seed: int) -> Batch:
    """Return a schedule that runs the sequences in order, and lets the cluster recover before each."""
    builder, starts = _Builder(repertoire, timing, random.Random(f"{seed}:steps")), []
    for steps in sequences:
        starts.append(len(builder.faults))
        builder.add_sequence(steps)
    return Batch(Schedule(tuple(builder.faults)), tuple(starts), builder.now_ms + timing.failover_ms)


class _Builder:
    def __init__(self, repertoire: Repertoire, timing: Timing, rng: random.Random) -> None:
        self.faults: list[Fault] = []
        self.now_ms = 1_000
        self._repertoire, self._timing, self._rng = repertoire, timing, rng
        self._active: list[range] = []
        """The positions of the faults of each step that has not been healed."""
        self._pending: list[Condition] = []
        """The conditions for the next start or end of a fault."""

    def add_sequence(self, steps: Steps) -> None:
        healthy = Condition("healthy", timeout_ms=self._timing.recovery_ms, otherwise="stop")
        self._pending = [healthy, self._expect("writes", 2, count=WRITES)]
        for step, following in zip(steps, (*steps[1:], None), strict=False):
            if step.name == HEAL:
                self._heal_oldest()
                self.now_ms += self._timing.failover_ms // 3
                self._pending = [self._expect("writes", 1, count=WRITES)]
            elif step.name == WRITE:
                self.now_ms += GAP_MS
                count = max(WRITES, int(min(self._timing.rate, 2_000) * BURST_S))
                self._pending.append(self._expect("writes", 5, count=count))
            else:
                self._add_primitive(step, following)
        while self._active:
            self._heal_oldest()
        self.now_ms += GAP_MS

    def _add_primitive(self, step: Step, following: Step | None) -> None:
        primitive, first = PRIMITIVES[step.name], len(self.faults)
        if step.target == "healed":
            self._pending.append(self._expect("caught-up", 2))
        if step.name == "power":
            self._pending.append(Condition("restored", timeout_ms=self._timing.recovery_ms))
        params = dict(primitive.params) | ({"action": step.action} if step.action else {})
        if primitive.kind == "slow":
            params["latency_ms"] = self._timing.failover_ms // RAMP_STEPS
            for number in range(RAMP_STEPS):
                self._add_fault(primitive.kind, "previous" if number else self._select(step.target), params)
                self.now_ms += self._timing.failover_ms // 3
        else:
            self._add_fault(primitive.kind, self._select(step.target), params)
        if primitive.lasts:
            self._active.append(range(first, len(self.faults)))
        if step.name == ADMIN and following is not None and following.name in PRIMITIVES:
            # The next fault should interrupt the action, at a point that varies with the seed.
            self.now_ms += self._rng.choice((1, 3, 10, 30))
            return
        # A node that is unreachable, but running, shows what it does alone only after its timeouts have expired.
        self.now_ms += self._timing.failover_ms if primitive.kind in ("partition", "pause") else GAP_MS
        if replaces_leader(step) or (step.target == "previous" and primitive.disables and self._has_leaders):
            self._pending.append(self._expect("leader-changed", 2 if replaces_leader(step) else 1))
        if step.target != "all" or not primitive.stops:
            self._pending.append(self._expect("writes", 1.5, count=WRITES))

    @property
    def _has_leaders(self) -> bool:
        return self._repertoire.subject is not None and self._repertoire.nodes > 1

    def _add_fault(self, kind: str, selector: str, params: dict[str, Any]) -> None:
        conditions, self._pending = tuple(self._pending) or msgspec.UNSET, []
        self.faults.append(
            Fault(
                at_ms=self.now_ms,
                kind=kind,
                selector=selector,
                duration_ms=GAP_MS,
                params=params,
                start_when=conditions,
            )
        )

    def _heal_oldest(self) -> None:
        for position in self._active.pop(0) if self._active else ():
            fault = self.faults[position]
            conditions, self._pending = tuple(self._pending) or msgspec.UNSET, []
            self.faults[position] = msgspec.structs.replace(
                fault, duration_ms=self.now_ms - fault.at_ms, end_when=conditions
            )

    def _expect(self, name: str, failovers: float, count: int = 1) -> Condition:
        """Return a condition that a correct cluster may never meet, so the sequence continues without it."""
        timeout_ms = int(failovers * self._timing.failover_ms)
        subject = (self._repertoire.subject or "") if name == "leader-changed" else ""
        return Condition(name, of=subject, count=count, timeout_ms=timeout_ms, otherwise="continue")

    def _select(self, target: str) -> str:
        subject = self._repertoire.subject
        return {
            "leader": f"leader({subject})",
            "follower": f"one-of(followers({subject})-faulty)",
            "former-leader": f"former-leader({subject})",
            "any": "one-of(all-faulty)",
        }.get(target, target)
