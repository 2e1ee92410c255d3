"""A node's report that a flaw acted is evidence only if that risk went wrong."""

import pytest

from chaos_harness.harness.api.node import NodeEvent
from chaos_harness.systems.broker.observation.flaw_evidence import find_flaw_evidence

FIRST = {
    "flaw": "uncommitted-transaction-state",
    "did": "acts",
    "places": ["output/0", "output/1"],
    "log": "__transaction_state/0",
    "epoch": 1,
    "offset": 7,
}
ANYWHERE = {"flaw": "acts-before-registration", "places": [""]}


@pytest.mark.parametrize(
    ("first", "second", "is_overridden"),
    [
        pytest.param({}, {}, True, id="another entry for the same partitions"),
        pytest.param({}, {"offset": 7}, False, id="the same entry"),
        pytest.param({}, {"places": ["output/0"]}, False, id="other partitions"),
        pytest.param({}, {"log": "__transaction_state/1"}, False, id="another log"),
        pytest.param({}, {"epoch": 1}, False, id="the same leader"),
        pytest.param(ANYWHERE, ANYWHERE, False, id="two quick restarts that lose nothing"),
    ],
)
def test_only_a_later_decision_about_the_same_partitions_overrides(first, second, is_overridden):
    events = [
        NodeEvent(100, "b1", "flaw-acted", FIRST | first),
        NodeEvent(200, "b2", "flaw-acted", FIRST | {"epoch": 2, "offset": 9} | second),
    ]
    assert [(each.start, each.end) for each in find_flaw_evidence(events)] == [(100, 200)] * is_overridden
