"""Small histories of correct clients and a concrete broker, which shares no code with the ideal one.

One response can be falsified, and the client then acts on it. Clients are generators that a seeded scheduler
interleaves at each `yield`.
"""

import itertools
import math
import random
from collections import defaultdict
from typing import NamedTuple

FINAL_READER = 99
TICK_NS = 1_000_000
ALL = 99


class Variant(NamedTuple):
    workload: str
    retention_ms: float = math.inf
    """0 stands for a limit on the size, which may remove any record."""
    isolation: str = "read_committed"


VARIANTS = {
    "produce": Variant("produce"),
    "size": Variant("produce", retention_ms=0),
    "age": Variant("produce", retention_ms=6),
    "txn": Variant("txn"),
    "uncommitted": Variant("txn", isolation="read_uncommitted"),
    "eos": Variant("eos"),
    "group": Variant("group"),
}


class _Entry(NamedTuple):
    value: str | None
    """None for a marker or a sentinel."""
    txn: str | None
    time_ns: int


def generate(variant, seed, lie=None):
    """Return the events and the number of responses. `lie` is the number of the response to falsify."""
    run = _Run(variant, seed, lie)
    run.execute()
    return run.events, next(run.responses)


class _Server:
    def __init__(self, variant, seed, lie):
        self.variant, self.events, self.responses = variant, [], itertools.count()
        self._lie, self._liar = lie, random.Random(f"{seed} {lie}")
        self.logs, self.starts = defaultdict(list), defaultdict(int)
        self.fates, self.offsets, self.producers, self.generation = {None: True}, {}, defaultdict(list), 0

    @property
    def now_ns(self):
        return len(self.events) * TICK_NS

    def respond(self, truth, *lies):
        return self._liar.choice(lies) if next(self.responses) == self._lie else truth

    def respond_number(self, truth, *lies):
        number = truth or 0
        return self.respond(truth, number + 1, number + 2, max(number - 1, 0), 0, *lies)

    def get_end(self, name):
        log, is_isolated = self.logs[name], self.variant.isolation == "read_committed"
        return next(
            (at for at, each in enumerate(log) if is_isolated and each.txn not in self.fates), len(log)
        )

    def append(self, name, value, txn=None):
        self.logs[name].append(_Entry(value, txn, self.now_ns))
        return len(self.logs[name]) - 1

    def read(self, name, positions, most):
        log, start = self.logs[name], max(positions[name], self.starts[name])
        every = [[name, at, each.value] for at, each in enumerate(log) if each.value and at >= start]
        committed = [record for record in every if self.fates.get(log[record[1]].txn)]
        visible = committed if self.variant.isolation == "read_committed" else every
        got = [record for record in visible if record[1] < self.get_end(name)][:most]
        shifted = [[name, at + 1, value] for _, at, value in got]
        got = self.respond(got, got[1:], got[:-1], got[::2], every, committed, shifted)
        positions[name] = got[-1][1] + 1 if got else positions[name]
        return got

    def expire(self, name, rng):
        limit_ns = self.now_ns - self.variant.retention_ms * 1e6
        old = self.respond(sum(each.time_ns <= limit_ns for each in self.logs[name]), len(self.logs[name]))
        self.starts[name] = max(self.starts[name], rng.randint(0, old))

    def init(self, key, who):
        for old in self.producers.pop(key, ()) if self.respond(True, False) else ():
            self.finish(f"{old}.0", False)
            self.finish(f"{old}.1", False)
        self.producers[key].append(who)

    def finish(self, txn, commits, consumed=()):
        if txn not in self.fates:
            self.fates[txn] = commits
            self.offsets.update(consumed if self.respond(commits, not commits) else ())
            for name in [name for name, log in self.logs.items() if any(each.txn == txn for each in log)]:
                self.append(name, None)

    def store(self, name, offset, generation):
        accepts = self.respond(generation == self.generation, True)
        self.offsets.update({name: offset} if self.respond(accepts, not accepts) else {})
        return "ok" if accepts else "refused"


class _Run(_Server):
    def __init__(self, variant, seed, lie):
        super().__init__(variant, seed, lie)
        self.rng, self.tasks, self.effects = random.Random(seed), [], []
        self.has_group = variant.workload in ("eos", "group")
        self.inputs = [f"input/{n}" for n in range(1 if self.has_group else self.rng.randint(1, 2))]
        self.tailed = ["output/0", "output/1"] if variant.workload == "eos" else self.inputs
        self.isolation = {"isolation": variant.isolation}

    def execute(self):
        roles = {
            "produce": [self.producer] * 2 + [self.consumer],
            "txn": [self.transactor] * 3,
            "eos": [self.producer] * 2 + [self.transactor] * 2 + [self.consumer],
            "group": [self.producer] * 2 + [self.member] * 2,
        }[self.variant.workload]
        for who, role in enumerate(roles):
            self.tasks.append(itertools.chain(self.pause(6 if role == self.producer else 14), role(who)))
        self.schedule()
        if self.has_group:
            self.schedule(roles[2](len(roles), drains=True))
        for name in dict.fromkeys(self.inputs + self.tailed):
            self.schedule(self.final_reader(name))
        for name in self.inputs * 2 if self.has_group else ():
            self.call("committed", {}, value=[[name, self.respond_number(self.offsets.get(name), None)]])
        if self.variant.workload == "group":
            self.call("effects", {}, value=self.effects, reached=True)

    def schedule(self, *clients):
        self.tasks += clients
        while self.tasks:
            if next(task := self.rng.choice(self.tasks), "done") == "done":
                self.tasks.remove(task)
            if self.variant.retention_ms < math.inf and self.rng.random() < 0.1:
                self.expire(self.rng.choice(self.inputs), self.rng)

    def pause(self, most):
        return range(self.rng.randint(0, most))

    def delay(self, action, *arguments):
        self.tasks.append(itertools.chain(self.pause(12), itertools.starmap(action, [arguments])))

    def emit(self, who, kind, f, **fields):
        self.events.append({"time": self.now_ns, "process": who, "type": kind, "f": f, **fields})

    def call(self, f, given, **result):
        self.emit(FINAL_READER, "invoke", f, **given)
        self.emit(FINAL_READER, "ok", f, **given, **result)

    def producer(self, who):
        rng = self.rng
        for number in range(rng.randint(1, 3)):
            name, kind = rng.choice(self.inputs), rng.choice(["ok"] * 6 + ["fail", "info"])
            values = [f"{who}:{number}{part}" for part in rng.choice(["a", "a", "ab"])]
            op = {"key": name, "value": values if values[1:] else values[0]}
            yield self.emit(who, "invoke", "send", **op)
            offsets = [None] * len(values)
            count = {"ok": len(values), "fail": 0, "info": rng.randrange(len(values))}[kind]
            for at in range(count):
                offsets[at] = self.respond_number(self.append(name, values[at]))
                yield
            kind = self.respond(kind, "fail")
            result = {"offsets": offsets} if values[1:] else {"offset": offsets[0]}
            yield self.emit(who, kind, "send", **op, **(result if count and kind != "fail" else {}))
            if kind == "info":
                if rng.random() < 0.6:
                    self.delay(self.append, name, values[count])
                return

    def consumer(self, who):
        positions, first = dict.fromkeys(self.tailed, 0), {"assigned": [[name, 0] for name in self.tailed]}
        for f in self.rng.choices(["poll", "poll", "end-offset"], k=self.rng.randint(1, 3)):
            yield from self.pause(6)
            yield self.emit(who, "invoke", f)
            if f == "poll":
                value = [
                    r for name in self.tailed for r in self.read(name, positions, self.rng.randint(1, 3))
                ]
                starts = [[name, self.respond_number(at)] for name, at in self.starts.items() if at]
                result, first = first | ({"log_start": starts} if starts else {}), {}
            else:
                value = [[p, self.respond_number(self.get_end(p), len(self.logs[p]))] for p in self.tailed]
                result = {}
            yield
            self.emit(who, "ok", f, value=value, **result, **self.isolation)

    def transactor(self, who, drains=False):
        rng, positions = self.rng, dict.fromkeys(self.inputs, 0)
        f, key = ("transfer", "0") if self.has_group else ("txn", rng.choice("01"))
        for number in range(1 if drains else rng.randint(1, 2)):
            txn, result = f"{who}.{number}", {}
            fate = rng.choice(["commit"] * 5 + ([] if drains else ["abort", "crash", "unanswered", "killed"]))
            op = {
                "key": key,
                "txn": txn,
                "claim": who,
                "plan": fate if fate in ("abort", "crash") else "commit",
            }
            sends = [["send", rng.choice(self.inputs), f"{txn}.{n}"] for n in range(rng.randint(1, 3))]
            steps = [rng.choice([["poll"], send, send]) for send in sends]
            op |= {"value": list(steps)} if f == "txn" else {}
            yield self.emit(who, "invoke", f, **op)
            if number == 0:
                self.init(key, who)
                result = (
                    self.resume(positions) if self.has_group else {"assigned": [[p, 0] for p in positions]}
                )
            if f == "transfer":
                inputs = self.read(self.inputs[0], positions, ALL if drains else rng.randint(1, 2))
                steps = [["send", *output] for output in list_outputs(inputs, txn)]
            kind = yield from self.transact(txn, fate, steps, positions, result)
            result |= {"value": steps, **self.isolation}
            if f == "transfer":
                outputs = [[p, *(sent if isinstance(sent, list) else (None, sent))] for _, p, sent in steps]
                result["value"] = {"inputs": inputs, "outputs": outputs}
                result |= self.resume(positions) if kind == "fail" else {}
            yield
            yield self.emit(who, kind, f, **(op if (fate, kind) == ("killed", "info") else op | result))
            if kind == "info":
                return

    def resume(self, positions):
        positions.update({name: self.respond_number(self.offsets.get(name, 0)) for name in positions})
        return {"resumed": [[*pair] for pair in positions.items()]}

    def transact(self, txn, fate, steps, positions, result):
        """Run a transaction, store its results in `steps` and `result`, and return its completion's type."""
        if not steps:
            result["outcome"] = "empty"
            return "ok"
        for at, (f, *sent) in enumerate(steps):
            yield
            if f == "poll":
                polled = {name: self.read(name, positions, 2) for name in self.inputs}
                steps[at] = [f, {name: [r[1:] for r in got] for name, got in polled.items() if got}]
            elif txn in self.fates:
                fate = "crash"
                break
            else:
                steps[at] = [f, sent[0], [self.respond_number(self.append(*sent, txn)), sent[1]]]
        yield from range(self.rng.choice([1, 1, 9]))
        if is_asked := fate not in ("abort", "crash"):
            result["commit_ns"] = self.now_ns
            yield
        kind = "info" if txn in self.fates else {"commit": "ok", "abort": "fail"}.get(fate, "info")
        commits = kind == "ok" or (is_asked and self.rng.random() < 0.6)
        ending = txn, self.respond(commits, not commits), dict(positions)
        if kind == "info":
            result["commit_asked"] = is_asked
            self.delay(self.finish, *ending)
        else:
            self.finish(*ending)
        result["outcome"] = {"ok": "committed", "fail": "aborted", "info": "unknown"}[kind]
        return kind

    def member(self, who, drains=False):
        rng, name = self.rng, self.inputs[0]
        for number in range(1 if drains else rng.randint(1, 3)):
            yield self.emit(who, "invoke", "consume", plan="drain" if drains else "work")
            result = {"commits": [], "member": f"m{who}", "assigned": [name]}
            if number == 0:
                generation = self.generation = self.generation + self.respond(1, 0)
                fetched = self.respond_number(self.offsets.get(name), None)
                positions = {name: fetched or 0}
                result["resumed"] = [[name, fetched, positions[name]]]
            self.effects += (got := self.read(name, positions, ALL if drains else rng.randint(1, 2)))
            yield from range(rng.choice([1, 1, 9]))
            if got:
                result["commit_times_ns"], outcome = [self.now_ns], "unknown"
                yield
                if drains or rng.random() < 0.7:
                    outcome = self.store(name, positions[name], generation)
                else:
                    self.delay(self.store, name, positions[name], generation)
                commit = {"offsets": [[name, positions[name]]], "generation": generation, "outcome": outcome}
                result["commits"] = [commit]
            yield
            if not drains and rng.random() < 0.1:
                self.emit(who, "info", "consume")
                return
            result |= {"remaining": 0, "position": [[name, positions[name]]]} if drains else {}
            yield self.emit(who, "ok", "consume", value=got, generation=generation, **result)

    def final_reader(self, name):
        positions, log = {name: 0}, self.logs[name]
        for most in self.rng.choice([[ALL], [1, ALL], [ALL, ALL]]):
            given, result = {"key": name, "from": positions[name]}, dict(self.isolation)
            result["end"] = self.respond_number(self.get_end(name))
            if self.variant.workload in ("eos", "txn"):
                result["high_watermark"] = self.respond_number(len(log))
            got = self.read(name, positions, most)
            if most == ALL:
                # The broker may keep the last markers back until a record follows them.
                stop = self.rng.choice([positions[name], len(log)])
                if (stop := self.respond(stop, got[-1][1] if got else stop)) < len(log):
                    result["sentinel"] = stop
                    self.append(name, None)
                positions[name] = max(positions[name], len(log))
            if start := self.respond_number(self.starts[name]):
                result["log_start"] = start
            at = positions[name] = max(positions[name], start)
            yield self.call("final-read", given, value=got, next=at, reached=at >= result["end"], **result)


def list_outputs(inputs, txn):
    return [
        [f"output/{offset % 2}", f"0@{offset}={value} by {txn} {part}/{len(inputs)}"]
        for part, (_, offset, value) in enumerate(inputs, 1)
    ]
