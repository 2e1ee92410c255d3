"""The rules that count lost writes and date them, each beside its nearest neighbour."""

import pytest
from test_loss import Recorder, lose

from chaos_harness.harness.api.failures import SIGNATURE
from chaos_harness.harness.api.results import Anomaly, Result, Verdict
from chaos_harness.harness.impact.loss import is_accepted


def report(name="lost-write", checker="log", **fields):
    anomaly = Anomaly(name=name, summary="", ops=(), **fields)
    return Result(checker=checker, verdict=Verdict.INVALID, anomalies=(anomaly,))


def record(*names):
    """Record an operation of each name, one a second. Their invocations are 0, 2, 4 and so on."""
    recorder = Recorder()
    for time, name in enumerate(names, start=1):
        recorder.call(time, name)
    return recorder


def test_loss_that_no_checker_identifies_has_no_seconds_and_may_belong_to_any_fault():
    impact = record(*["add"] * 9).measure([report(affected=3, writes=(0,))], ((0.5, 2), (5, 6)))
    assert (impact.loss.bounds_s, [fault.lost for fault in impact.faults]) == ((0, None), [(0, 3), (0, 3)])


@pytest.mark.parametrize(("name", "cited", "count"), [("lost-write", (0, 0), 2), ("consume-lost", (0, 2), 2)])
def test_operation_can_lose_several_writes(name, cited, count):
    impact = record("add", "add").measure([report(name, affected=2, writes=cited)])
    assert impact.loss.writes == count and impact.loss.longest_s is not None


def test_checker_that_found_fewer_writes_of_an_operation_does_not_lower_the_count():
    results = [report(affected=2, writes=(0, 0)), report(checker="set", affected=1, writes=(0,))]
    assert record("add").measure(results).loss.longest_s is not None


def test_only_a_write_can_be_a_lost_write():
    assert record("read").measure([report(affected=1, writes=(0,))]).loss.longest_s is None


@pytest.mark.parametrize(("events", "time"), [(2, 1.01), (1, 1)])
def test_lost_write_without_a_response_is_dated_by_its_invocation(events, time):
    recorder = record("add")
    del recorder.ops[events:]
    (group,) = recorder.measure([report("vanished-read", affected=1, writes=(0,))]).loss.groups
    assert group.start_s == time


def test_count_stands_without_a_checker_that_is_known_to_find_losses():
    assert not record("add").measure([report(checker="mine", affected=1, writes=(0,))]).loss.is_lower_bound


@pytest.mark.parametrize(
    ("result", "is_measured"),
    [
        (Result(checker="log", verdict=Verdict.VALID), True),
        (Result(checker="linearizable", verdict=Verdict.VALID), True),
        (Result(checker="program", verdict=Verdict.VALID), True),
        (Result(checker="mine", verdict=Verdict.VALID), False),
        (Result(checker="log", verdict=Verdict.INVALID, otherwise="nothing was read"), False),
        (report("nonlinearizable", "linearizable", allowed=True), True),  # The settings permit stale reads.
        (report("nonlinearizable", "linearizable", allowed=True, data={SIGNATURE: "stale"}), False),
    ],
)
def test_absence_of_loss_needs_a_checker_that_would_have_seen_it(result, is_measured):
    assert (record("add").measure([result]).loss is not None) == is_measured


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"allowed": True}, False),
        ({"data": {SIGNATURE: ""}}, False),
        ({"allowed": True, "flaw": "known"}, True),
    ],
)
def test_accepted_anomaly_is_allowed_by_the_user_and_not_by_the_settings(fields, expected):
    assert is_accepted(Anomaly(name="lost-write", summary="", ops=(), **fields)) == expected


@pytest.mark.parametrize(("write", "count"), [(60, 0), (120, 1)])
def test_write_counts_as_sent_afterwards_only_once_its_fault_has_ended(write, count):
    assert lose([write], ((5, 10),)).faults[0].lost_afterwards == count


@pytest.mark.parametrize(("faults", "jointly"), [(((5, 10),), 0), (((5, 10), (6, 9)), 1)])
def test_only_overlapping_faults_lose_a_write_jointly(faults, jointly):
    assert lose([70], faults).faults[0].lost_jointly == jointly


def test_upper_bound_in_seconds_is_that_of_the_worst_fault():
    numbers = [*range(50, 80), 200]
    windows = [*((n, 120) for n in range(50, 80)), (200, 200)]
    assert lose(numbers, ((5, 9), (11, 12), (20, 21)), windows).loss.bounds_s[1] == 3


@pytest.mark.parametrize(("faults", "seconds"), [(((5, 9),), 0.9), (((5, 5.3), (5.7, 9)), 0.1)])
def test_loss_goes_on_between_two_lost_writes_only_within_one_fault(faults, seconds):
    assert lose([50, 58], faults, deposing=[]).loss.bounds_s[0] == seconds


@pytest.mark.parametrize(
    ("f", "key", "outcome", "seconds"),
    [
        ("send", "t/1", "ok", 5),
        ("send", "t/0", "ok", 1),
        ("send", "t/0", "fail", 5),
        ("add", "other", "ok", 1),
    ],
)
def test_only_acknowledged_writes_to_its_partition_interrupt_a_loss(f, key, outcome, seconds):
    recorder = Recorder()
    first = recorder.call(1, f, key="t/0")
    for number in range(10):
        recorder.call(2 + number / 10, f, key=key, outcome=outcome)
    last = recorder.call(6, f, key="t/0")
    for number in range(100):
        recorder.call(7 + number / 10, "send", key="t/9")
    loss = recorder.measure([report(affected=2, writes=(first, last))], ((0, 20),)).loss
    assert round(loss.longest_s) == seconds


@pytest.mark.parametrize(("shard", "seconds"), [("a", 1), ("b", 5)])
def test_send_without_a_key_belongs_to_the_shard_that_answered(shard, seconds):
    recorder = Recorder()
    first = recorder.call(1, "send", shard="a")
    for number in range(10):
        recorder.call(2 + number / 10, "send", shard=shard)
    last = recorder.call(6, "send", shard="a")
    for number in range(100):
        recorder.call(7 + number / 10, "send", shard="c")
    loss = recorder.measure([report(affected=2, writes=(first, last))], ((0, 20),)).loss
    assert round(loss.longest_s) == seconds


@pytest.mark.parametrize(("gone", "seconds"), [(50, 0.1), (80, 3.1)])
def test_loss_may_go_on_until_a_later_write_if_one_fault_may_have_lost_both(gone, seconds):
    def get_shard(number):
        return "a" if number in (50, 80) else "b"

    impact = lose([50, 80], ((5, 6), (7, 9)), [(50, gone), (80, 80)], get_shard, deposing=[])
    assert impact.loss.bounds_s[1] == seconds


@pytest.mark.parametrize(("cited", "count", "is_lower_bound"), [((0, 0), 1, False), ((0, 2), 1, True)])
def test_observations_count_each_write_once_and_must_all_be_writes(cited, count, is_lower_bound):
    loss = record("add", "read").measure([report("vanished-read", affected=2, writes=cited)]).loss
    assert (loss.writes, loss.is_lower_bound) == (count, is_lower_bound)
