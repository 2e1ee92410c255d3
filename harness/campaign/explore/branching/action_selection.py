"""Selects the actions of a search, and weights them by how likely they are to change the system's state."""

from __future__ import annotations

import random
from collections.abc import Collection, Iterator, Sequence
from functools import partial
from typing import Any

from ....api.topology import PROGRAM, Topology
from ....faults.actions import CLIENT, Action, group_hosts_by_role, list_actions
from .delays import list_delay_actions
from .survey import Survey

BACKGROUND_WEIGHT = 0.25
"""The relative weight of faults among nodes that no client talks to, whose failures are mostly masked."""
POWER_WEIGHT = 3.0
LONG_DURATION_MS = (2_500, 15_000)
LONG_SHARE = 0.8
"""The share of cuts, slow links and pauses that outlast the usual timeouts. Shorter ones rarely have an effect."""


def select_actions(topology: Topology, kinds: Collection[str], seed: int, survey: Survey) -> list[Action]:
    """Return the actions of the given fault kinds that can affect the surveyed test."""
    all_steps = sorted({step for steps in survey.steps.values() for step in steps})
    actions = [
        each._replace(steps=all_steps)
        for action in list_actions(topology, kinds, seed)
        for each in _split_by_duration(action)
    ]
    users = PROGRAM if topology.with_role(PROGRAM) else CLIENT
    exposed = {users, *(role for role, other in survey.contacts if other == users)}
    if "slow" in kinds:
        actions += list_delay_actions(topology, survey.flows, exposed)
    if "kill" in kinds and len(names := group_hosts_by_role(topology).get(users, ())) > 1:
        actions.append(
            Action(f"kill several of {users}", "kill", 0.7, partial(_pick_several, names), (users,))
        )
    selected = []
    for action in actions:
        roles = tuple(users if role == CLIENT else role for role in action.roles)
        if len(roles) == 2 and roles not in survey.contacts:
            continue
        is_in_background = bool(roles) and exposed.isdisjoint(roles)
        weight = action.weight * (BACKGROUND_WEIGHT if is_in_background else 1)
        weight *= POWER_WEIGHT if action.kind == "power" else 1
        steps = survey.steps.get(roles[0], ()) if action.kind == "crash-at" else action.steps
        selected.append(action._replace(weight=weight, steps=steps))
    return selected


def _pick_several(names: Sequence[str], rng: random.Random) -> tuple[str, dict[str, Any]]:
    count = rng.choice(((len(names) + 1) // 2, len(names)))
    return "+".join(sorted(rng.sample(names, count))), {}


def _split_by_duration(action: Action) -> Iterator[Action]:
    if action.kind in ("partition", "slow", "pause", "slow-disk"):
        yield action._replace(weight=action.weight * LONG_SHARE, duration_ms=LONG_DURATION_MS)
        yield action._replace(weight=action.weight * (1 - LONG_SHARE))
    else:
        yield action
