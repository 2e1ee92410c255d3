"""Transactions and consumer groups that stay stuck after recovery, and their nearest legal neighbours."""

import pytest

from chaos_harness.checkers.delivery import DeliveryChecker
from chaos_harness.checkers.exactly_once.checker import ExactlyOnceChecker
from chaos_harness.checkers.group.checker import GroupChecker
from chaos_harness.checkers.liveness import LivenessChecker
from chaos_harness.checkers.log.checker import LogChecker
from chaos_harness.checkers.transactions.kafka import check_kafka_transactions
from chaos_harness.harness.api.checker import CheckContext
from chaos_harness.harness.api.history.history import HistoryWriter

S = 10**9
HUNG = [{"offset": 0, "producer_id": 7, "transactional_id": "txn-1", "state": "CompleteCommit"}]


class Script:
    def __init__(self):
        self.seconds = 1
        self.writer = HistoryWriter(None, lambda: self.seconds * S)

    def add(self, f, key=None, asked=None, value=None, *, type="ok", plan=None, **extra):
        planned = plan or {}
        self.writer.append(0, "invoke", f, key=key, value=asked, extra=planned)
        self.writer.append(0, type, f, key=key, value=value, extra=planned | extra)

    def commit(self, key, *records):
        asked = [["send", name, value] for name, _, value in records]
        self.add("txn", key, asked, [["send", name, [offset, value]] for name, offset, value in records])

    def read_back(self, name, records, end, high_watermark=None):
        extra = {"from": 0, "next": end, "end": end, "high_watermark": high_watermark or end}
        self.add("final-read", name, None, [[name, *each] for each in records], **extra)

    def check(self, check, **context):
        result = check(self.writer.to_history(), CheckContext(**context))
        return result.verdict.value, [each for each in result.anomalies if not each.allowed]


def hang(behind, *, at=60):
    """`txn-1` hangs in a/0. After its abort, a final read returns the records `behind` it."""
    script = Script()
    script.commit("1", ("a/0", 0, "1"), ("a/1", 0, "2"))
    script.commit("2", ("a/0", 1, "3"), ("a/1", 2, "4"))
    script.seconds = at
    script.read_back("a/1", [(0, "2"), (2, "4")], 4)
    script.read_back("a/0", [], 0, 3)
    script.add("list-open", "a/0", None, HUNG)
    script.add("abort-open", "a/0", HUNG, HUNG)
    script.read_back("a/0", behind, 4)
    return script


def test_a_hung_transaction_is_named_and_its_abort_is_no_further_anomaly():
    script = hang([(1, "3")])
    _, [stuck] = script.check(LogChecker().check)
    assert stuck.name == "lso-stuck"
    assert "producer 7 (transactional ID txn-1, CompleteCommit" in stuck.summary
    assert script.check(check_kafka_transactions)[1] == []


def test_the_records_behind_a_hung_transaction_are_checked():
    script = hang([])
    _, [lost, stuck] = script.check(LogChecker().check)
    assert (lost.name, lost.affected, stuck.name) == ("lost-write", 1, "lso-stuck")
    _, [torn] = script.check(check_kafka_transactions)
    assert (torn.name, torn.affected) == ("torn-txn", 1)


def test_an_abort_before_the_timeout_does_not_make_a_run_valid():
    assert hang([(1, "3")], at=5).check(LogChecker().check) == ("unknown", [])


def drain(f, *, until, last=None, fault_at=None):
    """A group consumes offset 0 of e/0, and then receives nothing, or finally `last`."""
    script = Script()
    records = [["e/0", 0, "x"], ["e/0", 1, "y"]]
    for _, offset, value in records:
        script.add("send", "e/0", value, value, offset=offset)

    def poll(received, plan, **extra):
        if f == "transfer":
            received = {"inputs": received, "outputs": []}
        script.add(f, "0", None, received, plan={"plan": plan}, group="g", commits=[], **extra)

    assigned = {} if f == "poll" else {"assigned": ["e/0"]}
    poll(records[:1], "work", **assigned)
    for script.seconds in range(10, until):
        poll([], "drain", remaining=1, **assigned)
        for kind in ("pause", "resume") if script.seconds == fault_at else ():
            script.writer.append("nemesis", "ok", kind, value={"fault": 0, "targets": ["b1"]})
    if last is not None:
        poll(records[1:] if last == "record" else [], "drain", remaining=int(last == "record"), **assigned)
    script.read_back("e/0", [each[1:] for each in records], 2)
    return script


@pytest.mark.parametrize(
    ("f", "checker", "grace_s"),
    [
        ("consume", GroupChecker, 46),
        ("transfer", ExactlyOnceChecker, 25),
        ("sink", DeliveryChecker, 25),
        ("poll", DeliveryChecker, 25),
    ],
)
def test_a_group_never_consumes_a_partition(f, checker, grace_s):
    def is_stuck(script, **context):
        _, anomalies = script.check(checker().check, **context)
        return "consumer-stuck" in [each.name for each in anomalies]

    assert is_stuck(drain(f, until=11 + grace_s))
    assert not is_stuck(drain(f, until=10 + grace_s))
    assert not is_stuck(drain(f, until=99), has_recovered=False)
    assert not is_stuck(drain(f, until=99, fault_at=90))
    assert not is_stuck(drain(f, until=99, last="record"))
    assert not is_stuck(drain(f, until=99, last="nothing left"))


def test_a_group_needs_time_to_find_a_new_partition():
    script = drain("consume", until=99)
    script.add("grow", "e", 2, 2)
    for age_ms, names in ((60_000, []), (1_000, ["consumer-stuck"])):
        _, found = script.check(GroupChecker().check, config={"metadata.max.age.ms": age_ms})
        assert [each.name for each in found] == names


@pytest.mark.parametrize(
    ("fetched", "names"), [(1, []), (0, ["offset-regression"]), (None, ["offset-regression"])]
)
@pytest.mark.parametrize("later", [[], [1, 1]])
def test_the_final_offsets_of_a_group_are_checked(fetched, later, names):
    script = Script()
    commit = {"offsets": [["e/0", 1]], "generation": 1, "outcome": "ok"}
    script.add("consume", None, None, [["e/0", 0, "x"]], commits=[commit], assigned=["e/0"])
    for offset in (fetched, *later):
        script.add("committed", None, None, [["e/0", offset]])
    assert [each.name for each in script.check(GroupChecker().check)[1]] == names


TIMED_OUT = ("info", None)
"""An operation that the harness ends has no transactional ID."""


@pytest.mark.parametrize(
    ("attempts", "stuck"),
    [
        ([TIMED_OUT, ("ok", "eos-1"), TIMED_OUT, ("ok", "eos-1")], []),
        ([("fail", "eos-1"), ("fail", "eos-1"), ("info", "eos-1"), ("ok", "eos-1.7")], []),
        ([("info", "eos-1"), TIMED_OUT, ("info", "eos-1.7")], ["eos-1.7"]),
        ([TIMED_OUT] * 3, ["transfer 1"]),
    ],
)
def test_a_pipeline_is_one_producer_whatever_ids_its_attempts_have(attempts, stuck):
    script = Script()
    script.add("transfer", "0", transactional_id="eos-0")
    for outcome, name in attempts:
        script.add("transfer", "1", type=outcome, **({"transactional_id": name} if name else {}))
        script.seconds += 15
    assert [each.where for each in script.check(LivenessChecker().check)[1]] == stuck
