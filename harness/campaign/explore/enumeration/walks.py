"""Long random sequences, for bugs that need more steps than can be enumerated.

A walk contains many shorter sequences and pays for only one recovery. As in swarm testing (Groce et al., 2012), it
uses only a few primitives, because several steps of one kind in a row are otherwise unlikely.
"""

from __future__ import annotations

import random

from .schedules import Timing
from .steps import HEAL, PRIMITIVES, Repertoire, Steps, has_majority, list_heals, list_next_steps

LENGTH, MIN_LENGTH = 16, 8
"""On a slow system, a walk ends after `MIN_LENGTH` steps or more, once it fills its run."""
HEAL_CHANCE = 0.4
HEAL_CHANCE_WITHOUT_MAJORITY = 0.9
"""A cluster without a majority accepts no writes, so further faults would mostly waste time."""
TARGET_WEIGHTS = {
    "leader": 2.0,
    "follower": 2.0,
    "any": 3.0,
    "all": 0.2,
    "former-leader": 0.5,
    "most-behind": 0.5,
}


def draw_walks(repertoire: Repertoire, timing: Timing, seconds: float, rng: random.Random) -> list[Steps]:
    """Return walks that together take about `seconds`."""
    walks: list[Steps] = []
    while sum(map(timing.estimate_s, walks)) < seconds:
        walks.append(_draw_walk(_draw_swarm(repertoire, rng), timing, seconds, rng))
    return walks


def _draw_swarm(repertoire: Repertoire, rng: random.Random) -> Repertoire:
    """Return the repertoire with one way to disable a node, and up to two other primitives."""
    primitives = repertoire.primitives
    disabling = [step for step in primitives if PRIMITIVES[step.name].disables] or primitives
    others = rng.sample(primitives, min(len(primitives), rng.randrange(3)))
    return repertoire._replace(primitives=tuple(dict.fromkeys((rng.choice(disabling), *others))))


def _draw_walk(repertoire: Repertoire, timing: Timing, seconds: float, rng: random.Random) -> Steps:
    steps: Steps = ()
    while len(steps) < (LENGTH if timing.estimate_s(steps) < seconds else MIN_LENGTH):
        heals = list_heals(steps)
        choices = [step for step in list_next_steps(steps, repertoire) if step.name in PRIMITIVES]
        chance = HEAL_CHANCE if has_majority(steps, repertoire.nodes) else HEAL_CHANCE_WITHOUT_MAJORITY
        if heals and (not choices or rng.random() < chance):
            steps += (rng.choice(heals),)
        elif choices:
            steps += (*rng.choices(choices, [TARGET_WEIGHTS.get(step.target, 1.0) for step in choices]),)
        else:
            break
    while steps and steps[-1].name == HEAL:
        steps = steps[:-1]
    return steps
