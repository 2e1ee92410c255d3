"""A transaction that its coordinator can still end is overdue, and not hung."""

import pytest

from chaos_harness.checkers.log.hung_transactions import describe_open_transactions


@pytest.mark.parametrize(
    ("state", "expected"),
    [
        ("Ongoing", "timeout is overdue"),
        ("PrepareCommit", "markers are overdue"),
        ("CompleteCommit", "never ends"),
    ],
)
def test_the_state_at_the_coordinator_decides(state, expected):
    text = describe_open_transactions([{"producer_id": 7, "transactional_id": "txn-1", "state": state}])
    assert expected in text
    assert ("overdue" in text) != ("never ends" in text)
