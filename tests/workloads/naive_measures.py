"""The definitions in docs/reference/measures.md, without regard for speed, and without code of the product.

Each function takes the operations of a history. Shares are in percent.
"""

import hashlib
from collections import Counter
from itertools import combinations, pairwise
from statistics import mean


def ok(ops, *names):
    return [op for op in ops if op.f in names and op.outcome == "ok"]


def precedes(one, other):
    return one.completion.index < other.invoke.index


def percent(part, whole):
    return 100 * part / whole if whole else None


def list_records(ops):
    return [tuple(record[:3]) for op in ops if op.completion for record in op.completion.value or ()]


def list_kept(ops):
    return set(list_records(ok(ops, "final-read")))


def get_group(op):
    """Return the group for which an operation has received records, if any."""
    if op.completion and op.f in ("poll", "consume", "sink"):
        return op.completion.extra.get("group") if op.f == "poll" else op.f
    return None


def count_unreceived(ops, polls, now):
    """Count the offsets of each partition after the last received, and up to the last acknowledged."""
    received = list_records(poll for poll in polls if poll.completion.index <= now)
    sends = [send for send in ok(ops, "send") if send.completion.index <= now]
    counts = {}
    for partition in {send.invoke.key for send in sends}:
        first = max((offset for name, offset, _ in received if name == partition), default=-1)
        last = max(send.completion.extra["offset"] for send in sends if send.invoke.key == partition)
        counts[partition] = len(range(first, last))
    return counts


def maximum_lag(ops):
    lags = []
    for group in set(map(get_group, ops)) - {None}:
        polls = [op for op in ops if get_group(op) == group]
        first = min(poll.completion.index for poll in polls)
        moments = [op.completion.index for op in (*polls, *ok(ops, "send")) if op.completion.index >= first]
        lags += [sum(count_unreceived(ops, polls, now).values()) for now in moments]
    return max(lags, default=None)


def maximum_partition_lag(ops):
    polls = ok(ops, "poll")
    return max(lag for poll in polls for lag in count_unreceived(ops, polls, poll.completion.index).values())


def list_turns(ops):
    return [op for op in ops if op.f == "consume" and op.invoke.extra["plan"] != "drain"]


def is_member(turn):
    """Return True if the consumer is still there after this turn."""
    return turn.outcome == "ok" and not (
        "crashed" in turn.completion.extra or turn.completion.extra.get("left")
    )


def idle_consumers(ops):
    def has_joined(turn):
        return is_member(turn) and turn.completion.extra.get("generation", -1) >= 0

    turns = [turn for turn in list_turns(ops) if turn.completion]
    counts = []
    for now in filter(has_joined, turns):
        latest = {turn.process: turn for turn in turns if turn.completion.index <= now.completion.index}
        counts.append(
            sum(has_joined(turn) and not turn.completion.extra["assigned"] for turn in latest.values())
        )
    return sorted(counts)[(len(counts) - 1) // 2] if counts else None


def duplicates(ops):
    processed = list_records(ok(ops, "effects", "rows")[-1:])
    return sum(record in processed[:n] for n, record in enumerate(processed))


def time_without_an_owner(ops):
    turns = [turn for turn in list_turns(ops) if turn.completion]
    end = max(turn.completion.time for turn in turns) / 1e6
    moves = [(*move, turn.process) for turn in turns for move in turn.completion.extra.get("moves", ())]
    last = {turn.process: turn for turn in turns}
    deaths = {process: turn.completion.time / 1e6 for process, turn in last.items() if not is_member(turn)}
    shares = []
    for partition in {name for _, _, names, _ in moves for name in names}:
        own = [(time, sign, process) for time, sign, names, process in moves if partition in names]
        start = min(time for time, sign, _ in own if sign == "+")
        times = sorted({end, *deaths.values(), *(time for time, _, _ in own)})
        unowned = 0
        for since, until in pairwise(time for time in times if start <= time <= end):
            signs = {process: sign for time, sign, process in own if time <= since}
            if not any(sign == "+" and deaths.get(process, end) > since for process, sign in signs.items()):
                unowned += until - since
        shares += [percent(unowned, end - start)] if end > start else []
    return mean(shares) if shares else None


def records_never_read(ops):
    stored = {send.invoke.value for send in ok(ops, "send")} | {value for _, _, value in list_kept(ops)}
    polls = ok(ops, "poll")
    return max(
        len(stored - {value for _, _, value in list_records(p for p in polls if get_group(p) == group)})
        for group in set(map(get_group, polls))
    )


def rejected_batches(ops):
    return sum(op.f == "sink" and "fenced" in op.completion.extra for op in ops if op.completion)


def skew(ops, partitions):
    sizes = Counter(send.invoke.key for send in ok(ops, "send"))
    return max(sizes.values()) / (sum(sizes.values()) / partitions)


def records_reordered(ops):
    receipts = {}
    for poll in ok(ops, "poll"):
        for place, (_, _, value) in enumerate(poll.value):
            receipts.setdefault(value, (poll, place))

    def is_before(one, other):
        (poll, place), (other_poll, other_place) = receipts[one.invoke.value], receipts[other.invoke.value]
        return place < other_place if poll is other_poll else precedes(poll, other_poll)

    sends = [send for send in ok(ops, "send") if send.invoke.value in receipts]
    compared = overtaking = 0
    for send in sends:
        key = send.invoke.extra["record_key"]
        earlier = [each for each in sends if each.invoke.extra["record_key"] == key and precedes(each, send)]
        compared += any(is_before(send, each) or is_before(each, send) for each in earlier)
        overtaking += any(is_before(send, each) for each in earlier)
    return percent(overtaking, compared)


def count_compacted(ops):
    views = [op.completion.extra for op in ok(ops, "view") if op.invoke.key == "fresh"]
    return [view["records"] for view in views if view["reached"] and not view.get("hidden")][-1]


def stale_reads(ops):
    def get_value(op):
        return op.invoke.value[1] if op.f == "cas" else op.value

    def find_visible(key, value):
        ends = [op.completion.index for op in done[key] if get_value(op) == value]
        return -1 if value is None else min(ends, default=float("inf"))

    reads, done = ok(ops, "read", "final-read"), {op.invoke.key: [] for op in ops}
    for op in ok(ops, "read", "final-read", "write", "cas"):
        done[op.invoke.key].append(op)
    writes = [(op, find_visible(op.invoke.key, get_value(op))) for op in ops if op.f in ("write", "cas")]
    count = 0
    for read in reads:
        since = find_visible(read.invoke.key, read.value)
        own = [(write, visible) for write, visible in writes if write.invoke.key == read.invoke.key]
        count += any(since < write.invoke.index and visible < read.invoke.index for write, visible in own)
    return count if reads else None


def values_discarded(ops):
    puts = {(op.invoke.key, op.invoke.value): op for op in ops if op.f == "put" and op.outcome != "fail"}
    kept = {(get.invoke.key, value) for get in ok(ops, "final-get") for value in get.value}
    acknowledged = {name for name, put in puts.items() if put.outcome == "ok"}
    replaced = set()
    for _ in puts:
        writers = acknowledged | kept | replaced
        replaced = {
            (key, old) for key, value in writers for old in puts[key, value].invoke.extra.get("saw", ())
        }
    return len(acknowledged - kept - replaced)


def divergent_keys(ops):
    last = {op.invoke.key: op.value for op in ok(ops, "replicas")}
    return sum(any(one != other for one, other in combinations(held.values(), 2)) for held in last.values())


def replay(events):
    """Yield each event, with the value that each node then stores for each key."""
    stored = {}
    for event in events:
        if event.kind == "cell-kept":
            stored[event.node] = {**stored.get(event.node, {}), event.fields["key"]: event.fields["holds"]}
        elif event.kind == "cells-reloaded":
            stored[event.node] = event.fields["cells"]
        else:
            continue
        stored[event.node] = {k: v for k, v in stored[event.node].items() if v}
        yield event, dict(stored)


def time_to_converge(ops, events, heals):
    states = list(replay(events))
    longest = 0
    for key, owners in {op.invoke.key: op.value for op in ok(ops, "replicas")}.items():
        agreed = [len({stored.get(node, {}).get(key) for node in owners}) == 1 for _, stored in states]
        if not agreed[-1]:
            return None
        for heal in heals:
            now = sum(event.time <= heal for event, _ in states) - 1
            if now >= 0 and not agreed[now]:
                end = states[agreed.index(True, now)][0].time
                if not any(heal < other <= end for other in heals):
                    longest = max(longest, end - heal)
    return longest / 1e9 if heals else None


def repair_writes(events):
    hints = sum(event.kind == "hint-replayed" for event in events)
    return hints + sum(event.fields["cells"] for event in events if event.kind == "merkle-repair")


def placement(events, copies):
    rings = [
        e
        for e in events
        if e.kind == "ring-changed" and e.fields["stage"] == "stable" and e.fields["members"]
    ]
    first, last = (
        list(pick(rings, key=lambda e: e.fields["epoch"]).fields["members"]) for pick in (min, max)
    )
    states = list(replay(events))
    keys = {key for event, _ in states for key in event.fields.get("cells") or [event.fields.get("key")]}

    def list_holders(stored, key):
        return {node for node, values in stored.items() if key in values}

    holders = {key: list_holders(states[-1][1], key) & {*last} for key in keys}
    loads = [sum(node in nodes for nodes in holders.values()) for node in last]
    found = {"load of the fullest node": max(loads) / mean(loads)}
    if set(first) == set(last):
        shared = [any({*pair} <= nodes for nodes in holders.values()) for pair in combinations(last, 2)]
        return found | {"node pairs sharing keys": percent(sum(shared), len(shared))}

    def place(key, members):
        number = int.from_bytes(hashlib.blake2b(key.encode(), digest_size=8).digest())
        return set((members * 2)[number % len(members) :][:copies])

    changed = min(ring.time for ring in rings if set(ring.fields["members"]) != set(first))
    early = [stored for event, stored in states if event.time < changed]
    placed = {k: next((n for s in early if len(n := list_holders(s, k)) == copies), None) for k in keys}
    placed = {key: nodes for key, nodes in placed.items() if nodes and nodes <= {*first}}
    moved = sum(len(holders[key] - nodes) for key, nodes in placed.items())
    rehashed = sum(len(place(key, last) - place(key, first)) for key in placed)
    return found | {
        "keys moved": percent(moved, copies * len(placed)),
        "keys moved by modulo hashing": percent(rehashed, copies * len(placed)),
    }


def measure(workload, ops, events, heals, partitions, copies):
    """Return the measures of a workload by name. `heals` are the times at which faults ended."""
    match workload:
        case "group" | "rebalance-storm":
            own = {"idle consumers": idle_consumers(ops)}
            own = own if workload == "group" else {"time without an owner": time_without_an_owner(ops)}
            repeated = duplicates(ops) if list_records(ok(ops, "effects")) else None
            return own | {"maximum lag": maximum_lag(ops), "duplicates": repeated}
        case "slow-consumer" | "fanout":
            return {
                "maximum lag": maximum_lag(ops),
                "records never read": records_never_read(ops),
                "records kept": len(list_kept(ops)),
            }
        case "sink":
            return {
                "duplicate rows": duplicates(ops),
                "rejected batches": rejected_batches(ops),
                "maximum lag": maximum_lag(ops),
            }
        case "hot-key" | "keyed-order":
            own = {"maximum partition lag": maximum_partition_lag(ops)} if workload == "hot-key" else {}
            return own | {"skew": skew(ops, partitions), "records reordered": records_reordered(ops)}
        case "compacted-kv":
            kept = count_compacted(ops)
            return {"records kept": kept, "records removed": max(0, len(ok(ops, "put")) - kept)}
        case "register" | "session":
            repairs = sum(event.kind in ("read-repair", "write-back") for event in events)
            return {"stale reads": stale_reads(ops), "read repairs": repairs}
        case "siblings":
            sizes = [len(get.value) for get in ok(ops, "get")]
            return {
                "values discarded": values_discarded(ops),
                "share of reads with siblings": percent(len([n for n in sizes if n > 1]), len(sizes)),
                "largest sibling count": max(sizes, default=None),
            }
        case "convergence":
            return {
                "divergent keys": divergent_keys(ops),
                "time to converge": time_to_converge(ops, events, heals),
                "repair writes": repair_writes(events),
            }
        case "write-once":
            return placement(events, copies)


def count_lost(workload, ops):
    """Return how many acknowledged writes are gone, or were skipped by a group."""
    match workload:
        case "siblings":
            return values_discarded(ops)
        case "set" | "write-once" | "set-rmw":
            finals = ok(ops, "final-read")
            return sum(
                any(
                    add.invoke.value not in read.value for read in finals if read.invoke.key == add.invoke.key
                )
                for add in ok(ops, "add")
            )
    sends = [send.invoke.value for send in ok(ops, "send")]
    sent = {value for each in sends for value in (each if isinstance(each, list) else [each])}
    kept = list_records(ok(ops, "effects")[-1:]) if workload == "group" else list_kept(ops)
    return len(sent - {value for _, _, value in kept})
