"""Random histories and events in the formats of the workloads that have measures. No system runs."""

import random
from collections import defaultdict
from itertools import count

from chaos_harness.harness.api.history.history import HistoryWriter
from chaos_harness.harness.api.history.ops import NEMESIS
from chaos_harness.harness.api.node import NodeEvent

PARTITIONS = ("t/0", "t/1", "t/2")
NODES = ("n1", "n2", "n3", "n4")
COPIES = 2


class Run:
    """Interleaves clients at random. A client is a generator that yields from `call`."""

    def __init__(self, seed):
        self.rng = random.Random(seed)
        self.now = 0
        self.writer = HistoryWriter(None, self.tick)
        self.events, self.heals = [], []
        self.ids = count(1)
        self.logs = {name: [] for name in PARTITIONS}

    def tick(self):
        self.now += self.rng.randint(1, 50) * 10**6
        return self.now

    def chance(self, probability):
        return self.rng.random() < probability

    def emit(self, node, kind, **fields):
        self.events.append(NodeEvent(self.tick(), node, kind, fields))

    def call(self, process, f, key=None, asked=None, apply=dict, **extra):
        """Record an operation. `apply` takes effect during it, and returns the fields of its completion."""
        self.writer.append(process, "invoke", f, key=key, value=asked, extra=extra)
        yield
        done = {"type": "ok", "value": asked, **apply()}
        yield
        kind, value = done.pop("type"), done.pop("value")
        self.writer.append(process, kind, f, key=key, value=value, extra=extra | done)
        return kind

    def interleave(self, *clients):
        clients = list(clients)
        while clients:
            client = self.rng.choice(clients)
            if next(client, "done"):
                clients.remove(client)

    def write(self, f, key, value, apply, **extra):
        """Record a write by a process of its own. One in ten has an unknown outcome."""

        def respond():
            if self.chance(0.9):
                return apply()
            return (apply() and {} if self.chance(0.5) else {}) | {"type": "info"}

        yield from self.call(1000 + next(self.ids), f, key, value, respond, **extra)

    def produce(self):
        for _ in range(self.rng.randint(5, 20)):
            partition, value = self.rng.choice(PARTITIONS), f"v{next(self.ids)}"

            def append(partition=partition, value=value):
                self.logs[partition].append(value)
                return {"offset": len(self.logs[partition]) - 1}

            yield from self.write("send", partition, value, append, record_key=self.rng.choice("ab"))

    def fetch(self, positions, partitions, most=3, skips=0.0):
        records = []
        for name in partitions:
            positions[name] += self.chance(skips) and positions[name] + 1 < len(self.logs[name])
            offsets = range(positions[name], len(self.logs[name]))[: self.rng.randint(most // 4, most)]
            records += [[name, offset, self.logs[name][offset]] for offset in offsets]
            positions[name] += len(offsets)
        return records

    def finish(self, f, key=None, **fields):
        self.interleave(self.call(next(self.ids) + 1000, f, key, None, lambda: fields))

    def read_back(self):
        for name, log in self.logs.items():
            records = [[name, offset, value] for offset, value in enumerate(log)]
            self.finish("final-read", name, value=records, next=len(log), end=len(log), **{"from": 0})


def poll_logs(run, has_groups):
    positions = defaultdict(lambda: defaultdict(int))

    def consume(process, polls, most):
        def poll():
            own = PARTITIONS if has_groups else PARTITIONS[process::2]
            records = run.fetch(positions[process], own, most, skips=0.1 * has_groups)
            return {"value": records} | ({"group": f"g{process}"} if has_groups else {})

        for _ in range(polls):
            yield from run.call(process, "poll", apply=poll)

    run.interleave(run.produce(), run.produce(), consume(0, 9, 3), consume(1, 5, 3))
    run.interleave(consume(0, 1, 999), consume(1, 1, 999))
    run.read_back()


def process_in_group(run, f):
    positions, processed = defaultdict(int), []

    def work():
        process, owned = next(run.ids), set()
        for _ in range(run.rng.randint(3, 12)):

            def turn(owned=owned):
                name = run.rng.choice(PARTITIONS)
                moves = [[run.tick() / 1e6, "-" if name in owned else "+", [name]]] if run.chance(0.5) else []
                owned.symmetric_difference_update([name] if moves else [])
                records = run.fetch(positions, sorted(owned))
                processed.extend(records)
                if records and run.chance(0.2):
                    positions[records[0][0]] = records[0][1]
                fate = run.rng.choice([{}] * 12 + [{"type": "info"}, {"fenced": True}])
                return {"value": records, "generation": 1, "assigned": sorted(owned), "moves": moves, **fate}

            if (yield from run.call(process, f, apply=turn, plan="work")) == "info":
                process, owned = next(run.ids), set()

    run.interleave(run.produce(), work(), work(), work())
    run.finish("effects" if f == "consume" else "rows", value=processed, reached=True)
    run.read_back()


def compact(run):
    run.interleave(*(run.write("put", "k", f"k={n}", dict) for n in range(run.rng.randint(1, 20))))
    for hidden in ({}, {}, run.rng.choice([{}, {"t/0": 1}])):
        run.finish(
            "view", "fresh", value={}, reached=True, records=run.rng.randint(1, 9), hidden=hidden, ends={}
        )


def use_registers(run, last_read):
    values = {"a": [None], "b": [None]}

    def read(key):
        if run.chance(0.2):
            run.emit("n1", run.rng.choice(["read-repair", "write-back"]), key=key, blocking=True)
        return {"value": run.rng.choice(values[key][-2:])}

    def client(process):
        for _ in range(12):
            key, value = run.rng.choice("ab"), next(run.ids)
            if run.chance(0.5):
                yield from run.call(process, "read", key, apply=lambda key=key: read(key))
            else:
                yield from run.write("write", key, value, lambda k=key, v=value: values[k].append(v) or {})

    run.emit("n1", "cell-kept", key="a", holds="0")
    run.interleave(*map(client, range(3)))
    for key in values:
        run.finish(last_read, key, **read(key))


def keep_siblings(run):
    siblings = []

    def client(process):
        seen = []

        def get():
            seen[:] = siblings
            return {"value": list(siblings)}

        for _ in range(10):
            value, saw = next(run.ids), list(seen) if run.chance(0.8) else []

            def put(value=value, saw=saw):
                siblings[:] = [value, *(each for each in siblings if each not in saw and run.chance(0.7))]
                return {}

            yield from (
                run.write("put", "x", value, put, saw=saw)
                if run.chance(0.6)
                else run.call(process, "get", "x", apply=get)
            )

    run.interleave(*map(client, range(3)))
    run.finish("final-get", "x", value=siblings)


def converge(run):
    stored = {node: {} for node in NODES[:COPIES]}

    def keep(node, key, value):
        stored[node][key] = value
        run.emit(node, "cell-kept", key=key, holds=value)

    for number in range(40):
        node, key = run.rng.choice(sorted(stored)), run.rng.choice("abc")
        if run.chance(0.1):
            for f, kind in ((f, kind) for f in ("kill", "restart") for kind in ("invoke", "ok")):
                run.writer.append(NEMESIS, kind, f, value={"fault": number, "targets": [node]})
            run.heals.append(run.now)
            stored[node] = {name: value for name, value in stored[node].items() if run.chance(0.7)}
            run.emit(node, "cells-reloaded", cells=dict(stored[node]))
        else:
            keep(node, key, run.rng.choice("12"))
            run.emit(node, "hint-replayed", target=node) if run.chance(0.2) else None
    for key in "abc":
        for node in stored if run.chance(0.9) else ():
            keep(node, key, "3")
            run.emit(node, "merkle-repair", peer=node, cells=run.rng.randint(1, 3))
    for key in "abc":
        run.finish("replicas", key, value={node: values.get(key) for node, values in stored.items()})


def place_keys(run):
    def agree(epoch, members):
        fields = {"stage": "stable", "vnodes": 1, "change": "", "subject": "", "coming": {}, "dropped": 0}
        run.emit("n1", "ring-changed", epoch=epoch, members=dict.fromkeys(members, ()), **fields)

    agree(1, NODES[:3])
    holders = {f"k{n}": run.rng.sample(NODES[:3], COPIES) for n in range(run.rng.randint(1, 12))}
    for key, nodes in holders.items():
        for node in nodes:
            run.emit(node, "cell-kept", key=key, holds="1")
    if run.chance(0.5):
        for key in run.rng.sample(sorted(holders), len(holders) // 2):
            run.emit("n4", "cell-kept", key=key, holds="1")
            run.emit(holders[key][0], "cell-kept", key=key, holds="")
        agree(2, NODES)


GENERATORS = {
    "group": lambda run: process_in_group(run, "consume"),
    "rebalance-storm": lambda run: process_in_group(run, "consume"),
    "sink": lambda run: process_in_group(run, "sink"),
    "slow-consumer": lambda run: poll_logs(run, has_groups=True),
    "fanout": lambda run: poll_logs(run, has_groups=True),
    "hot-key": lambda run: poll_logs(run, has_groups=False),
    "keyed-order": lambda run: poll_logs(run, has_groups=False),
    "compacted-kv": compact,
    "register": lambda run: use_registers(run, "read"),
    "session": lambda run: use_registers(run, "final-read"),
    "siblings": keep_siblings,
    "convergence": converge,
    "write-once": place_keys,
}
