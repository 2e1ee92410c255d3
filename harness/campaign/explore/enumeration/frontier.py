"""Chooses the sequences to try next: all single steps first, then extensions of those with rare features."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Collection, Sequence

from .steps import Repertoire, Steps, list_extensions

FAVOURED_TARGETS = {"leader": 3.0, "previous": 3.0}
"""Most published failures involve the leader, and need faults at only one node."""


class Frontier:
    """The sequences that were tried on clusters of each size, with their features."""

    def __init__(self) -> None:
        self.counts: Counter[int] = Counter()
        """The number of sequences that showed each feature."""
        self._tried: dict[int, dict[Steps, Sequence[int]]] = {}
        self._pairs: Counter[tuple[str, ...]] = Counter()

    def add(self, nodes: int, steps: Steps, features: Sequence[int]) -> int:
        """Record a tried sequence, and return the number of its features that are new."""
        new = sum(feature not in self.counts for feature in features)
        self._tried.setdefault(nodes, {})[steps] = features
        self._pairs[_get_last_pair(steps)] += 1
        self.counts.update(features)
        return new

    def choose(self, repertoire: Repertoire, count: int, rng: random.Random) -> list[Steps]:
        """Return up to `count` sequences that were not tried on a cluster of this size. If all were, return
        tried ones, since other settings and timings may still make a difference.
        """
        tried = self._tried.get(repertoire.nodes, {})
        singles = list_extensions((), repertoire)
        chosen = [steps for steps in singles if not self._pairs[_get_last_pair(steps)]][:count]
        # A sequence that was tried on a cluster of another size can be extended without repeating it.
        parents = {
            steps: features
            for sequences in self._tried.values()
            for steps, features in sequences.items()
            if steps in tried or steps in singles
        }
        weights = self._weigh_extensions(parents, repertoire, {*tried, *chosen})
        while weights and len(chosen) < count:
            (steps,) = rng.choices(list(weights), list(weights.values()))
            chosen.append(steps)
            del weights[steps]
        return chosen or rng.sample(list(tried), min(count, len(tried)))

    def _weigh_extensions(
        self, parents: dict[Steps, Sequence[int]], repertoire: Repertoire, excluded: Collection[Steps]
    ) -> dict[Steps, float]:
        weights: dict[Steps, float] = {}
        for parent, features in parents.items():
            # As in AFLFast (Böhme et al., 2016), a feature is worth less the more sequences have shown it. The
            # root keeps one sequence with many log lines from getting all the time.
            rarity = (0.1 + sum(1 / self.counts[feature] for feature in features)) ** 0.5
            rarity *= FAVOURED_TARGETS.get(parent[0].target, 1.0)
            for steps in list_extensions(parent, repertoire):
                if steps not in excluded:
                    repeats = self._pairs[_get_last_pair(steps)]
                    favour = FAVOURED_TARGETS.get(steps[-1].target, 1.0)
                    weights[steps] = rarity * favour / (1 + 4 * repeats) / len(steps) ** 2
        return weights


def _get_last_pair(steps: Steps) -> tuple[str, ...]:
    return tuple(word for step in steps[-2:] for word in step)
