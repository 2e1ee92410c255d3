"""Kills nodes in a suspicious state. Most internal inconsistencies are repaired unnoticed unless another node
takes over before then.
"""

from __future__ import annotations

import random
from collections.abc import Sequence

import msgspec

from ....api.schedule import Fault
from ....faults.actions import DURATION_MS, Action, ActionSet, draw_log_uniform
from ....faults.ticks import TickedInjector

RANDOM_KILL_COUNTS = (0, 0, 0, 1, 1, 2)
UNMASK_PROBABILITY = 0.75
HEAL_PROBABILITY = 0.5
TAKEOVER_MS = (4_000, 9_000)
"""How long masking nodes stay down. The range covers the usual timeouts of failure detectors."""


class FailoverScheduler:
    """Kills the nodes that mask a suspicious state if the system names them, and random nodes otherwise. A
    branch does each at most once.
    """

    def __init__(self, actions: Sequence[Action], rng: random.Random) -> None:
        kills = [action._replace(steps=()) for action in actions if action.kind == "kill"]
        self._rng, self._kills = rng, ActionSet(kills, {}, rng)
        self._random_kills = rng.choice(RANDOM_KILL_COUNTS) if kills else 0
        self._unmasks = bool(kills) and rng.random() < UNMASK_PROBABILITY

    def kill_masking_nodes(self, injector: TickedInjector, nodes: Sequence[str]) -> int:
        """Kill the nodes, and return how long they stay down, or 0 if this branch leaves them running."""
        if not self._unmasks:
            return 0
        self._unmasks, self._random_kills = False, 0
        if self._rng.random() < HEAL_PROBABILITY:
            for position in injector.injected_ms:
                if injector.faults[position].selector not in nodes:
                    injector.end_fault(position)
        duration_ms = draw_log_uniform(self._rng, *TAKEOVER_MS)
        injector.faults.append(
            Fault(at_ms=injector.now_ms, kind="kill", selector="+".join(nodes), duration_ms=duration_ms)
        )
        return duration_ms

    def kill_random_nodes(self, injector: TickedInjector) -> None:
        for _ in range(self._random_kills):
            _, fault = self._kills.choose_fault(injector.now_ms)
            duration_ms = draw_log_uniform(self._rng, 2_000, DURATION_MS[1])
            injector.faults.append(msgspec.structs.replace(fault, duration_ms=duration_ms))
        self._random_kills = 0
