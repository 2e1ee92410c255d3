"""A model and a checker of the same object apply the same conventions."""

import pytest

import chaos_harness

QUEUES = [{"model": "queue"}, {"checker": "total-queue"}]


def make_events(*steps):
    return [
        {"process": process, "type": kind, "f": f, "value": value}
        for process, (f, argument, outcome, result) in enumerate(steps)
        for kind, value in (("invoke", argument), (outcome, result))
    ]


@pytest.mark.parametrize("options", QUEUES)
@pytest.mark.parametrize(("taken", "verdict"), [(1, "valid"), (2, "invalid")])
def test_value_only_in_an_info_event(options, taken, verdict):
    events = make_events(("enqueue", None, "info", 1), ("dequeue", None, "ok", taken))
    assert chaos_harness.check(events, **options).verdict == verdict


@pytest.mark.parametrize("options", QUEUES)
@pytest.mark.parametrize(("taken", "verdict"), [({"n": "1"}, "valid"), ({"n": True}, "invalid")])
def test_values_inside_maps(options, taken, verdict):
    events = make_events(("enqueue", {"n": 1}, "ok", None), ("dequeue", None, "ok", taken))
    assert chaos_harness.check(events, **options).verdict == verdict
