"""The check that Kafka clients work again: each kind of stall, and its nearest legal neighbour."""

from itertools import chain

import pytest

from chaos_harness.harness.api.history.ops import Op
from chaos_harness.harness.self_test.kafka_progress import (
    QuietPeriod,
    are_commits_behind,
    list_quiet_periods,
    list_stalls,
)

S = 10**9
PERIOD = QuietPeriod(10 * S, 30 * S)


def operation(f, start, end, *, process=0, type="ok", **fields):
    return [
        Op(index=0, time=start * S, process=process, type="invoke", f=f),
        Op(index=0, time=end * S, process=process, type=type, f=f, **fields),
    ]


def stalls(*operations):
    return list(list_stalls(sorted(chain(*operations), key=lambda op: op.time), PERIOD, 2))


def test_quiet_periods():
    faults = [Op(index=0, time=at * S, process="nemesis", type="ok", f="kill") for at in (3, 10, 30, 44, 70)]
    assert list_quiet_periods(faults, 60 * S) == [PERIOD, (44 * S, 60 * S)]


@pytest.mark.parametrize(
    ("start", "end", "error", "expected"),
    [
        (25, 26, "refused", ["`send` failed 16 s after a fault: refused"]),
        (23, 24, "refused", []),
        (25, 26, "aborted on purpose", []),
        (29, 31, "the next fault", []),
        (5, 40, "timeout", ["`send` hung for 20 s after a fault: timeout"]),
        (16, 40, "timeout", []),
    ],
)
def test_late_operation(start, end, error, expected):
    assert stalls(operation("send", start, end, type="info", error=error)) == expected


FORMS = {
    "client-1": (
        lambda at, value: operation("send", at, at, key="t/0", value=[value]),
        lambda at, value, process=1: operation("poll", at, at, process=process, value=[["t/0", 0, value]]),
    ),
    "the consumer of txn-0": (
        lambda at, value: operation("txn", at, at, key="0", value=[["send", "t/0", [0, value]]]),
        lambda at, value, process=1: operation(
            "txn", at, at, process=process, key="0", value=[["poll", {"t/0": [[0, value]]}]]
        ),
    ),
}


@pytest.mark.parametrize("reader", FORMS)
def test_stalled_partition(reader):
    write, read = FORMS[reader]
    before = write(1, "a"), read(2, "a"), write(11, "b")
    assert stalls(*before) == [f"{reader} stopped reading t/0"]
    assert stalls(*before, read(29, "a", process=3)) == [f"{reader} stopped reading t/0"]
    assert stalls(*before, read(31, "b")) == [f"{reader} stopped reading t/0"]
    assert stalls(*before, read(12, "b", process=3), write(26, "too recent")) == []
    assert stalls(*before, write(12, "c"), read(21, "b")) == []


def dequeue(at, value, *, process=1):
    return operation(
        "dequeue", at, at, process=process, value=value, extra={"partition": "t/1"} if value else {}
    )


def test_group():
    unread = operation("enqueue", 11, 11, value="a", extra={"partition": "t/0"})
    assert stalls(unread, dequeue(25, "b"), dequeue(26, None)) == ["the group stopped reading t/0"]
    assert stalls(unread, dequeue(24, None), dequeue(25, "b"), dequeue(26, "c")) == []
    assert stalls(dequeue(19, "b"), dequeue(25, None)) == ["client-1 got no records from its group"]
    assert stalls(dequeue(21, "b"), dequeue(25, None, process=3)) == []


def test_commits_behind():
    put = operation("enqueue", 1, 1, value="a", extra={"partition": "t/1"})
    left = operation("drain", 5, 6, process=3, type="fail", error="1 are left")
    assert are_commits_behind([*put, *dequeue(2, "a"), *left])
    assert not are_commits_behind([*put, *left])
    assert not are_commits_behind([*put, left[0], *dequeue(5, "a"), left[1]])
    assert not are_commits_behind([*put, *dequeue(2, "a"), *left, *operation("drain", 7, 7)])
