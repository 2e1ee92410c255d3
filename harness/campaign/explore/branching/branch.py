"""Drives one branch of a simulation: injects random actions, and records the states that follow."""

from __future__ import annotations

import random
from collections.abc import Collection, Sequence

import msgspec

from ....api.abstract_state import Feature
from ....faults.actions import DURATION_MS, Action, ActionSet, draw_log_uniform
from ....faults.ticks import TickedInjector
from .coverage import FeatureObserver, compute_feature_id
from .jobs import TICK_MS, Branch, Discovery, Job

WARM_UP_MS = 1_000
LENGTHS_MS = (3_000, 5_000, 8_000)
MEAN_GAPS_MS = (600, 1_200, 2_000)
EXTENSION_MS = 2_000
"""A branch continues for at least this long after a new state, up to `MAX_LENGTH_MS`."""
MAX_LENGTH_MS = 11_000
FOCUS_PROBABILITY, FIRST_FOCUS_PROBABILITY = 0.25, 0.7
"""The share of branches that repeat a few actions, from a checkpoint and from the start. A mix of all actions
keeps the cluster down for too long to hit a narrow window in its normal operation.
"""
FOCUS_SIZES = (1, 1, 2, 2, 3)
FOCUS_GAPS_MS = (1_500, 3_000)
FOCUS_LENGTH_MS = 20_000
MAX_ACTIVE_FAULTS = 5
FIRST_ACTION_PROBABILITY = 0.8
HEAL_PROBABILITY = 0.15
PROLONG_PROBABILITY = 0.4
"""The probability that a branch draws a new end for a fault that is active at its checkpoint."""
TARGETING_ATTEMPTS = 8
FAILOVER_COUNTS = (0, 0, 1, 1, 1, 2)
"""How many nodes a branch kills when it first sees a suspicious state. Most internal inconsistencies are
repaired unnoticed unless another node takes over before then.
"""
HEALED_MS = 2_500
"""How long the workload continues without faults before a branch is checked."""
CHECK_PROBABILITY = 0.15
"""The share of branches that are checked although the system's invariants held. A job's first one always is."""


class BranchDriver:
    """Decides the faults of one branch, from the job's seed, the branch's number and the observed events."""

    def __init__(self, job: Job, number: int, actions: Sequence[Action], known: Collection[int]) -> None:
        rng = self._rng = random.Random(f"{job.seed}:{number}")
        kills = [action for action in actions if action.kind == "kill"]
        self._kills = ActionSet([action._replace(steps=()) for action in kills], {}, rng)
        self._failovers_left = rng.choice(FAILOVER_COUNTS) if kills else 0
        self._known, self._start_ms = known, job.checkpoint.time_ms
        is_first = self._start_ms <= WARM_UP_MS
        is_focused = rng.random() < (FIRST_FOCUS_PROBABILITY if is_first else FOCUS_PROBABILITY)
        if is_focused:
            chosen = rng.choices(actions, [action.weight for action in actions], k=rng.choice(FOCUS_SIZES))
            actions = [action._replace(weight=1.0) for action in chosen]
        self._actions = ActionSet(actions, job.action_weights, rng)
        length_ms = FOCUS_LENGTH_MS if is_focused and is_first else rng.choice(LENGTHS_MS)
        self._until_ms = self._start_ms + length_ms
        self._limit_ms = min(
            self._start_ms + max(length_ms, MAX_LENGTH_MS), job.checkpoint.spec.time_limit_ms - HEALED_MS
        )
        self._tick_probability = TICK_MS / rng.choice(FOCUS_GAPS_MS if is_focused else MEAN_GAPS_MS)
        self._event_probability = rng.choice((0.0, 0.1, 0.3))
        self._delays_one_message = rng.random() < 0.5
        self._features: set[Feature] = set()
        self._seen: list[tuple[int, int]] = []
        self._discoveries: list[Discovery] = []
        self._used: list[str] = []
        self._needs_check, self._is_healing = number == 0 or is_focused, False
        self.is_abandoned = False
        """True if the branch has ended and is not worth the cost of a check."""

    def advance(self, injector: TickedInjector, observer: FeatureObserver) -> None:
        """Observe the current tick, and start or end faults."""
        if self._is_healing:
            return
        now_ms = injector.now_ms
        features = observer.collect_features(now_ms)
        for feature in features:
            if feature not in self._features:
                self._record_feature(feature, now_ms)
        if now_ms == self._start_ms:
            self._redraw_ends_of_active_faults(injector)
        if now_ms >= min(self._until_ms, self._limit_ms) or (observer.is_busy and injector.injected_ms):
            self._needs_check |= observer.is_rule_broken or not observer.checks_invariants
            self._end_branch(injector)
            return
        if self._delays_one_message and observer.delayed_kinds:
            for position in injector.injected_ms:
                if set(injector.faults[position].params.get("kinds", ())) & set(observer.delayed_kinds):
                    _end_fault(injector, position)
        if self._failovers_left and any(feature.suspicious for feature in features):
            self._kill_nodes(injector)
            return
        probability = self._event_probability if observer.event_nodes else 0.0
        if self._rng.random() < (
            FIRST_ACTION_PROBABILITY if now_ms == self._start_ms else max(probability, self._tick_probability)
        ):
            self._take_action(injector, observer.event_nodes)

    def summarize(self, injector: TickedInjector) -> Branch:
        return Branch(
            faults=tuple(sorted(injector.faults, key=lambda fault: fault.at_ms)),
            end_ms=injector.now_ms,
            actions=tuple(self._used),
            seen=tuple(self._seen),
            discoveries=tuple(self._discoveries),
        )

    def _record_feature(self, feature: Feature, now_ms: int) -> None:
        self._features.add(feature)
        identifier = compute_feature_id(feature)
        if now_ms > self._start_ms:
            self._seen.append((identifier, now_ms))
        self._needs_check |= feature.suspicious
        if identifier not in self._known:
            self._discoveries.append(
                Discovery(identifier, feature.family, feature.suspicious, now_ms, feature.risk)
            )
            self._until_ms = max(self._until_ms, now_ms + EXTENSION_MS)

    def _redraw_ends_of_active_faults(self, injector: TickedInjector) -> None:
        for position in injector.injected_ms:
            if self._rng.random() < PROLONG_PROBABILITY:
                _end_fault(injector, position, after_ms=draw_log_uniform(self._rng, 1_000, DURATION_MS[1]))

    def _kill_nodes(self, injector: TickedInjector) -> None:
        for _ in range(self._failovers_left):
            _, fault = self._kills.choose_fault(injector.now_ms)
            duration_ms = draw_log_uniform(self._rng, 2_000, DURATION_MS[1])
            injector.faults.append(msgspec.structs.replace(fault, duration_ms=duration_ms))
        self._failovers_left = 0

    def _take_action(self, injector: TickedInjector, event_nodes: Sequence[str]) -> None:
        """End a fault or start one. After an event, prefer a fault that hits the node of the event."""
        active = list(injector.injected_ms)
        if active and (len(active) >= MAX_ACTIVE_FAULTS or self._rng.random() < HEAL_PROBABILITY):
            _end_fault(injector, self._rng.choice(active))
            return
        for _ in range(TARGETING_ATTEMPTS if event_nodes and self._rng.random() < 0.5 else 1):
            name, fault = self._actions.choose_fault(injector.now_ms)
            if fault.selector in event_nodes:
                break
        injector.faults.append(fault)
        self._used.append(name)

    def _end_branch(self, injector: TickedInjector) -> None:
        self._is_healing = True
        self.is_abandoned = not (self._needs_check or self._rng.random() < CHECK_PROBABILITY)
        injector.end_ms = injector.now_ms if self.is_abandoned else injector.now_ms + HEALED_MS
        if not self.is_abandoned:
            for position in injector.injected_ms:
                _end_fault(injector, position)


def _end_fault(injector: TickedInjector, position: int, after_ms: int = 0) -> None:
    fault = injector.faults[position]
    # A `slow` fault waits for its step for a share of its duration, so the duration is part of its past.
    if "step" not in fault.params or fault.kind != "slow":
        duration_ms = injector.now_ms + after_ms - injector.injected_ms[position]
        injector.faults[position] = msgspec.structs.replace(fault, duration_ms=duration_ms)
