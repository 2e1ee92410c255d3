"""A sink whose operation timed out may have committed offsets of the pipeline that it had claimed."""

import pytest

from chaos_harness.checkers.forgotten_offsets import find_offset_regressions
from chaos_harness.harness.api.history.history import build_history


def sink(process, pipeline, claim, outcome="ok", **fields):
    call = {"process": process, "f": "sink", "key": pipeline, "claim": claim}
    return [{**call, "type": "invoke"}, {**call, "type": outcome, **fields}]


@pytest.mark.parametrize(
    ("pipeline", "outcome", "resumed", "names"),
    [
        ("0", "ok", 3, ["offset-regression"]),
        ("0", "ok", 7, []),
        ("0", "unknown", 3, []),
        ("1", "ok", 3, ["offset-regression"]),
    ],
)
def test_timeout_in_a_newly_claimed_pipeline(pipeline, outcome, resumed, names):
    events = [
        *sink(0, "0", 1, resumed=[["t/0", 0]], commits=[{"offsets": [["t/0", 5]], "outcome": outcome}]),
        *sink(1, "1", 1, resumed=[["t/1", 0]]),
        *sink(1, pipeline, 2, "info"),
        *sink(2, "0", 3, resumed=[["t/0", resumed]]),
    ]
    assert [each.name for each in find_offset_regressions(build_history(events).operations)] == names
