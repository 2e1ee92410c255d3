"""The steps of the ideal broker that each operation stands for. Events are the objects of `history.jsonl`.

A write with an unknown outcome that no client ever read is taken not to have happened.
"""

import math
import re
from collections import defaultdict
from dataclasses import dataclass, field

from tests.checkers.ideal_kafka.broker import Record

_OUTPUT = re.compile(r"(\d+)@(\d+)=(.*) by (\S+) (\d+)/(\d+)")


@dataclass
class Thread:
    """Steps that happen in order after the event `first`. Each step is a list of alternatives.

    The first `required` of them happen before the event `last`, and the others at any later time, or never.
    The step `wait` lasts until an event.
    """

    first: int
    last: int
    steps: list = field(default_factory=list)
    required: int = 0

    def add(self, *alternatives, is_required=True):
        self.steps.append(list(alternatives))
        self.required = len(self.steps) if is_required else self.required

    def get_deadline(self, step):
        return self.last if step < self.required else math.inf


def list_polls(done):
    """Return the batches of [partition, offset, value] in a completion."""
    value = done.get("value") or []
    if done["f"] == "txn":
        polls = [step[1] if step[1:] else {} for step in value if step[0] == "poll"]
        return [[[name, *pair] for name, pairs in poll.items() for pair in pairs] for poll in polls]
    if done["f"] == "transfer":
        return [value["inputs"]] if value else []
    return [value] if done["f"] in ("poll", "final-read", "consume", "sink") else []


def list_threads(events):
    translator, calls = _Translator(events), {}
    for index, event in enumerate(events):
        if event["type"] == "invoke":
            calls[event["process"]] = index
        elif event["process"] != "nemesis":
            translator.translate(calls[event["process"]], index)
    return sorted((each for each in translator.threads if each.steps), key=lambda each: each.first)


class _Translator:
    def __init__(self, events):
        self.threads, self._events, self._producers = [], events, set()
        self._positions = defaultdict(dict)
        self._read_at, self._committed, self._fetched = defaultdict(set), set(), defaultdict(set)
        self._sent_at, self._has_faults = {}, any(event["process"] == "nemesis" for event in events)
        for index, event in enumerate(events):
            value = event.get("value")
            for each in (value if isinstance(value, list) else [value]) if event["f"] == "send" else ():
                self._sent_at.setdefault((event["key"], each), index)
            for name, offset, *_ in (value or ()) if event["f"] == "committed" else event.get("resumed", ()):
                self._fetched[name].add(offset)
            for name, offset, read in (record for poll in list_polls(event) for record in poll):
                self._read_at[name, read].add(offset)
                self._committed |= {(name, read)} if _is_isolated(event) else set()

    def translate(self, first, last):
        self._call, done = self._events[first], self._events[last]
        self._op = op = self._call | {name: value for name, value in done.items() if value is not None}
        self._at = self._positions[op["process"]]
        self._thread = Thread(first, last)
        self.threads.append(self._thread)
        handler = getattr(self, f"_on_{op['f'].replace('-', '_')}", None)
        if handler and (op["type"] == "ok" or op["f"] in ("send", "txn", "transfer", "consume", "sink")):
            handler(op)

    def _on_send(self, op):
        values = op["value"] if isinstance(op["value"], list) else [op["value"]]
        offsets = op.get("offsets") or [op.get("offset")] * len(values)
        for offset, value in zip(offsets, values, strict=True) if op["type"] != "fail" else ():
            self._append(op["key"], offset, value, is_certain=op["type"] == "ok")

    def _on_poll(self, op):
        self._at.update(op.get("assigned", ()))
        self._poll(op["value"])
        for name, start in op.get("log_start", ()):
            self._thread.add(("list_start", name, start, False, op["time"]))

    def _on_end_offset(self, op):
        for name, end in op["value"]:
            self._fork().add(("list_end", name, end, _is_isolated(op), False))

    def _on_final_read(self, op):
        name, add, is_isolated = op["key"], self._thread.add, _is_isolated(op)
        add(("list_end", name, op["end"], is_isolated, "high_watermark" not in op))
        if "high_watermark" in op:
            add(("list_end", name, op["high_watermark"], False, True))
        if "sentinel" in op:
            add(("stop", name, max(op["sentinel"], op.get("log_start", 0)), op["end"], is_isolated))
        pairs = [(offset, value) for _, offset, value in op["value"]]
        add(("read", name, op.get("from", 0), pairs, op.get("next", op["end"]), is_isolated, op["time"]))
        add(("list_start", name, op.get("log_start", 0), True, op["time"]))

    def _on_committed(self, op):
        for name, offset in op["value"]:
            self._thread.add(("fetch", name, offset))

    def _on_txn(self, op):
        self._at.update(op.get("assigned", ()))
        polls, parts = iter(list_polls(op)), []
        for step in op["value"]:
            match step:
                case ["send", name, [offset, value]]:
                    parts.append((name, offset, value))
                case ["send", name, value]:
                    parts.append((name, None, value))
                case _:
                    parts.append(next(polls))
        self._transact(op, f"txn-{op['key']}", parts, {})

    def _on_transfer(self, op):
        value = op.get("value") or self._recover_transfer(op)
        offsets = {name: offset + 1 for name, offset, _ in value["inputs"]}
        self._transact(op, f"eos-{op['key']}", [value["inputs"], *map(tuple, value["outputs"])], offsets)

    def _recover_transfer(self, op):
        """Infer what a killed pipeline did from its outputs, which name their inputs and their number."""
        found = [(name, m) for name, value in self._read_at if (m := _OUTPUT.fullmatch(value))]
        own = sorted(((name, m) for name, m in found if m[4] == op["txn"]), key=lambda pair: int(pair[1][5]))
        inputs = [[f"input/{m[1]}", int(m[2]), m[3]] for _, m in own]
        self._at.update({name: None for name, _, _ in inputs})  # It stood at the committed offsets.
        unread = [[name, None, "unread"] for name, m in own[:1] if len(own) < int(m[6])]
        return {"inputs": inputs, "outputs": [[name, None, m[0]] for name, m in own] + unread}

    def _transact(self, op, default_id, parts, offsets):
        """Add a transaction, whose `parts` are sends (tuples) and polls (lists)."""
        txn, add, name = self._thread.first, self._thread.add, op.get("transactional_id", default_id)
        sends = [part for part in parts if isinstance(part, tuple)]
        is_ok, is_open = op["type"] == "ok", op["type"] == "info" and op.get("commit_asked", True)
        commits = is_ok or (is_open and any(send[::2] in self._committed for send in sends))
        if (producer := (op["process"], op["claim"], name)) not in self._producers:
            if op["f"] == "transfer" and op["type"] == "fail":
                self._at.clear()  # The rewind after the abort has replaced the record of the first fetch.
            if commits or any(send[1] is not None or send[::2] in self._read_at for send in sends):
                self._producers.add(producer)
                add(("init", name, producer))
        if sends and not commits:
            add(("abort", txn))  # A timeout can abort it at any time.
        self._resume(op if op["type"] != "fail" else {})
        for part in parts:
            if isinstance(part, list):
                self._poll(part)
            else:
                is_kept = commits or (op["type"] == "info" and part[::2] in self._read_at)
                self._append(*part, is_certain=commits, txn=txn, is_discardable=not is_kept)
        if sends and commits:
            add(self._wait_until(op.get("commit_ns", 0)))
            add(("commit", txn, name, producer, offsets.items()), is_required=is_ok)
        self._resume(op if op["type"] == "fail" else {})

    def _on_consume(self, op):
        for name in op.get("assigned", ()) if op.get("member") else ():
            thread = self._fork() if op.get("rebalanced") else self._thread
            thread.add(("assign", name, op["generation"], op["member"]))
        self._on_sink(op)
        if op.get("rebalanced"):
            self._at.clear()

    def _on_sink(self, op):
        self._resume(op)
        self._poll(op.get("value") or [])
        times = iter(op.get("commit_times_ns", ()))
        for commit in (*op.get("commits", ()), *op.get("unanswered_commits", ())):
            wait = self._wait_until(next(times, 0))
            if commit["outcome"] != "refused":
                (thread := self._fork()).add(wait)
                fence = "committer" if self._has_faults and commit["outcome"] != "ok" else "generation"
                store = "store", commit["offsets"], commit.get("generation"), fence
                thread.add(store, is_required=commit["outcome"] == "ok")
        for name, fetched in self._fetched.items() if op["type"] == "info" and not op.get("commits") else ():
            # It was killed, and may have committed any record that had been sent.
            sent = (key for key, at in self._sent_at.items() if key[0] == name and at < self._thread.last)
            ends = sorted({offset + 1 for key in sent for offset in self._read_at.get(key, ())} & fetched)
            steps = (("store", [(name, at)]) if op["f"] == "sink" else ("advance", name, at) for at in ends)
            self._fork().add(*steps, is_required=False)

    def _on_effects(self, op):
        """Require that the members, including the killed ones, have together read each partition in order."""
        for name in self._fetched:
            pairs = sorted({(*row[1:3],) for row in op["value"] if row[0] == name})
            end = max(at.get(name, 0) for at in self._positions.values())
            self._thread.add(("read", name, 0, pairs, end, True, op["time"]))

    def _append(self, name, offset, value, *, is_certain, **fields):
        is_placed = offset is not None and offset >= 0
        offsets = [offset] if is_placed else sorted(self._read_at.get((name, value), [None] * is_certain))
        steps = [("append", name, Record(at, value, self._call["time"], **fields)) for at in offsets]
        if steps:
            self._thread.add(*steps, is_required=is_certain or is_placed)

    def _poll(self, records):
        for name in dict.fromkeys(record[0] for record in records):
            pairs = [(offset, value) for other, offset, value in records if other == name]
            start, end = self._at.get(name, pairs[0][0]), pairs[-1][0] + 1
            self._thread.add(("read", name, start, pairs, end, _is_isolated(self._op), self._op["time"]))
            self._at[name] = end

    def _resume(self, op):
        for name, offset, *position in op.get("resumed", ()):
            # Only members record a position too. Other clients record a missing offset as 0.
            self._thread.add(("fetch", name, offset, offset if position else offset or None))
            self._at[name] = position[0] if position else offset

    def _wait_until(self, time_ns):
        during = range(self._thread.first, self._thread.last + 1)
        return "wait", next((at for at in during if self._events[at]["time"] >= time_ns), 0)

    def _fork(self):
        """Return a thread for steps of the current operation that are not ordered with its others."""
        self.threads.append(Thread(self._thread.first, self._thread.last))
        return self.threads[-1]


def _is_isolated(event):
    return event.get("isolation") != "read_uncommitted"
