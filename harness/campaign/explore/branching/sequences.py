"""Plays a random sequence of steps that are aimed by role and past, and paced by conditions.

Faults with random targets and durations rarely build on each other: most end before the cluster has reacted, or
hit a node that plays no part. A sequence has three optional parts, which bug reports have in common:

1. A background fault that the cluster can live with, such as one slow kind of message. It lasts throughout.
2. Steps that fail or heal one node each, and then wait for the effect or interrupt it.
3. A takeover by a node that has recovered, which shows clients whatever the recovery got wrong.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Collection, Generator, Iterator, Sequence

import msgspec

from ....api.schedule import Condition, Fault
from ....api.topology import PROGRAM
from ....faults.actions import CLIENT, Action, ActionSet, draw_log_uniform
from ....faults.ticks import TickedInjector
from ..enumeration.steps import PRIMITIVES
from .action_selection import BACKGROUND_PROBABILITIES, SPLIT, group_background_actions
from .coverage import FeatureObserver
from .holds import list_holds
from .targets import Targets, list_duties

PRIMITIVE_WEIGHTS = {
    "power": 3.0,
    "kill": 2.0,
    "isolate": 1.5,
    "cut-peers": 2.0,
    "stop": 1.0,
    "pause": 1.0,
    "cut-in": 0.4,
    "cut-out": 0.4,
}
OTHER_WEIGHT = 3.5
"""The weight of the remaining actions at a node, such as the cut of one link or the delay of one kind of message."""
EMPHASES = (0.2, 1.0, 1.0, 3.0)
TARGET_WEIGHTS = {"holder": 3.0, "peer": 3.0, "previous": 1.0, "healed": 1.0, "former-leader": 0.5, "": 1.0}
"""`holder` is in charge of the sequence's subject. The empty name leaves the choice to the action."""
JUST_HEALED_WEIGHT = 5.0
PROGRAM_WEIGHT = 10.0
"""The weight of an application under test as a target. Its bugs matter more than those of the cluster."""
PACES = {"at once": 0.2, "reaction": 0.2, "effect": 0.5, "dwell": 0.1}
STEP_COUNTS, FIRST_STEP_COUNTS = (0, 1, 1, 1, 2, 2, 3), (1, 2, 2, 2, 3, 3, 4, 5)
LATER_BACKGROUND_FACTOR = 0.15
"""Scales the probability of a background fault in a sequence that continues a checkpoint."""
HEAL_PROBABILITIES = (0.0, 0.6, 0.8, 1.0)
"""The probability that a fault is healed before the next step, by the number of active faults."""
ADOPT_PROBABILITY = 0.6
"""The share of a checkpoint's active faults that steps may heal. The others become the background."""
TAKEOVER_PROBABILITY = 0.7
DATA_LOSS_WEIGHT = 4
"""How much more often the takeover is by a node that has had to copy data again."""
RESTART_PROBABILITY, RESTART_MS = 0.4, (100, 800)
TRIGGER_PROBABILITY = 0.15
INTERRUPT_PROBABILITY = 0.5
"""The share of waits that end when a message is delayed or held, so that the next step can overtake it."""
AT_ONCE_MS = (20, 400)
GRACE_MS = 2_000
"""How much longer than a failover a wait may take."""
WRITES, WRITES_MS = 3, 1_000
POLL_MS = 100
OPEN_MS = 60_000
"""The duration of a fault until the sequence heals it."""
TARGETING_ATTEMPTS = 40

Ticks = Iterator[None]
"""A part of a sequence. It yields once for each tick that it takes."""


class StepSequence:
    """The steps of one branch. `used` collects the names of the actions that it takes."""

    def __init__(
        self,
        injector: TickedInjector,
        observer: FeatureObserver,
        actions: Sequence[Action],
        rng: random.Random,
        used: list[str],
    ) -> None:
        self._injector, self._observer, self._rng, self._used = injector, observer, rng, used
        self._targets = targets = Targets(injector)
        self._failover_ms = observer.failover_ms
        self._kinds = {action.kind for action in actions}
        self._actions, self._background = ActionSet(actions, {}, rng), group_background_actions(actions)
        self._triggers = {a.roles[0]: a.steps for a in actions if a.kind == "crash-at"}
        self._weights = {
            name: weight * rng.choice(EMPHASES)
            for name, weight in PRIMITIVE_WEIGHTS.items()
            if PRIMITIVES[name].kind in self._kinds
        } | {"": OTHER_WEIGHT}
        duties = list_duties(targets.topology)
        self._duty = self._choose(duties) if duties else ""
        self._active: list[int] = []
        """The positions of the faults that steps may heal, oldest first."""
        self._failed: list[str] = []
        self._has_just_healed = False
        self.has_exposed_state = False
        """True after a takeover or a long wait, which give clients the chance to see damage."""

    def play(self, *, is_first: bool) -> Ticks:
        """Play a whole sequence from a healthy cluster, or a short one that takes over the active faults."""
        rng = self._rng
        holds = list_holds(self._injector)
        for position in [each for each in self._injector.injected_ms if each not in holds]:
            self._injector.end_fault(position, after_ms=OPEN_MS)
            if rng.random() < ADOPT_PROBABILITY:
                self._active.append(position)
        began_ms, self._has_just_healed = self._injector.now_ms, not is_first
        backgrounds = [
            name
            for name in self._background
            if rng.random() < BACKGROUND_PROBABILITIES[name] * (1 if is_first else LATER_BACKGROUND_FACTOR)
        ]
        for name in backgrounds:
            self._start_background(name)
        if backgrounds:
            # A split is no background for the minority, so both sides get the time to reorganize and to write.
            settled_ms = self._failover_ms + 2 * GRACE_MS
            yield from self._sleep(
                settled_ms if SPLIT in backgrounds else draw_log_uniform(rng, 200, GRACE_MS)
            )
        steps = rng.choice(FIRST_STEP_COUNTS if is_first else STEP_COUNTS)
        for _ in range(steps):
            while rng.random() < HEAL_PROBABILITIES[min(len(self._active), len(HEAL_PROBABILITIES) - 1)]:
                yield from self._heal()
            yield from self._fail()
        if not steps:
            yield from self._dwell()
        elif rng.random() < TAKEOVER_PROBABILITY:
            yield from self._force_takeover()
        if backgrounds:
            yield from self._sleep(began_ms + self._failover_ms + 2 * GRACE_MS - self._injector.now_ms)

    def aggravate(self, until_ms: int) -> Ticks:
        """Hinder a node that an earlier fault has hit, while the faults that are already scheduled go on."""
        targets = self._targets
        nodes = [*targets.select("previous"), *targets.select("faulty"), *targets.select("healed")]
        node = self._rng.choice(nodes) if nodes else ""
        self._start(*self._choose_fault(node, ("partition", "slow", "pause")), is_background=True)
        yield from self._sleep(until_ms - self._injector.now_ms)

    def _start_background(self, group: str) -> None:
        actions = ActionSet(self._background[group], {}, self._rng)
        for _ in range(TARGETING_ATTEMPTS):
            name, fault = actions.choose_fault(0)
            if group != SPLIT or self._targets.leaves_holder_in_minority(fault.selector.split("+")):
                break
        self._start(name, fault, is_background=True)

    def _fail(self) -> Ticks:
        holder = self._get_holder()
        node = self._choose_target(holder)
        name, fault = self._choose_fault(node, self._kinds)
        self._start(name, fault)
        self._has_just_healed = False
        if (node := fault.selector) in self._targets.roles:
            self._failed += [node] * (DATA_LOSS_WEIGHT if fault.kind == "power" else 1)
        if fault.kind in ("kill", "power", "stop") and self._rng.random() < RESTART_PROBABILITY:
            yield from self._sleep(draw_log_uniform(self._rng, *RESTART_MS))
            yield from self._heal(self._active[-1], settle_ms=self._failover_ms)
        elif node == holder:
            yield from self._pace(lambda: self._get_holder() not in ("", holder))
        else:
            yield from self._pace(lambda: self._targets.holds(Condition("behind", of=node, count=WRITES)))

    def _heal(self, position: int | None = None, *, settle_ms: int = 0) -> Ticks:
        """End a fault, and wait for its nodes to catch up. `settle_ms` is for a restart that is not yet noticed."""
        position = self._rng.choice(self._active) if position is None else position
        self._active.remove(position)
        self._end(position)
        self._has_just_healed = True
        yield from self._pace(self._has_caught_up(self._injector.faults[position].selector, settle_ms))

    def _force_takeover(self) -> Ticks:
        """Heal the steps, let a node that has failed catch up, and stop its peers until it has taken over."""
        kinds = [kind for kind in ("stop", "kill") if kind in self._kinds]
        role = self._targets.roles.get(self._get_holder())
        failed = [node for node in self._failed if self._targets.roles[node] == role]
        if not kinds or not failed:
            return
        node = self._rng.choice(failed)
        while self._active:
            self._end(self._active.pop())
        yield from self._wait(self._has_caught_up(node, 0), self._failover_ms + GRACE_MS)
        if self._get_holder() != node and (peers := self._targets.list_peers(node)):
            kind, self.has_exposed_state = self._rng.choice(kinds), True
            self._start("force a takeover", Fault(at_ms=0, kind=kind, selector="+".join(peers)))
            yield from self._wait(lambda: self._get_holder() == node, self._failover_ms + GRACE_MS)

    def _choose_target(self, holder: str) -> str:
        targets = self._targets
        faulty = targets.select("faulty")
        servers = [name for name, role in targets.roles.items() if role != CLIENT]
        candidates = {
            "holder": [holder] if holder else [],
            "peer": [
                node for node in (targets.list_peers(holder) if holder else servers) if node not in faulty
            ],
            "": [""],
            PROGRAM: targets.hosts.get(PROGRAM, []),
        }
        for past in ("previous", "healed", "former-leader"):
            candidates[past] = [node for node in targets.select(past) if node in servers]
        weights = TARGET_WEIGHTS | ({"healed": JUST_HEALED_WEIGHT} if self._has_just_healed else {})
        weights[PROGRAM] = PROGRAM_WEIGHT
        return self._rng.choice(candidates[self._choose({k: w for k, w in weights.items() if candidates[k]})])

    def _choose_fault(self, node: str, kinds: Collection[str]) -> tuple[str, Fault]:
        """Return a primitive or another action at the node, or any action if `node` is empty."""
        rng, role = self._rng, self._targets.roles.get(node, CLIENT)
        weights = {k: w for k, w in self._weights.items() if not k or PRIMITIVES[k].kind in kinds}
        if role in (CLIENT, PROGRAM):
            weights = {"": 1.0}
        elif self._targets.get_power_victim(node) != node:
            weights.pop("power", None)
        if name := self._choose(weights):
            kind, params = PRIMITIVES[name].kind, dict(PRIMITIVES[name].params)
            if kind == "partition":
                params["how"] = rng.choice(("drop", "reject", "hold"))
            if kind == "power":
                params["torn"] = rng.random() < 0.7
            elif self._triggers.get(role) and rng.random() < TRIGGER_PROBABILITY:
                params |= {"step": rng.choice(self._triggers[role]), "wait_ms": WRITES_MS}
            return f"{name} {role}", Fault(at_ms=0, kind=kind, selector=node, params=params)
        for _ in range(TARGETING_ATTEMPTS):
            name, fault = self._actions.choose_fault(0)
            if node in ("", fault.selector) and fault.kind in kinds:
                break
        return name, fault

    def _start(self, name: str, fault: Fault, *, is_background: bool = False) -> None:
        """Start a fault now. It lasts until the sequence or the branch ends it."""
        injector = self._injector
        params = dict(fault.params)
        if fault.kind == "slow" or is_background:
            # A delay that waits for a protocol step cannot be ended early, and a background need not be exact.
            params = {key: value for key, value in params.items() if key not in ("step", "wait_ms")}
        if fault.kind == "crash-at" and is_background:
            return  # `_choose_fault` found no action of the wanted kinds
        selector = self._targets.get_power_victim(fault.selector) if fault.kind == "power" else fault.selector
        if not is_background:
            self._active.append(len(injector.faults))
        injector.faults.append(
            msgspec.structs.replace(
                fault, at_ms=injector.now_ms, duration_ms=OPEN_MS, selector=selector, params=params
            )
        )
        self._used.append(name)

    def _end(self, position: int) -> None:
        injector = self._injector
        if position in injector.injected_ms:
            injector.end_fault(position)
        elif injector.faults[position].duration_ms == OPEN_MS:
            # The fault still waits for its protocol step.
            injector.faults[position] = msgspec.structs.replace(
                injector.faults[position], duration_ms=RESTART_MS[1]
            )

    def _pace(self, has_effect: Callable[[], bool]) -> Ticks:
        """Wait before the next step: hardly at all, until a node reacts, until the effect, or well beyond it."""
        rng, observer = self._rng, self._observer
        pace, limit_ms = self._choose(PACES), self._failover_ms + GRACE_MS
        yield from self._sleep(draw_log_uniform(rng, *AT_ONCE_MS) if pace == "at once" else POLL_MS)
        if pace == "reaction":
            for _ in range(rng.choice((1, 1, 2, 3))):
                if not (yield from self._wait(lambda: bool(observer.event_nodes), limit_ms)):
                    return
        elif pace != "at once":
            can_interrupt = rng.random() < INTERRUPT_PROBABILITY
            yield from self._wait(
                lambda: (can_interrupt and observer.is_message_late) or has_effect(), limit_ms
            )
            if pace == "dwell":
                yield from self._dwell()
            elif not observer.is_message_late and rng.random() < 0.5:
                yield from self._wait(
                    lambda: self._targets.holds(Condition("writes", count=WRITES)), WRITES_MS
                )

    def _dwell(self) -> Ticks:
        self.has_exposed_state = True
        return self._sleep(round(self._rng.uniform(1, 2.5) * max(self._failover_ms, GRACE_MS)))

    def _has_caught_up(self, selector: str, settle_ms: int) -> Callable[[], bool]:
        # A node that restarts quickly is listed as in sync until its old process is missed.
        earliest_ms, condition = self._injector.now_ms + settle_ms, Condition("caught-up", of=selector)
        return lambda: self._injector.now_ms >= earliest_ms and self._targets.holds(condition)

    def _wait(self, holds: Callable[[], bool], limit_ms: int) -> Generator[None, None, bool]:
        """Wait for at least one tick until `holds` is true. Return False if the time is up first."""
        injector = self._injector
        deadline_ms = injector.now_ms + limit_ms
        while injector.now_ms < deadline_ms:
            yield
            if (self._observer.event_nodes or injector.now_ms % POLL_MS == 0) and holds():
                return True
        return False

    def _sleep(self, duration_ms: int) -> Ticks:
        until_ms = self._injector.now_ms + duration_ms
        while self._injector.now_ms < until_ms:
            yield

    def _get_holder(self) -> str:
        return next(iter(self._targets.select(self._duty)), "") if self._duty else ""

    def _choose(self, weights: dict[str, float]) -> str:
        return self._rng.choices(list(weights), list(weights.values()))[0]
