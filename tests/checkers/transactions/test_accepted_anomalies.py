"""Accepting an anomaly of `elle` leaves the doubts of its check."""

import pytest

from chaos_harness.checkers.transactions import ElleChecker
from chaos_harness.harness.api.checker import CheckContext
from chaos_harness.harness.api.history.history import HistoryWriter
from chaos_harness.harness.api.history.ops import FINAL_MARKER
from chaos_harness.harness.run.checking.signatures import sign_results

DIRTY_READ = [("fail", ["append", "x", 1]), ("ok", ["r", "x", [1]])]
COMMIT = [("ok", ["append", "y", 1]), ("ok", ["r", "y", [1]])]
AMBIGUOUS = [("ok", ["append", "y", 1]), *COMMIT]
LOSS = [
    ("ok", ["append", "z", 1]),
    ("ok", ["append", FINAL_MARKER, 0]),
    ("ok", ["r", "z", []], ["r", FINAL_MARKER, [0]]),
]
DIRTY_POLL = [("fail", ["send", "t/0", "a"]), ("ok", ["poll", {"t/0": [[0, "a"]]}])]


def accept_all(transactions, model="list-append", final_records=()):
    """Return the names of the violations, and the verdict once they are accepted."""
    writer = HistoryWriter(None, lambda: len(writer.ops))
    for outcome, *steps in transactions:
        writer.append(0, "invoke", "txn", value=steps)
        writer.append(0, outcome, "txn", value=steps)
    if final_records:
        writer.append(1, "invoke", "final-read", key="t/0")
        extra = {"from": 0, "next": 2, "end": 2}
        writer.append(1, "ok", "final-read", key="t/0", value=final_records, extra=extra)
    history = writer.to_history()
    context = CheckContext(options={"model": model, "consistency-model": "read-committed"})
    result = ElleChecker().check(history, context)
    assert (result.verdict, result.reason) == ("invalid", None)
    [accepted] = sign_results([result], "w", history, ["*"])
    return {each.name for each in result.anomalies if not each.allowed}, accepted.verdict


@pytest.mark.parametrize(
    ("transactions", "names", "verdict"),
    [
        (DIRTY_READ, {"G1a"}, "unknown"),
        (DIRTY_READ + COMMIT, {"G1a"}, "valid"),
        (AMBIGUOUS + LOSS, {"lost-write"}, "unknown"),
        (COMMIT + LOSS, {"lost-write"}, "valid"),
        (DIRTY_READ + AMBIGUOUS + LOSS, {"G1a", "lost-write"}, "unknown"),
    ],
)
def test_lists_keep_their_doubt(transactions, names, verdict):
    assert accept_all(transactions) == (names, verdict)


def test_logs_keep_their_doubt():
    assert accept_all(DIRTY_POLL, "kafka") == ({"aborted-read"}, "unknown")
    committed = [*DIRTY_POLL, ("ok", ["send", "t/0", "b"])]
    assert accept_all(committed, "kafka", [["t/0", 1, "b"]]) == ({"aborted-read"}, "valid")
