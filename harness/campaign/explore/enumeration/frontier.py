"""Chooses the short sequences to try next, in the order of their chance of finding a bug per second."""

from __future__ import annotations

import heapq
import math
import random
from collections import Counter
from collections.abc import Iterator, Sequence

from .schedules import Timing
from .steps import (
    HEAL,
    PRIMITIVES,
    TAKEOVER,
    Repertoire,
    Step,
    Steps,
    can_take_over,
    group_active,
    has_race,
    is_finished,
    is_interruption,
    list_extensions,
)

MAX_STEPS = 6
PARENTS = 12
"""The number of tried sequences with the rarest features, whose extensions are candidates."""
FIRST_TARGETS = {"follower": 0.5}
LATER_TARGETS = {"previous": 1.0, "healed": 0.5}
OTHER_TARGET = 0.3
"""Most published failures involve the leader, and need faults at only one node. These weights say so."""
PRIMITIVE_WEIGHTS = {"power": 3.0, "wipe": 2.0, "stop": 0.4, "clock": 0.5, HEAL: 0.8}
"""A power loss includes a kill, and a shutdown is its mildest form."""
VOLATILE = 2.0
"""The factor for a power loss if the servers do not fsync each write, so that it always destroys acknowledged data."""
APART = 0.3
SECOND_STEP, LATER_STEP = 0.6, 0.3
"""The factors by which further steps lower the weight of a sequence."""
TAKEOVER_WEIGHTS = {True: 3.0, False: 0.3}
"""The weight of a takeover, by whether a node has lost data. Only then can a whole majority lack a write."""
FATIGUE, TAKEOVER_FATIGUE = 0.5, 1.0
"""The exponent with which the uses of a later step lower its weight. Otherwise the likeliest step would follow
every first step before any other had its turn. Takeovers hardly depend on how a node fell behind.
"""

_Move = tuple[str, str, bool]
"""A later step without its target: its name, its action, and whether it interrupts the step before it."""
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
            steps: boost * rng.uniform(0.8, 1.25) / math.sqrt(timing.estimate_s(steps))
            for steps, boost in self._list_candidates(repertoire).items()
        }
        terms = {steps: list(_list_terms(steps, repertoire)) for steps in factors}
        uses: Counter[_Move | None] = Counter()
        for steps, count in tries.items():
            uses[_get_move(steps)] += count

        def compute_gain(steps: Steps) -> float:
            return factors[steps] * sum(
                weight / math.pow(1 + tries[prefix], exponent) / _compute_fatigue(move, uses[move])
                for prefix, weight, exponent, move in terms[steps]
            )

        chosen: list[Steps] = []
        # Gains only fall, so a candidate whose gain is current and the highest in the heap is the best.
        heap = sorted((-compute_gain(steps), steps) for steps in factors)
        while heap and seconds > 0:
            negative_gain, best = heap[0]
            if (gain := compute_gain(best)) < -negative_gain:
                heapq.heapreplace(heap, (-gain, best))
                continue
            chosen.append(best)
            seconds -= timing.estimate_s(best)
            tries.update(_list_prefixes(best))
            uses.update(map(_get_move, _list_prefixes(best)))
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
            and all((step.name, step.action) in supported for step in steps if step.name in PRIMITIVES)
        }
        rare = sorted(rarities, key=lambda steps: -rarities[steps])[:PARENTS]
        candidates = dict.fromkeys(singles, 1.0)
        for parent in (*singles, *rare):
            rarity = rarities[parent] / rarities[rare[0]] if parent in rare and rarities[parent] else 0.0
            candidates |= dict.fromkeys(list_extensions(parent, repertoire), 1 + rarity / 2)
        for steps, factor in list(candidates.items()):
            if not is_finished(steps) and can_take_over(steps, repertoire):
                candidates[(*steps, Step(TAKEOVER))] = factor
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


def _list_terms(steps: Steps, repertoire: Repertoire) -> Iterator[tuple[Steps, float, float, _Move | None]]:
    """Yield each beginning of a sequence, which is tried along with it, with its weight, the exponent with which
    repetition lowers that weight, and its last move.
    """
    weight, depth = 1.0, SECOND_STEP
    for prefix in _list_prefixes(steps):
        if prefix[-1].name == TAKEOVER:
            yield prefix, TAKEOVER_WEIGHTS[bool(_find_loss(prefix))], 2.5, _get_move(prefix)
            return
        weight *= _weigh_last_step(prefix)
        weight *= VOLATILE if prefix[-1].name == "power" and not repertoire.is_durable else 1
        if prefix[-1].name != HEAL:
            # A race turns out differently each time, so its repetition is worth more than that of other steps.
            yield prefix, weight, 1.3 if has_race(prefix[-2:]) else 2.5, _get_move(prefix)
            weight, depth = min(weight, 1.0) * depth, LATER_STEP


def _get_move(steps: Steps) -> _Move | None:
    if len(steps) == 1:
        return None
    if steps[-1].name == TAKEOVER:
        return TAKEOVER, _find_loss(steps), False
    return steps[-1].name, steps[-1].action, is_interruption(*steps[-2:])


def _compute_fatigue(move: _Move | None, uses: int) -> float:
    if move is None:
        return 1.0
    return math.pow(1 + uses, TAKEOVER_FATIGUE if move[0] == TAKEOVER else FATIGUE)


def _find_loss(steps: Steps) -> str:
    """Return the primitive with which a node lost data after another one had fallen behind, if there is one."""
    groups = [[steps[position].name for position in group] for group in group_active(steps)]
    for number, names in enumerate(groups):
        if any(PRIMITIVES[name].misses_writes for name in names):
            return next(
                (name for later in groups[number + 1 :] for name in later if PRIMITIVES[name].forgets), ""
            )
    return ""


def _list_prefixes(steps: Steps) -> list[Steps]:
    return [steps[:length] for length in range(1, len(steps) + 1)]
