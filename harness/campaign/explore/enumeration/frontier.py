"""Chooses the short sequences to try next, in the order of their chance of finding a bug per second."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Sequence

from .schedules import Timing
from .steps import HEAL, PRIMITIVES, Repertoire, Steps, has_race, list_extensions

MAX_STEPS = 6
PARENTS = 12
"""The number of tried sequences with the rarest features, whose extensions are candidates."""
FIRST_TARGETS = {"follower": 0.5}
LATER_TARGETS = {"previous": 1.0, "healed": 0.5}
OTHER_TARGET = 0.3
"""Most published failures involve the leader, and need faults at only one node. These weights say so."""
PRIMITIVE_WEIGHTS = {"power": 3.0, "stop": 0.4, "clock": 0.5, HEAL: 0.8}
"""A power loss includes a kill, and a shutdown is its mildest form."""
APART = 0.3
SECOND_STEP, LATER_STEP = 0.6, 0.3
"""The factors by which further steps lower the weight of a sequence."""

_Key = tuple[bool, Steps]
"""Whether the cluster had a single node, and a sequence."""


class Frontier:
    """The sequences that were tried, with their features."""

    def __init__(self) -> None:
        self.counts: Counter[int] = Counter()
        """The number of sequences that showed each feature."""
        self._features: dict[_Key, Sequence[int]] = {}
        self._tries: Counter[_Key] = Counter()
        """How often a sequence was tried, by itself or as the beginning of another."""

    def add(self, nodes: int, steps: Steps, features: Sequence[int]) -> int:
        """Record a tried sequence, and return the number of its features that are new."""
        new = sum(feature not in self.counts for feature in features)
        self._tries.update((nodes == 1, prefix) for prefix in _list_prefixes(steps))
        if len(steps) < MAX_STEPS:
            self._features[nodes == 1, steps] = features
        self.counts.update(features)
        return new

    def choose(
        self, repertoire: Repertoire, timing: Timing, seconds: float, rng: random.Random
    ) -> list[Steps]:
        """Return the most promising sequences that together take about `seconds`.

        A sequence that was tried can be chosen again, since other settings and timings may make a difference.
        """
        is_single = repertoire.nodes == 1
        tries = Counter(
            {steps: count for (single, steps), count in self._tries.items() if single == is_single}
        )
        # Dividing by the whole duration would leave out the slow steps altogether.
        factors = {
            steps: boost * rng.uniform(0.8, 1.25) / timing.estimate_s(steps) ** 0.5
            for steps, boost in self._list_candidates(repertoire).items()
        }
        gains = {steps: _compute_gain(steps, tries) for steps in factors}
        chosen: list[Steps] = []
        while gains and seconds > 0:
            best = max(gains, key=lambda steps: gains[steps] * factors[steps])
            chosen.append(best)
            seconds -= timing.estimate_s(best)
            tries.update(_list_prefixes(best))
            gains |= {steps: _compute_gain(steps, tries) for steps in gains if steps[0] == best[0]}
        return chosen

    def _list_candidates(self, repertoire: Repertoire) -> dict[Steps, float]:
        """Return all sequences of one or two primitives and the extensions of rare ones, with a factor for
        the rarity of what they extend.
        """
        singles = list_extensions((), repertoire)
        supported = {(step.name, step.action) for step in repertoire.primitives}
        # As in AFLFast (Böhme et al., 2016), a feature is worth less the more sequences have shown it.
        rarities = {
            steps: sum(1 / self.counts[feature] for feature in features)
            for (single, steps), features in self._features.items()
            if single == (repertoire.nodes == 1)
            and steps[:1] in singles
            and all(
                (step.name, step.action) in supported for step in steps if step.name != HEAL and step.target
            )
        }
        rare = sorted(rarities, key=lambda steps: -rarities[steps])[:PARENTS]
        candidates = dict.fromkeys(singles, 1.0)
        for parent in (*singles, *rare):
            rarity = rarities[parent] / rarities[rare[0]] if parent in rare and rarities[parent] else 0.0
            candidates |= dict.fromkeys(list_extensions(parent, repertoire), 1 + rarity / 2)
        return candidates


def _weigh_last_step(steps: Steps) -> float:
    """Return how likely it is that a bug needs the last step, relative to a fault at the leader."""
    step = steps[-1]
    weight = PRIMITIVE_WEIGHTS.get(step.name, 1.0)
    if step.name == HEAL:
        return weight
    if len(steps) == 1:
        return weight * FIRST_TARGETS.get(step.target, 1.0)
    # A step that leaves no fault behind hardly interacts with its neighbours, unless a crash interrupts it.
    is_apart = any(each.name in PRIMITIVES and not PRIMITIVES[each.name].lasts for each in steps[-2:])
    weight *= APART if is_apart and not has_race(steps[-2:]) else 1
    return weight * LATER_TARGETS.get(step.target, OTHER_TARGET)


def _compute_gain(steps: Steps, tries: Counter[Steps]) -> float:
    """Return the value of trying a sequence, which also tries each of its beginnings."""
    gain, weight, depth = 0.0, 1.0, SECOND_STEP
    for prefix in _list_prefixes(steps):
        weight *= _weigh_last_step(prefix)
        if prefix[-1].name != HEAL:
            # A race turns out differently each time, so its repetition is worth more than that of other steps.
            gain += weight / (1 + tries[prefix]) ** (1.3 if has_race(prefix[-2:]) else 2.5)
            weight, depth = min(weight, 1.0) * depth, LATER_STEP
    return gain


def _list_prefixes(steps: Steps) -> list[Steps]:
    return [steps[:length] for length in range(1, len(steps) + 1)]
