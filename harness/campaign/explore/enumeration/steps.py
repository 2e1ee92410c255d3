"""The primitive steps, their targets, and the rules by which one step can follow others.

Targets are roles instead of node names, so sequences that differ only in node names are the same sequence.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

MAX_STEPS = 8
HEAL, WRITE, ADMIN = "heal", "write", "admin"


class Primitive(NamedTuple):
    """An action on a node. `text` describes it, with `{}` for the target."""

    kind: str
    text: str
    params: Mapping[str, Any] = {}
    disables: bool = False
    """True if the node can no longer take part in a quorum."""
    stops: bool = False
    """True if the node's process does nothing until the step is healed."""
    lasts: bool = True
    """False if there is nothing to heal."""


def _cut(direction: str, text: str) -> Primitive:
    return Primitive("partition", text, {"shape": "isolate", "direction": direction}, disables=True)


PRIMITIVES: Mapping[str, Primitive] = {
    "isolate": _cut("both", "isolate {} from the other nodes"),
    "cut-peers": Primitive("partition", "cut {} off from the nodes of its role", {"shape": "peers"}, True),
    "kill": Primitive("kill", "kill {}", disables=True, stops=True),
    "power": Primitive("power", "cut the power of {}", disables=True, stops=True),
    "pause": Primitive("pause", "pause {}", disables=True, stops=True),
    "cut-out": _cut("out", "drop the messages from {} to the other nodes"),
    "cut-in": _cut("in", "drop the messages from the other nodes to {}"),
    "slow-in": Primitive("slow", "gradually delay the messages to {}", {"direction": "in", "to": "all"}),
    "slow-out": Primitive("slow", "gradually delay the messages from {}", {"direction": "out", "to": "all"}),
    "stop": Primitive("stop", "shut down {}", disables=True, stops=True),
    "clock": Primitive("clock", "move the clock of {} a minute ahead", {"offset_ms": 60_000}),
    "hand-over": Primitive("hand-over", "transfer the leadership of {}", lasts=False),
    ADMIN: Primitive(ADMIN, "run the admin action '{action}' at {}", lasts=False),
}
TARGETS: Mapping[str, str] = {
    "leader": "the leader",
    "follower": "a follower",
    "any": "a healthy node",
    "all": "all nodes",
    "previous": "the same node",
    "healed": "the node that has just caught up",
    "former-leader": "the former leader",
    "most-behind": "the node that is furthest behind",
}


class Step(NamedTuple):
    """A primitive at a target, `heal`, which undoes the oldest active step, or `write`, a burst of writes."""

    name: str
    target: str = ""
    action: str = ""
    """The name of the admin action."""

    def describe(self) -> str:
        if self.name == HEAL:
            return "undo the oldest active fault"
        if self.name == WRITE:
            return "wait for many writes"
        return PRIMITIVES[self.name].text.format(TARGETS[self.target], action=self.action)


Steps = tuple[Step, ...]


class Repertoire(NamedTuple):
    """The steps that the search may take on one cluster."""

    nodes: int
    primitives: tuple[Step, ...]
    """The steps that the test supports, without targets."""
    subject: str | None
    """The partition or group whose leader is targeted, or None if the system reports no leaders."""


def list_active(steps: Steps) -> list[Step]:
    """Return the steps whose faults are still active after the last step, oldest first."""
    active: list[Step] = []
    for step in steps:
        if step.name == HEAL:
            del active[:1]
        elif step.name != WRITE and PRIMITIVES[step.name].lasts:
            active.append(step)
    return active


def list_extensions(steps: Steps, repertoire: Repertoire) -> list[Steps]:
    """Return the sequences that add one primitive or burst to `steps`, possibly after healing.

    No sequence ends with `heal`, because every sequence is followed by the healing of all its faults.
    """
    active = list_active(steps)
    if len(steps) >= MAX_STEPS:
        return []
    extensions: list[Steps] = [(*steps, Step(WRITE))] if active and steps[-1].name != WRITE else []
    for start in [steps, (*steps, Step(HEAL))] if active else [steps]:
        extensions += [(*start, step) for step in _list_next_steps(start, repertoire)]
    return [each for each in extensions if len(each) <= MAX_STEPS]


def _list_next_steps(steps: Steps, repertoire: Repertoire) -> Iterator[Step]:
    active = list_active(steps)
    if any(step.target == "all" for step in active):
        return
    last = next((step for step in reversed(steps) if step.name != WRITE), None)
    for target in _list_targets(steps, last, repertoire):
        for step in repertoire.primitives:
            if _is_useful(step, target, last, steps, repertoire):
                yield step._replace(target=target)


def _list_targets(steps: Steps, last: Step | None, repertoire: Repertoire) -> Iterator[str]:
    active = list_active(steps)
    disabled = sum(PRIMITIVES[step.name].disables and step.target != "previous" for step in active)
    if last is not None:
        yield "healed" if last.name == HEAL else "previous"
    if repertoire.nodes == 1:
        yield from ["all"] if last is None else []
        return
    if repertoire.subject is None:
        yield from ["any"] if len(active) < repertoire.nodes else []
    else:
        # Unless the last step has replaced the leader, `leader` would be another name for `previous`.
        is_same = last is not None and last.target == "leader" and not replaces_leader(last)
        if not is_same and 2 * disabled < repertoire.nodes:
            yield "leader"
        if len(active) < repertoire.nodes - 1:
            yield "follower"
        if any(replaces_leader(step) for step in steps[:-2]):
            yield "former-leader"
    if sum(step.name in PRIMITIVES and PRIMITIVES[step.name].disables for step in steps) > 1:
        yield "most-behind"
    yield "all"


def _is_useful(step: Step, target: str, last: Step | None, steps: Steps, repertoire: Repertoire) -> bool:
    """Return False for a step that would change nothing, or that the system need not survive."""
    primitive = PRIMITIVES[step.name]
    if step.name == "power" and (
        any(each.name == "power" for each in steps) or (target == "all" and repertoire.nodes > 1)
    ):
        return False
    if target == "all" and repertoire.nodes > 1:
        return step.name in ("kill", "stop")
    if step.name == "hand-over":
        return target == "leader" or (target == "previous" and last is not None and last.target == "leader")
    if target == "previous" and last is not None:
        before = PRIMITIVES[last.name]
        is_covered = last.name == "isolate" and primitive.kind in ("partition", "slow")
        return not (before.stops or is_covered or (step.name, step.action) == (last.name, last.action))
    return True


def replaces_leader(step: Step) -> bool:
    """Return True if the cluster is expected to choose another leader after this step."""
    return step.target == "leader" and (step.name == "hand-over" or PRIMITIVES[step.name].disables)
