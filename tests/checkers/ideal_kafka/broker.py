"""An ideal Kafka broker, which defines the verdict `valid`. It imports nothing from the checkers.

A history is legal if its operations can be put in an order of atomic steps that this broker accepts.
`steps.py` lists the steps of each operation, and `search.py` tries every order.

Each public method is a step. It reads the state, and returns the entries that it changes. Each condition has
a name, so that it can be waived: the kind of an illegal history is the condition that stands in its way.
Offsets may have gaps, and polls may lag.
"""

from typing import NamedTuple

DOUBTFUL = frozenset({"end-is-fresh", "start-is-exact"})
"""Conditions that a change of leader can break. A history that breaks only these may get any verdict."""
CONDITIONS = (
    *("fencing", "stable-offset", "end-covers-log", "append-after-end", "fetch-was-committed", "generation"),
    *("one-owner", "only-committed", "no-skip", "no-rewind", "append-order", "read-after-send"),
    *("fetch-is-latest", "retention", "delivery", "one-record-per-offset"),
)


class Impossible(Exception):
    pass


class Record(NamedTuple):
    offset: int | None
    """None if no client learned it."""
    value: str
    sent_ns: int
    txn: int | None = None
    is_discardable: bool = False
    """True if its transaction does not commit, so that even a read_uncommitted consumer need not get it."""


class Broker:
    def __init__(self, waived, retention_ns, known_offsets):
        """`known_offsets` has the offsets that some step must fill. It only shortens the search."""
        self._waived, self._retention_ns, self._known_offsets = waived, retention_ns, known_offsets

    # Partitions.

    def append(self, state, partition, record):
        log, end = state.get(("log", partition), ()), state.get(("end", partition), 0)
        offset = max(end, _next_offset(log)) if record.offset is None else record.offset
        self._need("one-record-per-offset", all(each.offset != offset for each in log))
        self._need("append-order", offset >= _next_offset(log) and self._is_filled(log, partition, offset))
        self._need("append-after-end", offset >= end)
        return {
            ("log", partition): tuple(sorted((*log, record._replace(offset=offset)), key=lambda r: r[:2]))
        }

    def read(self, state, partition, position, pairs, end, is_isolated, now_ns):
        """Return `pairs` of offset and value to a consumer, which moves from `position` to `end`."""
        if position is None:
            position = state.get(("offsets", partition), (0,))[-1]
        log = {each[:2]: each for each in state.get(("log", partition), ())}
        offsets = [position - 1, *(offset for offset, _ in pairs)]
        self._need("no-rewind", offsets == sorted(set(offsets)))
        self._need("read-after-send", all(pair in log for pair in pairs))
        if is_isolated:
            self._need("only-committed", all(_is_committed(state, log[p]) for p in pairs if p in log))
            self._need_stable(state, partition, end)
        skipped = [r for r in _list_due(state, partition, position, end, is_isolated) if r[:2] not in pairs]
        self._need("no-skip", self._may_expire(skipped, now_ns))
        return _raise(state, ("removed", partition), _next_offset(skipped))

    def stop(self, state, partition, position, end, is_isolated):
        """Return nothing more to a final read until it appends a sentinel."""
        position = max(position, state.get(("start", partition), 0))
        self._need("delivery", not _list_due(state, partition, position, end, is_isolated))
        return {}

    def list_end(self, state, partition, end, is_isolated, is_final):
        log = state.get(("log", partition), ())
        self._need("append-after-end", self._is_filled(log, partition, end))
        if is_isolated:
            self._need_stable(state, partition, end)
        # The markers of a transaction may follow the acknowledgement of its commit.
        if is_final or all(each.txn is None for each in log):
            least = max(_next_offset(log), state.get(("end", partition), 0))
            self._need("end-covers-log" if is_final else "end-is-fresh", end >= least)
        return _raise(state, ("end", partition), end)

    def list_start(self, state, partition, start, is_final, now_ns):
        earlier = state.get(("start", partition), 0)
        gone = _list_due(state, partition, 0, start, is_isolated=False)
        self._need("retention", self._may_expire(gone, now_ns))
        self._need("start-is-exact", start >= earlier and (now_ns >= self._retention_ns or not start))
        self._need("no-skip", not is_final or max(start, earlier) >= state.get(("removed", partition), 0))
        return _raise(state, ("start", partition), start) | _raise(state, ("end", partition), start)

    # Transactions.

    def init(self, state, transactional_id, producer):
        return {("producer", transactional_id): producer}

    def commit(self, state, txn, transactional_id, producer, offsets):
        self._need("fencing", state.get(("producer", transactional_id)) == producer)
        return {("txn", txn): "committed"} | self.store(state, offsets)

    def abort(self, state, txn):
        return {("txn", txn): "aborted"}

    # Groups.

    def assign(self, state, partition, generation, member):
        self._need("one-owner", state.get(("owner", partition, generation), member) == member)
        return {("owner", partition, generation): member} | _raise(
            state, ("generation", partition), generation
        )

    def store(self, state, offsets, generation=None, fence="generation"):
        """Store a commit. With the fence `committer`, a new coordinator has found it in its log."""
        changes = {}
        for partition, offset in offsets:
            # Earlier offsets only distinguish the kinds of a wrong fetch, and multiply the states.
            earlier = state.get(("offsets", partition), (None,)) if set(self._waived) - DOUBTFUL else ()
            changes["offsets", partition] = (*earlier, offset)
            if generation is not None:
                self._need("generation", generation >= state.get((fence, partition), 0))
                changes |= _raise(state, ("committer", partition), generation)
                changes |= _raise(state, ("generation", partition), generation)
        return changes

    def advance(self, state, partition, offset):
        """Store the commit of a killed member, which as the partition's owner can only have read on."""
        self._need("generation", offset > state.get(("offsets", partition), (0,))[-1])
        return self.store(state, [(partition, offset)])

    def fetch(self, state, partition, *meanings):
        stored = state.get(("offsets", partition), (None,))
        condition = "fetch-is-latest" if set(meanings) & set(stored) else "fetch-was-committed"
        self._need(condition, stored[-1] in meanings)
        return {}

    def _need(self, condition, holds):
        if not holds and condition not in self._waived:
            raise Impossible

    def _need_stable(self, state, partition, end):
        below = (each for each in state.get(("log", partition), ()) if each.offset < end)
        self._need("stable-offset", all(each.txn is None or ("txn", each.txn) in state for each in below))

    def _may_expire(self, records, now_ns):
        return all(now_ns - each.sent_ns >= self._retention_ns for each in records)

    def _is_filled(self, log, partition, end):
        return {at for at in self._known_offsets[partition] if at < end} <= {each.offset for each in log}


def _list_due(state, partition, start, end, is_isolated):
    """Return the records between two offsets that a consumer must get."""
    records = (each for each in state.get(("log", partition), ()) if start <= each.offset < end)
    return [r for r in records if (_is_committed(state, r) if is_isolated else not r.is_discardable)]


def _is_committed(state, record):
    return record.txn is None or state.get(("txn", record.txn)) == "committed"


def _next_offset(records):
    return records[-1].offset + 1 if records else 0


def _raise(state, key, number):
    return {key: number} if number > state.get(key, 0) else {}
