"""A send of several records, of which the server acknowledged only some."""

import pytest

from chaos_harness.checkers.log.checker import LogChecker
from tests.checkers.test_stuck_at_the_end import Script


@pytest.mark.parametrize(
    ("offsets", "kept", "foreign", "expected"),
    [
        ([1, None], "x", False, ["lost-write"]),
        ([1, None], "xy", False, []),
        ([None, None], "x", False, []),
        ([1, None], "x", True, []),
    ],
)
def test_only_the_acknowledged_records_must_survive(offsets, kept, foreign, expected):
    script = Script()
    script.add("send", "e/0", "x", "x", offset=0)
    script.writer.append(1, "invoke", "send", key="e/0", value=["y", "z"])
    script.writer.append(1, "info", "send", key="e/0", value=["y", "z"], extra={"offsets": offsets})
    script.read_back("e/0", list(enumerate(kept)), len(kept))
    verdict, anomalies = script.check(LogChecker().check, foreign=foreign)
    assert [each.name for each in anomalies] == expected
    assert verdict == ("invalid" if expected else "valid")
    for anomaly in anomalies:
        assert "acknowledged to process 1" in anomaly.summary
        assert any("is acknowledged at offset 1" in step.text for step in anomaly.story)
