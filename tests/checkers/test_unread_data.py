"""A replay tolerates too little activity, but not data that was never read back."""

from pathlib import Path

import pytest
from told import told

from chaos_harness.harness.api.checker import CheckContext
from chaos_harness.harness.api.diagnosis.symptoms import SECONDARY, drop_symptoms_across
from chaos_harness.harness.api.history.history import build_history, read_history
from chaos_harness.harness.api.results import Anomaly, Result, Verdict, add_violations
from chaos_harness.harness.run.checking.verdict import compute_verdict

HERE = Path(__file__).parent


def is_thin(history, checker):
    result = compute_verdict(history, CheckContext(config={"elle.model": "kafka"}), [checker], scheduled=None)
    assert result.results[0].verdict == "unknown"
    return result.is_thin


@pytest.mark.parametrize(
    ("checker", "name"),
    [
        ("exactly-once", "eos-loss--retention-took-the-beginning-of-the-output"),
        ("exactly-once", "eos-loss--an-open-transaction-may-hide-it"),
        ("exactly-once", "eos-loss--left-undone-at-the-end"),
        ("log", "lost-write--removed-before-anybody-read-one"),
        ("log", "lso-stuck--the-transaction-may-still-time-out"),
        ("elle", "torn-txn--an-open-transaction-hides-the-rest"),
        ("elle", "aborted-read--nothing-was-polled"),
        ("group", "consume-lost--the-effects-were-never-read"),
        ("delivery", "consume-lost--a-group-did-not-come-to-the-end"),
        ("compaction", "compaction-lost-key--the-view-did-not-come-to-the-end"),
        ("skew", "counter-under--there-is-no-total"),
        ("watch", "watch-gap--nobody-watched-to-the-end"),
        ("divergence", "divergence--nobody-looked"),
    ],
)
def test_unread_data_is_not_too_little_activity(checker, name):
    directory = "transactions/histories/kafka" if checker == "elle" else f"histories/{checker}"
    assert not is_thin(read_history(HERE / directory / f"{name}.unknown.jsonl"), checker)


def test_an_undrained_queue_is_not_too_little_activity():
    assert not is_thin(build_history(told("0 enqueue a")), "total-queue")


@pytest.mark.parametrize("checker", ["exactly-once", "log", "elle", "delivery", "compaction", "total-queue"])
def test_a_run_without_an_acknowledged_write_has_too_little_activity(checker):
    path = HERE / "transactions/histories/kafka/aborted-read--nothing-was-committed.unknown.jsonl"
    assert is_thin(read_history(path), checker)


@pytest.mark.parametrize(
    ("checker", "name", "expected"),
    [
        ("offsets", "nonmonotonic-end-offset--answers-without-an-epoch", False),
        ("offsets", "nonmonotonic-end-offset--nobody-answered", True),
        ("keyed-order", "key-order-violation--a-poll-of-unknown-outcome-may-have-processed-it", False),
        ("keyed-order", "key-order-violation--no-two-of-a-key", True),
    ],
)
def test_a_possible_anomaly_is_not_too_little_activity(checker, name, expected):
    assert is_thin(read_history(HERE / f"histories/{checker}/{name}.unknown.jsonl"), checker) == expected


@pytest.mark.parametrize(
    ("cause", "before", "after"),
    [("duplicate", "unknown", "unknown"), ("duplicate", "valid", "valid"), ("lso-stuck", "unknown", "valid")],
)
def test_dropping_a_symptom_keeps_the_doubt_of_its_checker(cause, before, after):
    symptom = Anomaly(name="phantom-offset", summary="", ops=(1,), data={SECONDARY: True})
    group = add_violations(Result(checker="group", verdict=Verdict(before)), [symptom])
    log = add_violations(
        Result(checker="log", verdict=Verdict.VALID), [Anomaly(name=cause, summary="", ops=(1,))]
    )
    trimmed, _ = drop_symptoms_across([group, log])
    assert (trimmed.anomalies, trimmed.verdict) == ((), after)
