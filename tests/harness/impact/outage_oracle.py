"""Compares the outages that chaos measures with the true ones of a generated store.

    python tests/harness/impact/outage_oracle.py FIRST_SEED COUNT

prints each violated property, and the counts. It runs with release 0.14 too. A process slows down as its
heap grows, so give each at most a few hundred seeds.
"""

import random
import sys
from collections import Counter
from importlib.metadata import EntryPoint
from typing import NamedTuple
from unittest.mock import patch

from sharded_store import PLACEMENTS, Design, Store, Trouble, World

from chaos_harness import check_limits
from chaos_harness.harness.api import registry
from chaos_harness.harness.api.schedule import Fault, Schedule
from chaos_harness.harness.api.spec import Spec
from chaos_harness.harness.run.execution.execute import execute_spec

RUN_S = 14
TOLERANCE_S = 0.15
"""The time that a request or a restart takes."""
WORKLOADS = ("register", "write-once", "counter", "kv-delete", "kv-delete-once", "session")
FAULTS = ("kill", "pause", "partition")
SYMPTOMS = ("hangs", "refuses", "errors", "read-only")
HARMLESS = (("clock", {"offset_ms": 1}), ("slow", {"latency_ms": 1}), ("slow", {"latency_ms": 20}))


class Down(NamedTuple):
    """A true outage, in seconds since the start of the workload."""

    shards: frozenset[int]
    start_s: float
    end_s: float
    cause: str
    """The kind of fault, or the symptom of a shard's own trouble."""

    def stops(self, kind):
        return kind == "writes" or self.cause != "read-only"


class Example(NamedTuple):
    design: Design
    spec: Spec
    troubles: list[Trouble]
    downs: list[Down]


def draw_example(seed):
    rng = random.Random(seed)
    design = _draw_design(rng)
    faults, troubles, downs = [], [], []

    # Each failure is a fault at a node, or a shard's own trouble, of which chaos knows nothing.
    is_injected = rng.random() < 0.6
    for start_s, end_s in _draw_times(rng):
        shard = 0 if design.placement == "prefix" or rng.random() < 0.3 else rng.randrange(len(design.owners))
        if not is_injected:
            symptom, shards = rng.choice(SYMPTOMS), frozenset({shard})
            troubles.append(Trouble(shards, start_s, end_s, symptom))
            downs.append(Down(shards, start_s, end_s, symptom))
            continue

        node, kind = design.owners[shard], rng.choice(FAULTS)
        params = {"shape": "clients"} if kind == "partition" else {}
        faults.append(_make_fault(kind, f"n{node + 1}", start_s, end_s, params))
        shards = frozenset(number for number, owner in enumerate(design.owners) if owner == node)
        # Without the node, its shards are still served if any node can, or if a proxy can still reach it.
        if design.routing == "any" or (design.routing, kind) == ("proxy", "partition"):
            continue
        if design.timeout_s == 1.5 and end_s - start_s > 4:
            troubles.append(Trouble(shards, start_s + 2, end_s + 1, "moved"))
            end_s = start_s + 2
        downs.append(Down(shards, start_s, end_s, kind))

    if rng.random() < 0.5:
        kind, params = rng.choice(HARMLESS)
        start_s = rng.choice([0.5, *(down.start_s for down in downs)])
        faults.append(_make_fault(kind, "clients", start_s, RUN_S - 1, params))
    if not faults and not downs and rng.random() < 0.7:
        # A fault that stops only the clients is no outage of the store.
        faults.append(_make_fault(rng.choice(FAULTS), "clients", 3, 3 + rng.uniform(0.5, 6), {}))

    spec = Spec(
        system="sharded",
        workload=rng.choice(WORKLOADS),
        nodes=design.nodes,
        rate=rng.choice((3, 10, 20, 20)),
        concurrency=rng.choice((3, 5, 10)),
        time_limit_ms=RUN_S * 1000,
        seed=seed,
        schedule=Schedule(faults=tuple(sorted(faults, key=lambda fault: fault.at_ms))),
        # The bounds must hold without probes too, but only probes show that an idle store is up.
        settings={"probe.interval.ms": 0} if downs and rng.random() < 0.1 else {},
    )
    return Example(design, spec, troubles, downs)


def _draw_design(rng):
    nodes = rng.choice((2, 3, 3, 4, 5))
    # Like a large ring, a store of 40 shards has more of them than there are probes.
    shards = rng.choice((1, 2, 3, 3, 4, 5, 6, 8, 8, 40))
    return Design(
        nodes=nodes,
        owners=tuple(rng.randrange(nodes) for _ in range(shards)),
        placement=rng.choice(("hash", "hash", *PLACEMENTS)),
        lists_probe_keys=rng.random() < (0.6 if shards == 40 else 0.25),
        routing=rng.choice(("direct", "direct", "proxy", "any")),
        moves_on=rng.random() < 0.5,
        timeout_s=rng.choice((None, None, 1.5, 4)),
        names_node=rng.random() < 0.5,
    )


def _draw_times(rng):
    count = rng.choice((0, 1, 1, 1, 1, 2))
    if count == 2:
        return [
            (start_s, start_s + rng.uniform(1.5, 3)) for start_s in (rng.uniform(1, 2), rng.uniform(8, 9))
        ]
    return [(start_s := rng.uniform(1, 3), start_s + rng.uniform(1.5, 9)) for _ in range(count)]


def _make_fault(kind, selector, start_s, end_s, params):
    at_ms, duration_ms = round(start_s * 1000), round((end_s - start_s) * 1000)
    return Fault(at_ms=at_ms, duration_ms=duration_ms, kind=kind, selector=selector, params=params)


def run_example(example):
    """Run the example as `chaos test` does. Return the result, and the world with its log of attempts."""
    world = World(example.design, example.troubles)
    name = "ListingStore" if example.design.lists_probe_keys else "Store"
    plugins = {"sharded": EntryPoint("sharded", f"sharded_store:{name}", "chaos.systems")}
    with (
        patch.dict(registry._get_entry_points("systems"), plugins),
        patch.object(Store, "world", world, create=True),
    ):
        return execute_spec(example.spec, root=None).result, world


def _list_meetings(down, world):
    """Return the workload's requests that failed or waited for a second because of an outage."""
    return [
        attempt
        for attempt in world.attempts
        if attempt.host.startswith("client")
        and attempt.shard in down.shards
        and attempt.start_s < down.end_s - TOLERANCE_S
        and attempt.end_s > down.start_s + TOLERANCE_S
        and down.stops("reads" if attempt.verb == "get" else "writes")
        and (not attempt.has_succeeded or attempt.end_s - attempt.start_s > 1 + TOLERANCE_S)
    ]


def _is_visible(down, world):
    """Return True if a request met an outage, unless each that did could as well have gone to a dead proxy.

    That is so if the history names that proxy, or names none and the client had not been served during the
    fault. The same history then arises if all nodes serve all keys, where the limit must pass.
    """
    meetings = _list_meetings(down, world)
    if world.design.routing != "proxy" or down.cause not in FAULTS:
        return bool(meetings)
    if world.design.names_node:
        return any(met.node != world.design.owners[met.shard] for met in meetings)
    served = [one for one in world.attempts if one.has_succeeded and one.end_s - one.start_s < 1]
    return any(
        (one.host, one.verb == "get") == (met.host, met.verb == "get")
        and down.start_s + TOLERANCE_S < one.start_s < one.end_s < met.start_s
        for met in meetings
        for one in served
    )


def _measure_longest_s(down, world):
    """Return the length of an outage. After a partition, it lasts until TCP has retransmitted the requests.

    Without probes, it also lasts while the clients hang at the former node, or fail on the connections that
    the outage broke. Nothing else tries the shard then.
    """
    attempts = [one for one in world.attempts if one.shard in down.shards]
    ends = [down.end_s]
    if down.cause == "partition":
        ends += [one.end_s for one in attempts if one.start_s < down.end_s]
    if not any(one.host.startswith("chaos-probe") for one in world.attempts):
        later = (one.end_s for one in attempts if one.has_succeeded and one.start_s > down.end_s)
        served_s = min(later, default=RUN_S)
        ends += [
            one.end_s for one in attempts if one.start_s < (down.end_s if one.has_succeeded else served_s)
        ]
    return max(ends) - down.start_s


def _serves_no_client(example, world):
    """Return True if the workload's requests waited during a fault at a node, and none was served.

    Nothing then shows that their shards were up, so a limit may be unknown. It must not fail.
    """
    attempts = [one for one in world.attempts if one.host.startswith("client")]
    for fault in (fault for fault in example.spec.schedule.faults if fault.selector != "clients"):
        start_s, end_s = fault.at_ms / 1000, (fault.at_ms + fault.duration_ms) / 1000
        met = [one for one in attempts if start_s < one.start_s < end_s]
        is_served = any(one.has_succeeded and one.end_s < end_s for one in met)
        if not is_served and any(one.end_s - one.start_s > 1 for one in met):
            return True
    return False


def list_violations(example, result, world):
    """Yield the name of each property that a run violates, with the details."""
    for kind, option in (("writes", "max_write_outage"), ("reads", "max_read_outage")):
        downs = [down for down in example.downs if down.stops(kind)]
        longest_s = max((_measure_longest_s(down, world) for down in downs), default=0)
        met_s = max((down.end_s - down.start_s for down in downs if _is_visible(down, world)), default=0)
        if not example.downs:
            limit = check_limits(result, **{option: "1s"})
            if not (limit or (limit.verdict == "unknown" and _serves_no_client(example, world))):
                yield "false alarm", limit.reason
        if met_s and (limit := check_limits(result, **{option: met_s - 0.5})):
            yield "wrong pass", f"{kind} were down for {met_s:.1f} s, but: {limit.reason}"

        if (outage := getattr(result.impact, kind)) is not None:
            low, high = outage.bounds
            if low > longest_s + TOLERANCE_S:
                yield "lower bound", f"{kind} were down for {longest_s:.1f} s, not for {low} s"
            if high is not None and high < met_s - TOLERANCE_S:
                yield "upper bound", f"{kind} were down for {met_s:.1f} s, not for at most {high} s"


def main(first, count):
    counts = Counter()
    for seed in range(first, first + count):
        example = draw_example(seed)
        result, world = run_example(example)
        violations = dict(list_violations(example, result, world))
        for name, details in violations.items():
            print(f"seed {seed}: {name}: {details}", flush=True)

        longest_s = max((down.end_s - down.start_s for down in example.downs), default=0)
        met = [down for down in example.downs if _list_meetings(down, world)]
        hidden_s = max((down.end_s - down.start_s for down in met if not _is_visible(down, world)), default=0)
        cause = "by a fault" if any(down.cause in FAULTS for down in example.downs) else "without a fault"
        facts = {
            "examples": True,
            "failed": violations,
            "nothing down": not example.downs,
            f"outage {cause}": example.downs,
            "outage met": met,
            "met only like a dead proxy": hidden_s,
            "of which the limit passed": hidden_s and check_limits(result, max_outage=hidden_s - 0.5),
            f"run {result.verdict}": True,
            # Not a property: a store with unknown shards may have been down for longer than it was.
            f"undecided 3 s above an outage {cause}": longest_s
            and not check_limits(result, max_outage=longest_s + 3),
        }
        counts.update([*violations, *(name for name, is_true in facts.items() if is_true)])
    print(dict(counts))


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
