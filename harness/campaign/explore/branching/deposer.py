"""Kills leaders while their replicas are uneven.

Replicas may differ in records that are not committed yet. That is legal, and is repaired unnoticed unless the
one with more records leads, and then the one with fewer. Bugs of truncation, of recovery and of acting too
early need that order, which random faults seldom produce.
"""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence

from ....api.abstract_state import UnevenLog
from ....api.logs import choose_log
from ....api.schedule import Fault
from ....faults.actions import Action
from ....faults.durations import LONGEST_FACTOR, OUTLAST_FACTOR, LogRange, get_timeouts
from ....faults.ticks import TickedInjector
from .holds import list_holds

ACTION = "kill the leaders of an uneven log"
PROBABILITY = 0.35
"""The share of branches that kill such leaders. The others let the faults that made a log uneven go on."""
LEADERS = 2
MIN_UNEVEN_MS = 200
"""Replicas are uneven for a moment after every write, which is not worth a fault."""
PATIENCE_FAILOVERS = 2


class Deposer:
    """Kills up to two leaders in a row of one log that stays uneven."""

    def __init__(self, actions: Sequence[Action], rng: random.Random) -> None:
        self._rng = rng
        may_kill = any(each.kind == "kill" for each in actions)
        self._kills_left = LEADERS if may_kill and rng.random() < PROBABILITY else 0
        self._log = self._victim = ""
        self._watched: Mapping[str, UnevenLog] = {}
        self._due_ms = 0

    def advance(self, injector: TickedInjector, uneven: Mapping[str, UnevenLog]) -> int:
        """Return how long the branch must wait for a successor, or 0 if no leader is killed at this tick."""
        if not (self._kills_left and (uneven or self._watched)) or injector.now_ms < self._due_ms:
            return 0
        logs = [
            log
            for log in injector.site.topology.logs
            if log.name in uneven and self._log in ("", log.name) and uneven[log.name].leader != self._victim
        ]
        is_stuck = any(self._watched.get(log.name) == uneven[log.name] for log in logs)
        self._watched = {log.name: uneven[log.name] for log in logs}
        if not logs:
            return 0
        failover_ms = get_timeouts(injector.site.topology, injector.config).failover_ms
        if not is_stuck:
            delays = LogRange(MIN_UNEVEN_MS, failover_ms / 2)
            self._due_ms = injector.now_ms + delays.draw_random_value(self._rng)
            return 0
        self._log = choose_log(logs, self._rng).name
        self._kill(injector, uneven[self._log].leader, failover_ms)
        return PATIENCE_FAILOVERS * failover_ms

    def _kill(self, injector: TickedInjector, leader: str, failover_ms: int) -> None:
        if not self._victim:
            # One of the active faults keeps the log uneven, and must do so under the next leader too.
            for position in [each for each in injector.injected_ms if each not in list_holds(injector)]:
                injector.end_fault(position, after_ms=PATIENCE_FAILOVERS * failover_ms)
        self._kills_left -= 1
        self._victim = leader
        downtimes = LogRange(OUTLAST_FACTOR * failover_ms, LONGEST_FACTOR * failover_ms)
        down_ms = downtimes.draw_random_value(self._rng)
        injector.faults.append(
            Fault(at_ms=injector.now_ms, kind="kill", selector=leader, duration_ms=down_ms)
        )
