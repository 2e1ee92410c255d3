"""A general rule adds no second name to damage that is already reported, and hides no other damage."""

from pathlib import Path

import msgspec
import pytest

from chaos_harness.harness.api.checker import CheckContext
from chaos_harness.harness.api.diagnosis.symptoms import SECONDARY, drop_symptoms, drop_symptoms_across
from chaos_harness.harness.api.history.history import History, read_history
from chaos_harness.harness.api.results import Anomaly, Result, Verdict
from chaos_harness.harness.run.checking.verdict import compute_verdict

HISTORIES = Path(__file__).parent / "histories" / "log"
LOW_END = Anomaly(name="nonmonotonic-end-offset", summary="", ops=(1,), where="t/0", data={SECONDARY: True})


def find_names(history, *checkers, **context):
    result = compute_verdict(history, CheckContext(**context), checkers, scheduled=None)
    assert not result.problems
    return {each.name for each in result.anomalies}


def load(name):
    [path] = HISTORIES.glob(f"*--{name}.*")
    return read_history(path)


@pytest.mark.parametrize(
    ("fields", "is_kept"),
    [
        ({}, True),
        ({"where": "t/0"}, False),
        ({"ops": (1, 2)}, False),
        ({"name": "lost-write"}, False),
        ({"name": "lost-write", "allowed": True}, True),
        ({"where": "t/0", "data": {SECONDARY: True}}, False),
        ({"where": "t/0", "data": {SECONDARY: True}, "allowed": True}, True),
        ({"name": LOW_END.name, "data": {SECONDARY: True}}, True),
    ],
)
def test_only_a_related_violation_replaces_a_secondary_one(fields, is_kept):
    other = Anomaly(**{"name": "duplicate", "summary": "", "ops": (2,), "where": "t/1"} | fields)
    assert drop_symptoms([other, LOW_END]) == ((other, LOW_END) if is_kept else (other,))


@pytest.mark.parametrize("name", ["unfenced-commit", "unstable-read", "phantom-offset"])
def test_a_loss_elsewhere_does_not_hide_a_bug_of_a_coordinator(name):
    found = (
        Anomaly(name="lost-write", summary="", ops=(2,), where="t/1"),
        msgspec.structs.replace(LOW_END, name=name),
    )
    assert drop_symptoms(found) == found


def test_the_violation_may_be_that_of_another_checker():
    def drop_first_input(op):
        if op.f == "transfer" and op.type == "ok" and op.extra["txn"] == "2.0":
            extra = op.extra | {"outcome": "empty"}
            return msgspec.structs.replace(op, value={"inputs": [], "outputs": []}, extra=extra)
        return msgspec.structs.replace(op, value=op.value[1:]) if op.key == "output/0" and op.value else op

    history = History(map(drop_first_input, load("a-pipeline-reads-an-input-and-crashes").ops))
    assert find_names(history, "log") == {"poll-skip"}
    assert find_names(history, "log", "exactly-once") == {"eos-loss"}


@pytest.mark.parametrize(
    ("name", "context"),
    [
        ("after-another-producer", {"config": {"acks": "1"}}),
        ("after-another-producer", {"config": {"exact.offsets": "none"}}),
        ("one-short-of-the-records", {"config": {"acks": "1"}}),
        ("one-short-of-the-records", {"config": {"visibility.delay.ms": 100}}),
        ("one-short-of-the-records", {"has_recovered": False}),
        ("a-pipeline-skips-an-input-and-crashes", {"config": {"eos.assignment": "subscribe"}}),
    ],
)
def test_a_general_rule_needs_its_guarantee(name, context):
    assert find_names(load(name), "log")
    assert not find_names(load(name), "log", **context)


def test_a_late_request_does_not_explain_an_acknowledged_commit_of_a_zombie():
    history = load("two-producers-alternate-with-one-id")
    context = CheckContext(workload="txn", system="broker", config={"client": "aiokafka-plain"})
    [unfenced] = compute_verdict(history, context, ["log"], scheduled=None).anomalies
    assert (unfenced.name, unfenced.blame) == ("unfenced-commit", "server")
    elsewhere = Anomaly(name="aborted-read", summary="", ops=(), where="t/1")
    assert drop_symptoms([elsewhere, unfenced]) == (elsewhere, unfenced)
    unacknowledged = msgspec.structs.replace(unfenced, data={SECONDARY: True})
    assert drop_symptoms([elsewhere, unacknowledged]) == (elsewhere,)


@pytest.mark.parametrize(("name", "is_kept"), [("lost-write", True), ("consume-lost", False)])
def test_a_loss_that_is_not_confined_to_a_partition_can_explain_a_coordinator(name, is_kept):
    commit = msgspec.structs.replace(LOW_END, name="unfenced-commit")
    assert (commit in drop_symptoms([Anomaly(name=name, summary="", ops=(2,)), commit])) == is_kept


def trim(verdict, own, others):
    """Return the verdict of a checker that had `LOW_END`, and doubts, after a lost write has explained it."""
    doubt = Result(checker="log", verdict=Verdict.UNKNOWN, reason="not all was read")
    first = Result(checker="log", verdict=verdict, anomalies=(LOW_END, *own), otherwise=doubt)
    lost = Anomaly(name="lost-write", summary="", ops=(2,))
    second = Result(checker="other", verdict=Verdict.INVALID, anomalies=(lost, *others))
    return drop_symptoms_across([first, second])[0].verdict


@pytest.mark.parametrize(("is_allowed", "verdict"), [(False, Verdict.INVALID), (True, Verdict.UNKNOWN)])
def test_a_checker_stays_invalid_while_it_has_another_violation(is_allowed, verdict):
    own = Anomaly(name="duplicate", summary="", ops=(3,), allowed=is_allowed)
    assert trim(Verdict.INVALID, [own], []) is verdict


@pytest.mark.parametrize(("is_allowed", "verdict"), [(False, Verdict.VALID), (True, Verdict.UNKNOWN)])
def test_only_a_violation_of_liveness_explains_why_not_everything_was_read(is_allowed, verdict):
    stuck = Anomaly(name="lso-stuck", summary="", ops=(3,), allowed=is_allowed)
    assert trim(Verdict.INVALID, [], [stuck]) is verdict


def test_an_inconclusive_checker_stays_inconclusive():
    assert trim(Verdict.UNKNOWN, [], [Anomaly(name="lso-stuck", summary="", ops=(3,))]) is Verdict.UNKNOWN


def test_a_checker_that_names_no_anomaly_stays_invalid():
    result = Result(checker="of-a-plugin", verdict=Verdict.INVALID)
    assert drop_symptoms_across([result]) == [result]
