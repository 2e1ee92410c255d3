"""Abandoned transactions, undelivered records and restarted generations, with their legal neighbours."""

import pytest

from chaos_harness.checkers.group.checker import GroupChecker
from chaos_harness.checkers.log.checker import LogChecker
from chaos_harness.checkers.offsets import OffsetsChecker
from chaos_harness.checkers.transactions.kafka import check_kafka_transactions
from tests.checkers.test_stuck_at_the_end import Script

GRACE_S = 25
RECORDS = [(0, "x"), (1, "y")]


def check(script, checker, **context):
    verdict, anomalies = script.check(checker, **context)
    return [each.name for each in anomalies] or verdict


def add_fault(script):
    for kind in ("pause", "resume"):
        for type in ("invoke", "ok"):
            script.writer.append(
                "nemesis", type, kind, value={"fault": 0, "targets": ["b1"], "verified": True}
            )


def send_records(last="ok"):
    script = Script()
    script.add("send", "e/0", "x", "x", offset=0)
    script.add("send", "e/0", "y", "y", type=last, offset=1)
    return script


@pytest.mark.parametrize(
    ("fields", "visible", "expected"),
    [
        ({"commit_asked": False}, 2, ["aborted-read"]),
        ({"commit_asked": False}, 1, "valid"),
        ({"commit_asked": True}, 2, "valid"),
        ({}, 2, "valid"),
    ],
)
def test_a_transaction_commits_only_on_request(fields, visible, expected):
    script = Script()
    script.commit("1", ("e/0", 0, "x"))
    script.writer.append(1, "invoke", "txn", value=[["send", "e/0", "y"]])
    script.writer.append(1, "info", "txn", value=[["send", "e/0", [1, "y"]]], extra=fields)
    script.read_back("e/0", RECORDS[:visible], 4)
    assert check(script, check_kafka_transactions) == expected


def stop_final_read(seconds, *, last="ok", fault_at=None, step=1):
    script = send_records(last)
    script.add("final-read", "e/0", None, [["e/0", 0, "x"]], next=1, end=2, reached=False)
    for script.seconds in range(1 + step, 2 + seconds, step):
        script.add("final-read", "e/0", None, [], plan={"from": 1}, next=1, end=2, reached=False)
        if script.seconds == fault_at:
            add_fault(script)
    return script


def test_a_final_read_stops_in_front_of_an_acknowledged_record():
    log = LogChecker().check
    assert check(stop_final_read(GRACE_S), log) == ["consumer-stuck"]
    assert check(stop_final_read(GRACE_S - 1), log) == "unknown"
    assert check(stop_final_read(99, last="info"), log) == "unknown"
    assert check(stop_final_read(99, fault_at=90), log) == "unknown"
    assert check(stop_final_read(99, step=99), log) == "unknown"
    assert check(stop_final_read(99), log, has_recovered=False) == "unknown"
    assert check(stop_final_read(99), log, config={"request.timeout.ms": 60_000}) == "unknown"
    late = stop_final_read(99)
    late.read_back("e/0", RECORDS, 2)
    assert check(late, log) == "valid"


def catch_up(seconds, **last):
    script = send_records()
    script.read_back("e/0", RECORDS, 2)
    for script.seconds in range(1, 2 + seconds):
        script.add("poll", None, None, [], plan={"catch_up": ["e/0"]}, position=[["e/0", 1]])
    if last:
        script.add("poll", None, None, [], plan={"catch_up": ["e/0"]}, **last)
    return script


def test_a_running_consumer_never_catches_up():
    log = LogChecker().check
    assert check(catch_up(GRACE_S), log) == ["consumer-stuck"]
    assert check(catch_up(GRACE_S - 1), log) == "unknown"
    assert check(catch_up(99, position=[["e/0", 2]]), log) == "valid"
    assert check(catch_up(99), log, has_recovered=False) == "valid"
    assert check(catch_up(3, type="fail"), log) == "valid"


@pytest.mark.parametrize("generation", [1, 2])
@pytest.mark.parametrize(
    ("has_fault", "old_commit", "is_dual"),
    [(True, "refused", False), (True, "ok", True), (False, "refused", True)],
)
def test_generations_may_restart_if_the_old_members_are_fenced(generation, has_fault, old_commit, is_dual):
    script = Script()

    def consume(member, generation, outcome):
        commit = {"offsets": [["e/0", 1]], "generation": generation, "outcome": outcome}
        script.add(
            "consume",
            None,
            None,
            [],
            member=member,
            generation=generation,
            assigned=["e/0"],
            commits=[commit],
        )
        script.seconds += 1

    consume("old", 2, "ok")
    if has_fault:
        add_fault(script)
    consume("new", generation, "ok")
    consume("old", 2, old_commit)
    assert (check(script, GroupChecker().check, system="other.toml") == ["dual-ownership"]) == is_dual
    assert check(script, GroupChecker().check, system="kafka") == ["dual-ownership"]


def own_partition(script, member, generation, *, commits=True):
    commit = {"offsets": [["e/0", 1]], "generation": generation, "outcome": "ok"}
    fields = {"member": member, "generation": generation, "assigned": ["e/0"]}
    script.add("consume", None, None, [], commits=[commit] if commits else [], **fields)
    script.seconds += 1


@pytest.mark.parametrize(("delay_s", "is_dual"), [(1, False), (60, True)])
def test_a_fault_that_the_group_survived_excuses_nothing(delay_s, is_dual):
    script = Script()
    own_partition(script, "old", 2)
    add_fault(script)
    script.seconds += delay_s
    own_partition(script, "old", 2)
    own_partition(script, "new", 2)
    assert (check(script, GroupChecker().check, system="other.toml") == ["dual-ownership"]) == is_dual
    assert check(script, GroupChecker().check, system="kafka") == ["dual-ownership"]


@pytest.mark.parametrize(("rejoins_as", "is_dual"), [("another", False), ("old", True)])
def test_a_member_that_rejoins_with_its_id_was_not_forgotten(rejoins_as, is_dual):
    script = Script()
    own_partition(script, "old", 2)
    add_fault(script)
    own_partition(script, "new", 2)
    own_partition(script, "old", 2, commits=False)
    own_partition(script, rejoins_as, 3, commits=False)
    assert (check(script, GroupChecker().check, system="other.toml") == ["dual-ownership"]) == is_dual
    assert check(script, GroupChecker().check, system="kafka") == ["dual-ownership"]


@pytest.mark.parametrize(
    ("epoch", "has_fault", "second", "expected"),
    [
        (None, True, 6, "valid"),
        (None, True, 4, "unknown"),
        (0, True, 4, "unknown"),
        (0, False, 4, ["nonmonotonic-end-offset"]),
        (1, True, 4, ["nonmonotonic-end-offset"]),
    ],
)
def test_end_offsets_without_real_epochs(epoch, has_fault, second, expected):
    script = Script()
    if has_fault:
        add_fault(script)
    for end in (5, second):
        script.add("end-offset", None, None, [["e/0", end]], epochs=[] if epoch is None else [["e/0", epoch]])
    assert check(script, OffsetsChecker().check, system="other.toml") == expected
    if epoch is not None:
        assert check(script, OffsetsChecker().check, system="kafka") == ["nonmonotonic-end-offset"]
