"""A command line that found a bug in a release still finds it."""

import sys
from pathlib import Path

import gates
import pytest


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize("name", gates.GATES)
def test_detection_rate(name):
    gate = gates.GATES[name]
    # A seed gives another run in another series, so one more miss is chance.
    required = max(1, max(gate["found"].values()) - 1)
    assert gates.count_detections(Path(sys.executable).with_name("chaos"), gate) >= required
