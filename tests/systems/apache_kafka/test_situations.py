"""What chaos infers from polling an Apache Kafka cluster."""

from aiokafka.record.default_records import DefaultRecordBatchBuilder

from chaos_harness.harness.api.events import Leads
from chaos_harness.harness.api.history.history import History
from chaos_harness.harness.api.spec import Spec
from chaos_harness.harness.run.checking.subjects import find_unreached_subjects
from chaos_harness.harness.run.planning.plan import resolve_plan
from chaos_harness.systems.apache_kafka.compaction import read_log_head
from chaos_harness.systems.apache_kafka.events import Compacted, GroupMembers, Leaderless, Serving
from chaos_harness.systems.apache_kafka.situations import count_situations
from chaos_harness.systems.broker.log.batch import with_offset_and_epoch

ALL = ["b1", "b2", "b3"]


def count(*reports):
    events = [event.to_node_event(time, node) for time, (node, event) in enumerate(reports)]
    return {name: times for name, times in count_situations(events).items() if times}


def encode_log(*records, is_transactional=False):
    """Return one batch for each (offset, key, value)."""
    batches = []
    for offset, key, value in records:
        builder = DefaultRecordBatchBuilder(2, 0, is_transactional, 7, 0, 0, 1024)
        builder.append(0, 1, key, value, [])
        batches.append(with_offset_and_epoch(bytes(builder.build()), base_offset=offset, leader_epoch=0))
    return b"".join(batches)


def test_a_healthy_start_reaches_nothing():
    starts = [("b1", Serving(["b1"])), ("b1", Serving(ALL)), ("b1", GroupMembers("g", []))]
    assert count(*starts, ("b1", Leads("t/0", 0, ALL, ALL, 0))) == {}


def test_the_failure_of_a_coordinator():
    assert count(
        ("b1", Leads("__transaction_state/0", 0, ALL, ALL, 0)),
        ("b2", Leads("__transaction_state/0", 1, ["b2"], ALL, 1)),
        ("b2", Leads("__transaction_state/0", 1, ALL, ALL, 2)),
    ) == {"leader-change": 1, "coordinator-failover": 1, "isr-shrink": 1, "isr-of-one": 1, "isr-expand": 1}


def test_what_several_brokers_report_is_counted_once():
    states = [Serving(ALL), Serving(ALL[:2]), Leaderless("t/0", 3), GroupMembers("g", ["m"]), Serving(ALL)]
    reports = [(node, state) for state in states for node in ("b1", "b2")]
    assert count(*reports) == {"broker-fenced": 1, "leaderless": 1, "group-rebalance": 1}


def test_only_missing_offsets_show_a_compaction():
    whole = encode_log((5, b"a", b"1"), (6, b"a", b"2"), (7, b"b", b"1"))
    assert read_log_head(whole, 5)[:2] == (8, 0)
    assert read_log_head(whole[:-1], 5)[:2] == (7, 0)
    assert read_log_head(whole[:-1] + b"\xff", 5)[:2] == (7, 0), "a damaged batch"
    assert read_log_head(encode_log((6, b"a", b"2"), (9, b"b", b"1")), 5)[:2] == (10, 3)


def test_a_tombstone_has_expired_only_if_nothing_replaced_it():
    before = read_log_head(encode_log((0, b"gone", None), (1, b"back", None), (2, b"kept", None)), 0)
    after = read_log_head(encode_log((2, b"kept", None), (3, b"back", b"1")), 0)
    assert after.list_expired(before) == [0]
    aborted = read_log_head(encode_log((0, b"gone", None), is_transactional=True), 0)
    assert after.list_expired(aborted) == []


def test_compacted_kv_proves_nothing_without_a_compaction():
    def list_codes(events, system="kafka", **settings):
        spec = Spec(
            system=system, workload="compacted-kv", backend="local", nemesis="none", settings=settings
        )
        return [problem.code for problem in find_unreached_subjects(resolve_plan(spec), events, History(()))]

    assert list_codes([]) == ["subject-not-reached"]
    assert list_codes([Compacted("table/0", 9, 3).to_node_event(0, "b1")]) == []
    assert list_codes([], **{"compacted-kv.policy": "delete"}) == []
    assert list_codes([], system="broker") == []
