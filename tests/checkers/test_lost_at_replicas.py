"""A loss on all replicas reads differently from a divergence."""

import pytest

import chaos_harness


@pytest.mark.parametrize(
    ("at_n1", "phrase"),
    [([], "at every replica that answered (n1, n2)"), (["a"], "at n2, but present at n1")],
)
def test_summary_names_the_replicas(at_n1, phrase):
    events = [{"type": kind, "process": 0, "f": "add", "key": "s", "value": "a"} for kind in ("invoke", "ok")]
    for node, members in (("n1", at_n1), ("n2", [])):
        read = {"process": 0, "f": "final-read", "key": "s", "final_at": node}
        events += [read | {"type": "invoke"}, read | {"type": "ok", "value": members}]
    [anomaly] = [
        each for each in chaos_harness.check(events, checker="set").anomalies if each.name == "lost-write"
    ]
    assert phrase in anomaly.summary
