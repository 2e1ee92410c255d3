"""Small forms of the mutants that once survived (see `mutation/`), each with its nearest legal neighbour."""

import pytest

from chaos_harness.harness.api import registry
from chaos_harness.harness.api.checker import CheckContext
from chaos_harness.harness.api.history.history import HistoryWriter


def call(process, f, result=None, *, key=None, value=None, outcome="ok", asked=None, **extra):
    return [(process, "invoke", f, key, value, asked or {}), (process, outcome, f, key, result, extra)]


def find(checker, *calls):
    writer = HistoryWriter(None, lambda: 0)
    for process, kind, f, key, value, extra in (event for one in calls for event in one):
        writer.append(process, kind, f, key=key, value=value, extra=extra)
    result = registry.load("checkers", checker).check(writer.to_history(), CheckContext())
    return {anomaly.name for anomaly in result.anomalies if not anomaly.allowed}


def records(*offsets):
    return [["p", offset, f"v{offset}"] for offset in offsets]


SENDS = [call(0, "send", key="p", value=f"v{offset}", offset=offset) for offset in range(3)]
FINAL = call(9, "final-read", records(0, 1, 2), key="p", end=3)


@pytest.mark.parametrize("f", ["final-read", "sink"])
def test_the_offsets_of_a_batch_increase(f):
    def check(*offsets):
        return find("log", *SENDS, call(1, f, records(*offsets), key="p", next=3, end=3))

    assert check(0, 1, 2) == set()
    assert check(0, 2, 1) == check(0, 1, 1, 2) == {"nonmonotonic-poll"}


@pytest.mark.parametrize("f", ["consume", "sink"])
def test_records_that_a_processor_received_must_have_been_sent(f):
    assert "phantom-read" in find("log", *SENDS, call(1, f, [["p", 0, "other"]]), FINAL)


def test_a_killed_poll_cannot_have_taken_a_later_record():
    killed, poll = call(1, "poll", outcome="info"), call(2, "poll", records(0, 2), group="g")
    assert find("delivery", *SENDS, killed, poll, FINAL) == set()
    assert find("delivery", killed, *SENDS, poll, FINAL) == {"consume-lost"}


def test_a_killed_sink_explains_only_offsets_that_it_can_have_reached():
    def check(position, fetched, sent_before=3):
        started = call(1, "sink", [], key=0, resumed=[position])
        commit = call(2, "sink", [], key=0, commits=[{"offsets": [["p", 3]], "outcome": "ok"}])
        first = call(4, "sink", [], key=0, commits=[{"offsets": [["p", 1]], "outcome": "ok"}])
        steps = (
            *SENDS[:sent_before],
            first,
            started,
            call(1, "sink", key=0, outcome="info"),
            *SENDS[sent_before:],
        )
        return find("delivery", *steps, commit, call(3, "sink", [], key=0, resumed=[["p", fetched]]))

    assert check(["p", 1], 2) == set()
    assert check(["p", 1], 1) == check(["q", 0], 2) == check(["p", 1], 2, 1) == {"offset-regression"}


def test_a_view_reflects_the_writes_below_its_end_offsets():
    def check(row, end):
        puts = (call(0, "put", key="k", value=f"v{n}", asked={"partition": "p"}, offset=n) for n in range(2))
        return find("compaction", *puts, call(1, "view", {"k": row}, ends={"p": end}, reached=True))

    assert check([1, "v1"], 2) == check([0, "v0"], 1) == set()
    assert check([0, "v0"], 2) == {"compaction-lost-key"}
    assert check([5, "v1"], 2) == {"duplicate"}


def test_an_unknown_write_does_not_excuse_an_overwritten_final_value():
    writes = [call(n, "write", key="k", value=n, outcome=end) for n, end in enumerate(["info", "ok", "ok"])]
    assert find("deletes", *writes, call(9, "final-read", 0, key="k")) == set()
    assert find("deletes", *writes, call(9, "final-read", 1, key="k")) == {"lost-write"}


def test_a_row_is_not_read_before_its_write_begins():
    write, read = call(0, "write", key="k", value=[1, 2]), call(1, "read", [1, 2], key="k")
    assert (find("rows", write, read), find("rows", read, write)) == (set(), {"phantom-read"})


def test_a_transaction_sees_its_own_append_once():
    def check(elements):
        steps = [["append", "k", 1], ["append", "k", 2]]
        return find("elle", call(0, "txn", [*steps, ["r", "k", elements]], value=[*steps, ["r", "k", None]]))

    assert check([1, 2]) == set()
    assert "duplicate-elements" in check([1, 1, 2]) & check([2, 1, 2])
