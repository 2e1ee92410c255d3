"""The scenarios of the checklist, which follow from a project's services and from its observed links.

A scenario applies one kind of fault to one target several times, because most windows in which a fault does
harm are short. Its name is `FAULT:SERVICE` or `FAULT:CLIENT:SERVER`.

A *round* is several scenarios that strike during the same run of the tests, and are verified together. In a
schedule, their faults have the same number.
"""

from __future__ import annotations

import itertools
import random
import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from fnmatch import fnmatchcase
from typing import Any

import msgspec

from ..api.schedule import Fault, ScenarioStep, Schedule
from .project.model import TESTS

LONG_FAULT_MS = (10_000, 30_000)
"""The range of durations with which a budget repeats a fault."""
COMBINED_FAULT_MS = 2_000


class Strike(msgspec.Struct, frozen=True):
    duration_ms: int
    params: Mapping[str, Any] = {}


class FaultType(msgspec.Struct, frozen=True, kw_only=True):
    """A column of the matrix."""

    kind: str
    """The fault kind that implements it."""
    phrase: str
    """Describes it in the past tense. `target` is the service or the server of the link."""
    strikes: tuple[Strike, ...]
    on_links: bool = False


_BRIEF_AND_LONG = (Strike(300), Strike(300), Strike(2_500))
FAULT_TYPES: Mapping[str, FaultType] = {
    "kill": FaultType(kind="kill", phrase="{target} was killed", strikes=(Strike(0),) * 4),
    "lose-responses": FaultType(
        kind="lose-responses",
        phrase="responses from {target} to {client} were lost",
        # If all responses are lost, a client never gets past the handshake of a new connection.
        strikes=(Strike(200), Strike(500, {"share": 0.25}), Strike(500, {"share": 0.25})),
        on_links=True,
    ),
    "cut": FaultType(
        kind="cut-link",
        phrase="the link from {client} to {target} was cut",
        strikes=_BRIEF_AND_LONG,
        on_links=True,
    ),
    "restart": FaultType(kind="stop", phrase="{target} was restarted gracefully", strikes=(Strike(0),) * 3),
    "reset": FaultType(
        kind="reset-connections",
        phrase="the connections from {client} to {target} were reset",
        strikes=(Strike(50),) * 3,
        on_links=True,
    ),
    "pause": FaultType(kind="pause", phrase="{target} was paused", strikes=_BRIEF_AND_LONG),
    "delay": FaultType(
        kind="delay-link",
        phrase="responses from {target} to {client} were delayed",
        strikes=(Strike(1_000, {"latency_ms": 200}), Strike(3_000, {"latency_ms": 2_500})),
        on_links=True,
    ),
    "power": FaultType(kind="power", phrase="{target} lost power", strikes=(Strike(0),) * 3),
}
"""In the order in which they are tried, so that a short budget covers the most damaging ones."""
_BY_KIND = {each.kind: each for each in FAULT_TYPES.values()}


class Target(msgspec.Struct, frozen=True, order=True):
    """A service, or the link from `client` to a service."""

    node: str
    client: str = ""

    def __str__(self) -> str:
        return f"{self.client} → {self.node}" if self.client else self.node


class Scenario(msgspec.Struct, frozen=True):
    """`fault_type` and `target` are the cell of the matrix. Scenarios that a budget adds have none."""

    name: str
    faults: tuple[Fault, ...]
    fault_type: str = ""
    target: Target | None = None
    members: tuple[Scenario, ...] = ()
    """The scenarios of a round."""

    @property
    def needs_power(self) -> bool:
        return any(fault.kind == "power" for fault in self.faults)


def get_target(fault: Fault) -> Target:
    return Target(fault.selector, fault.params.get("client", ""))


def name_scenario(fault_type: str, target: Target) -> str:
    return ":".join(filter(None, [fault_type, target.client, target.node]))


def name_cause(cause: str, scenario: str) -> str:
    """Return the part of a failure's signature that follows its kind, such as `1@kill.worker`."""
    return cause + "@" + re.sub(r"[^\w-]", ".", scenario)


def describe_faults(faults: Iterable[Fault]) -> str:
    """Describe the faults of a scenario in the past tense, such as "`worker` was killed"."""
    phrases = []
    for fault in faults:
        target = get_target(fault)
        client = "the tests" if target.client == TESTS else f"`{target.client}`"
        phrase = _BY_KIND[fault.kind].phrase.format(target=f"`{target.node}`", client=client)
        seconds = (fault.duration_ms or 0) // 1000
        phrases.append(f"{phrase} for {seconds} s" if seconds * 1000 >= LONG_FAULT_MS[0] else phrase)
    return " and ".join(dict.fromkeys(phrases))


def is_selected(name: str, patterns: Iterable[str]) -> bool:
    """Return True if a pattern matches the scenario's name, its fault, or one of its services."""
    return any(fnmatchcase(part, pattern) for pattern in patterns for part in (name, *name.split(":")))


def plan_scenario(fault_type: str, target: Target, test_seconds: float, seed: int) -> Scenario:
    """Return a scenario whose strikes are spread at random over one run of the tests."""
    name = name_scenario(fault_type, target)
    strikes = FAULT_TYPES[fault_type].strikes
    rng = random.Random(f"{seed}:{name}")
    longest_gap_ms = max(test_seconds, 1) * 1000 / len(strikes)
    faults = tuple(
        Fault(
            at_ms=0,
            kind=FAULT_TYPES[fault_type].kind,
            selector=target.node,
            duration_ms=strike.duration_ms,
            params=({"client": target.client} if target.client else {}) | dict(strike.params),
            scenario=ScenarioStep(name=name, number=0, delay_ms=int(rng.uniform(0, longest_gap_ms))),
        )
        for strike in strikes
    )
    return Scenario(name, faults, fault_type, target)


def form_rounds(scenarios: Sequence[Scenario], alone: Collection[str] = ()) -> list[Scenario]:
    """Combine the scenarios that apply the same fault to links with different clients and servers.

    Any other fault might cure the damage of the one beside it, by restarting a service or by making the
    same client reconnect. The scenarios named in `alone` join no round.
    """
    rounds: list[list[Scenario]] = []
    for scenario in scenarios:
        open_rounds = (each for each in rounds if each[0].name not in alone and scenario.name not in alone)
        members = next(
            (each for each in open_rounds if all(_can_share(scenario, other) for other in each)), None
        )
        if members is None:
            rounds.append([scenario])
        else:
            members.append(scenario)
    return [join_scenarios(members) for members in rounds]


def _can_share(one: Scenario, other: Scenario) -> bool:
    if not (one.target and other.target and one.target.client and one.fault_type == other.fault_type):
        return False
    return one.target.client != other.target.client and one.target.node != other.target.node


def join_scenarios(members: Sequence[Scenario]) -> Scenario:
    """Return the round of several scenarios, or the only one."""
    if len(members) == 1:
        return members[0]
    return Scenario(
        name=join_names(each.name for each in members),
        faults=tuple(fault for each in members for fault in each.faults),
        members=tuple(members),
    )


def join_names(names: Iterable[str]) -> str:
    """Return the name of a round or of a combination of scenarios."""
    return "+".join(names)


def split_name(name: str) -> list[str]:
    return name.split("+")


def split_rounds(scenarios: Iterable[Scenario]) -> list[Scenario]:
    return [member for each in scenarios for member in each.members or (each,)]


def generate_extras(passed: Sequence[Scenario], seed: int) -> Iterator[Scenario]:
    """Yield scenarios for a budget without end: pairs of faults that passed alone, and longer faults."""
    rng = random.Random(f"{seed}:extras")
    for is_pair in itertools.cycle([True, False]):
        first = rng.choice(passed)
        others = [each for each in passed if each.faults[0].selector != first.faults[0].selector]
        yield _combine(first, rng.choice(others)) if is_pair and others else _lengthen(first, rng)


def _combine(first: Scenario, second: Scenario) -> Scenario:
    name = join_names([first.name, second.name])
    faults = []
    for outer, inner in list(zip(first.faults, second.faults, strict=False))[-2:]:
        faults.append(_change(outer, name, until="next-fault", duration_ms=0))
        faults.append(_change(inner, name, delay_ms=0, duration_ms=COMBINED_FAULT_MS))
    return Scenario(name, tuple(faults))


def _lengthen(scenario: Scenario, rng: random.Random) -> Scenario:
    duration_ms = rng.randrange(LONG_FAULT_MS[0], LONG_FAULT_MS[1] + 1, 1000)
    name = f"{scenario.name}:{duration_ms // 1000}s"
    return Scenario(name, (_change(rng.choice(scenario.faults), name, duration_ms=duration_ms),))


def _change(fault: Fault, name: str, *, duration_ms: int, **step: Any) -> Fault:
    assert fault.scenario
    scenario = msgspec.structs.replace(fault.scenario, name=name, **step)
    return msgspec.structs.replace(fault, duration_ms=duration_ms, scenario=scenario)


def build_schedule(scenarios: Iterable[Scenario]) -> Schedule:
    faults = []
    for number, scenario in enumerate(scenarios):
        for fault in scenario.faults:
            assert fault.scenario
            step = msgspec.structs.replace(fault.scenario, number=number)
            faults.append(msgspec.structs.replace(fault, scenario=step))
    return Schedule(tuple(faults))


def list_supported_kinds() -> Collection[str]:
    return _BY_KIND.keys()
