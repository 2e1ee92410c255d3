"""The search for an execution of the ideal broker that explains a history. It can take exponential time."""

import math
from collections import defaultdict

from tests.checkers.ideal_kafka.broker import CONDITIONS, DOUBTFUL, Broker, Impossible
from tests.checkers.ideal_kafka.steps import list_threads

MAX_STATES = 200_000


def classify(events, retention_ms=math.inf):
    """Return `legal`, `doubtful`, the first condition whose waiver makes the history legal, or `several`."""
    threads = list_threads(events)
    if can_execute(threads, (), retention_ms):
        return "legal"
    waivers = {"doubtful": DOUBTFUL} | {name: DOUBTFUL | {name} for name in CONDITIONS}
    return next((name for name in waivers if can_execute(threads, waivers[name], retention_ms)), "several")


def can_execute(threads, waived=DOUBTFUL, retention_ms=math.inf):
    broker = Broker(waived, retention_ms * 1e6, _collect_known_offsets(threads))
    # A node has the number of threads that have begun, the next step of each running one, and the state.
    stack, visited = [(0, {}, {})], set()
    while stack:
        begun, running, state = stack.pop()
        # Time cannot pass the completion of an operation that still has steps to take.
        now = min((threads[n].get_deadline(at) for n, at in running.items()), default=math.inf)
        while begun < len(threads) and threads[begun].first < now:
            running[begun] = 0
            now = min(now, threads[begun].get_deadline(0))
            begun += 1
        if now == math.inf:
            return True
        key = begun, frozenset(running.items()), hash(frozenset(state.items()))
        if key not in visited:
            visited.add(key)
            assert len(visited) < MAX_STATES, "the history is too long for the search"
            stack += [(begun, *move) for move in reversed(_list_moves(broker, threads, running, state, now))]
    return False


def _list_moves(broker, threads, running, state, now):
    moves = []
    fetches = {step[1:3] for n, at in running.items() for step in threads[n].steps[at] if step[0] == "fetch"}
    for number in sorted(running, key=lambda n: threads[n].get_deadline(running[n])):
        steps, at = threads[number].steps, running[number]
        rest = running | {number: at + 1}
        if at + 1 == len(steps):
            del rest[number]
        for name, *arguments in steps[at]:
            if name == "wait" and now < arguments[0]:
                continue
            # The commit of a killed client that nothing fences can wait until a fetch needs it.
            if name == "store" and len(arguments) == 1 and fetches.isdisjoint(arguments[0]):
                continue
            try:
                changes = {} if name == "wait" else getattr(broker, name)(state, *arguments)
            except Impossible:
                continue
            moves.append((dict(rest), state | changes))
            # A step that cannot hinder any other needs no alternatives.
            if name == "abort" or (name != "store" and changes.items() <= state.items()):
                return moves[-1:]
    return moves


def _collect_known_offsets(threads):
    offsets = defaultdict(set)
    for thread in threads:
        for step in thread.steps[: thread.required]:
            match step:
                case [("append", partition, record)] if record.offset is not None:
                    offsets[partition].add(record.offset)
    return offsets
