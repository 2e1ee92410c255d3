"""The traces that tell Kafka's transaction flaws apart, and their nearest neighbours that name none."""

import pytest
from msgspec.structs import replace

from chaos_harness.harness.api.history.history import History
from chaos_harness.harness.api.history.ops import Op
from chaos_harness.harness.api.results import Anomaly
from chaos_harness.systems.apache_kafka.coordinator_log import CoordinatorLog
from chaos_harness.systems.apache_kafka.events import (
    CoordinatorElected,
    MarkerDropped,
    MarkerWritten,
    ProducerNamed,
)
from chaos_harness.systems.apache_kafka.markers import MarkerReader
from chaos_harness.systems.apache_kafka.transaction_evidence import find_transaction_evidence
from chaos_harness.systems.broker.log.batch import build_batch, build_control_batch, with_offset_and_epoch
from chaos_harness.systems.broker.log.records import encode_record

CONFIG = {"transaction.state.log.num.partitions": 1, "transaction.version": 2, "client": "aiokafka"}
COMMIT = MarkerWritten("a/0", 9, 7, "commit", 0, 1, False, began_ms=1_000, wall_ms=9_000)
ABORT = replace(COMMIT, partition="a/1", result="abort", coordinator_epoch=1, wall_ms=20_000)
DROPPED = MarkerDropped("a/1", "txn-1", 8_500)
FIRST = CoordinatorElected(0, 0, incarnation=0, wall_ms=0)
RESTARTED = replace(FIRST, incarnation=1, wall_ms=8_000)


def find(*events, ops=(), anomalies=(), **config):
    reported = [each.to_node_event(0, "b1") for each in (ProducerNamed("txn-1", 7), *events)]
    found = find_transaction_evidence(CONFIG | config, History(ops), reported, anomalies)
    return [(each.flaw, *each.brings) for each in found]


@pytest.mark.parametrize(
    ("events", "flaws"),
    [
        ([FIRST, RESTARTED, COMMIT, ABORT], ["acts-before-registration"]),
        ([FIRST, RESTARTED, COMMIT, ABORT, DROPPED, COMMIT], ["acts-before-registration"]),
        ([RESTARTED, COMMIT, ABORT], ["uncommitted-transaction-state"]),
        ([FIRST, COMMIT, ABORT], []),
        ([FIRST, replace(RESTARTED, wall_ms=9_500), COMMIT, ABORT], []),
        ([FIRST, RESTARTED, COMMIT, replace(ABORT, result="commit")], []),
        ([FIRST, RESTARTED, COMMIT, replace(ABORT, coordinator_epoch=0)], []),
        ([FIRST, RESTARTED, COMMIT, replace(ABORT, wall_ms=8_900)], []),
        ([FIRST, RESTARTED, COMMIT, replace(ABORT, began_ms=9_100)], []),
        ([FIRST, RESTARTED, COMMIT, replace(ABORT, epochs_later=2)], []),
    ],
)
def test_two_coordinators_contradict_each_other(events, flaws):
    assert find(*events) == [(flaw,) for flaw in flaws]


@pytest.mark.parametrize(("version", "is_found"), [(2, True), (1, False)])
def test_a_second_marker_contradicts_the_first_only_if_epochs_identify_transactions(version, is_found):
    repeat = replace(ABORT, partition="a/0", offset=10, is_repeat=True)
    assert bool(find(FIRST, RESTARTED, COMMIT, repeat, **{"transaction.version": version})) == is_found


@pytest.mark.parametrize(
    ("partition", "name", "is_found"),
    [("a/1", "txn-1", True), ("a/1", "txn-2", False), ("a/0", "txn-1", False)],
)
def test_the_hung_transaction_is_the_one_whose_marker_was_dropped(partition, name, is_found):
    hung = Op(
        index=0,
        time=0,
        process=0,
        type="ok",
        f="list-open",
        key=partition,
        value=[{"transactional_id": name}],
    )
    by_workload = replace(ABORT, epochs_later=0)
    assert find(DROPPED, by_workload, ops=[hung]) == [("leaderless-marker", "lso-stuck")] * is_found


@pytest.mark.parametrize(
    ("key", "epochs_later", "is_found"), [("1", 2, True), ("2", 2, False), ("1", 1, False)]
)
def test_a_later_marker_ends_the_transaction_whose_marker_was_dropped(key, epochs_later, is_found):
    ops = [Op(index=0, time=0, process=0, type="ok", f="txn", key=key)]
    torn = Anomaly(name="torn-txn", summary="torn", ops=(0,))
    found = find(DROPPED, replace(ABORT, epochs_later=epochs_later), ops=ops, anomalies=[torn])
    assert found == [("leaderless-marker", "torn-txn")] * is_found


def test_only_late_markers_are_reported():
    def record(epoch, ms):
        fields = {"base_timestamp": ms, "max_timestamp": ms, "producer_id": 7, "producer_epoch": epoch}
        return build_batch(
            attributes=0x10, count=1, base_sequence=0, records=encode_record(0, None, b"x"), **fields
        )

    def marker(epoch, ms, commit):
        fields = {"producer_id": 7, "producer_epoch": epoch, "coordinator_epoch": 0}
        return build_control_batch(commit=commit, timestamp_ms=ms, **fields)

    batches = [record(0, 0), marker(1, 50, True), record(1, 1_000), record(2, 8_990), marker(3, 9_000, True)]
    batches += [marker(3, 9_500, False), marker(4, 9_900, False)]
    reader = MarkerReader("a/0")
    data = [with_offset_and_epoch(each, base_offset=at, leader_epoch=0) for at, each in enumerate(batches)]
    late = replace(COMMIT, offset=4, epochs_later=2)
    repeat = replace(late, offset=5, result="abort", is_repeat=True, wall_ms=9_500)
    assert [*reader.read(b"".join(data[:3])), *reader.read(b"".join(data[3:]))] == [late, repeat]
    assert reader.offset == 7


def test_only_complete_new_lines_of_the_log_are_read(tmp_path):
    start = "2026-12-31 18:08:27.841 [thread] INFO kafka.coordinator.transaction.Class - [id=1] "
    elected = f"{start}Elected as the txn coordinator for partition 3 at epoch 5\n"
    dropped = (
        f"{start}Couldn't find leader endpoint for partitions Set(my-topic-0, b-12) while trying to send "
        "transaction markers for txn-1.7, these partitions are likely deleted already"
    )
    path = tmp_path / "node.log"
    path.write_text(elected)
    log = CoordinatorLog(2, path)
    path.write_text(elected * 2 + dropped)
    [event] = log.take_events()
    assert (event.index, event.epoch, event.incarnation) == (3, 5, 2)
    path.write_text(f"{elected * 2}{dropped}\n")
    found = [(each.partition, each.transactional_id, each.wall_ms) for each in log.take_events()]
    assert found == [(name, "txn-1.7", event.wall_ms) for name in ("my-topic/0", "b/12")]
    assert CoordinatorLog(0, tmp_path / "absent").take_events() == []


def test_a_dropped_marker_does_not_explain_an_overdue_timeout():
    value = [{"transactional_id": "txn-1", "state": "Ongoing"}]
    listed = Op(index=0, time=0, process=0, type="ok", f="list-open", key="a/1", value=value)
    assert find(DROPPED, replace(ABORT, epochs_later=0), ops=[listed]) == []
