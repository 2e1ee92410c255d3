"""A command line that found a bug in a release still finds it."""

import gates
import pytest

from tests.warm_start import forked_chaos

IN_CI = ("acks-1", "weak-quorums", "commits-first")
"""A gate for each command and bundled system. `tests/installation/` already runs a search, a suite and an
audit of earlier releases that find the same bugs as the gates `search`, `suite` and `audit`.
"""


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=() if name in IN_CI else pytest.mark.campaign) for name in gates.GATES]
)
def test_detection_rate(name):
    gate = gates.GATES[name]
    # A seed gives another run in another series, so one more miss is chance.
    required = max(1, max(gate["found"].values()) - 1)
    assert gates.count_detections(forked_chaos(), gate, enough=required) >= required
