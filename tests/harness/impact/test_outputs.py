"""How inputs are followed to their results, each rule beside its nearest neighbour."""

import pytest
from test_outages import END, build, call, consume, measure, ns, probe

from chaos_harness.harness.api import registry
from chaos_harness.harness.api.checker import CheckContext
from chaos_harness.harness.api.history.op_kinds import KINDS
from chaos_harness.harness.api.impact import END_TO_END
from chaos_harness.harness.api.probes import Wait
from chaos_harness.harness.impact.evidence import collect_evidence
from chaos_harness.harness.impact.outputs import list_commits, list_deliveries, list_turns, list_waits
from chaos_harness.harness.impact.spans import Span, Spans

SEND = call(0, "send", 1, 2, key="t/0", value="a")
RECORD = ["t/0", 0, "a"]
MOVED = {"inputs": [RECORD], "outputs": [["output/0", 0, "b"]]}


def get_turns(events):
    return list_turns(build(events, ()), KINDS, [Spans()] * 4)


def follow(events, visible=None):
    """Return each wait's unit, start, end and pause, in seconds."""
    waits = list_waits(build(events, ()), get_turns(events), visible)
    return [(one.unit, one.start / 1e9, one.done and one.done / 1e9, one.paused / 1e9) for one in waits]


@pytest.mark.parametrize(
    ("outcome", "plan", "has_pause"), [("ok", "work", True), ("fail", "work", False), ("ok", "leave", False)]
)
def test_last_turn_is_followed_by_a_pause_only_if_the_consumer_lives_on(outcome, plan, has_pause):
    (turn,) = get_turns(call(1, "consume", 1, 2, outcome, plan=plan))
    assert (turn.pause is not None) == has_pause


def test_turn_with_an_unknown_outcome_has_no_pause():
    assert get_turns([*call(1, "consume", 1, 2, "info"), *call(1, "consume", 5, 6)])[0].pause is None


@pytest.mark.parametrize(
    ("events", "wait"),
    [
        (call(1, "poll", 4, 5, value=[RECORD]), ("t/0", 2, 5, 0)),
        (call(1, "poll", 4, 5, value=["a", []]), ("t/0", 2, 5, 0)),
        (call(1, "poll", 4, 5, "fail", value=[RECORD]), ("t/0", 2, None, 0)),
        (
            call(1, "poll", 1, 1.5, value=[RECORD]),
            ("t/0", 1.5, 1.5, 0),
        ),  # The response to the send came later.
        (call(1, "dequeue", 4, 5, value="a"), ("", 2, 5, 0)),
        (call(1, "transfer", 4, 5, value=MOVED), ("t/0", 2, 5, 0)),
        ([*call(1, "poll", 2, 3), *call(1, "poll", 4, 5, value=[RECORD])], ("t/0", 2, 5, 1)),
        ([*call(1, "poll", 3, 7, value=[RECORD]), *call(2, "poll", 4, 5, value=[RECORD])], ("t/0", 2, 5, 0)),
        ([*call(1, "poll", 3, 5, value=[RECORD]), *call(2, "poll", 4, 7, value=[RECORD])], ("t/0", 2, 5, 0)),
    ],
)
def test_input_waits_for_its_first_receipt(events, wait):
    assert follow([*SEND, *events]) == [wait]


@pytest.mark.parametrize("record", ["abc", ["t/0", 0, "abc"]])
def test_record_is_a_value_or_ends_with_one(record):
    events = [*call(0, "send", 1, 2, key="t/0", value="abc"), *call(1, "poll", 4, 5, value=[record])]
    assert follow(events) == [("t/0", 2, 5, 0)]


@pytest.mark.parametrize(
    ("group", "waits"), [("g", [("g t/0", 2, 5, 0)]), ("h", [("g t/0", 2, 5, 0), ("h t/0", 2, None, 0)])]
)
def test_input_waits_in_each_group(group, waits):
    events = [*SEND, *call(1, "poll", 4, 5, value=[RECORD], group="g"), *call(2, "poll", 6, 7, group=group)]
    assert follow(events) == waits


@pytest.mark.parametrize("value", [None, {"a": 1}])
def test_turn_without_records_receives_no_input_of_that_text(value):
    events = [*call(0, "send", 1, 2, key="t/0", value=str(value)), *call(1, "poll", 4, 5, value=value)]
    assert follow(events) == [("t/0", 2, None, 0)]


@pytest.mark.parametrize(("f", "value", "paused"), [("transfer", MOVED, 1), ("poll", [RECORD], 0)])
def test_observed_result_has_one_wait_with_the_pause_of_its_pipeline(f, value, paused):
    events = [*SEND, *call(1, f, 2, 3, group="g"), *call(1, f, 4, 5, value=value, group="h")]
    assert follow(events, {"a": ns(6)}) == [("t/0", 2, 6, paused)]


@pytest.mark.parametrize(
    ("f", "value", "count"),
    [
        ("send", ["a", "b"], 2),
        ("txn", [["send", "t/0", "a"], ["poll", "t/0", []], ["send", "t/0"]], 1),
        ("txn", None, 0),
        ("batch", [["send", "t/0", "a"]], 0),
    ],
)
def test_each_acknowledged_record_is_an_input(f, value, count):
    assert len(follow(call(0, f, 1, 2, key="t/0", value=value))) == count


@pytest.mark.parametrize(
    ("outcome", "seen", "waits"),
    [("ok", 7, [(5, 7)]), ("ok", 4.5, [(4.5, 4.5)]), ("ok", None, [(5, None)]), ("fail", 7, [])],
)
def test_committed_output_waits_until_it_is_seen(outcome, seen, waits):
    history = build(call(1, "transfer", 4, 5, outcome, value=MOVED), ())
    found = list_commits(history, {"b": ns(seen)} if seen else {})
    assert [(wait.start, wait.done) for wait in found] == [(ns(start), ns(done)) for start, done in waits]


@pytest.mark.parametrize(
    ("f", "value", "found"),
    [
        ("poll", [RECORD], [("t/0", "a")]),
        ("dequeue", "abc", [("", "abc")]),
        ("poll", [["k", 1]], [("", "['k', 1]")]),
        ("dequeue", None, []),
        ("send", "a", []),
    ],
)
def test_deliveries_are_the_records_that_were_read(f, value, found):
    assert [one[:2] for one in list_deliveries(build(call(1, f, 4, 5, value=value), ()), KINDS)] == found


def collect(events, workload, probing=None, waits=()):
    context = CheckContext(workload=workload, probing=probing, main_end_ns=ns(END), concurrency=4)
    return collect_evidence(build(events, ()), context, registry.load("workloads", workload), waits)


@pytest.mark.parametrize(
    ("workload", "probing", "has_output", "has_latency"),
    [
        ("group", probe(), True, True),
        ("produce", probe(), False, False),
        ("slow-consumer", probe(), False, True),
        ("hot-key", probe(), False, True),
        ("eos", probe(), True, True),
        ("eos", None, False, False),  # Only the probes' observer sees its results.
        ("eos", probe(unmeasured={"reads": "refused"}), False, False),
    ],
)
def test_output_is_measured_only_where_consumers_should_keep_up(workload, probing, has_output, has_latency):
    evidence = collect(consume(0.2), workload, probing)
    latencies = (samples.measure_during(evidence.span) for samples in evidence.samples)
    assert ("output" in evidence.backlogs) == has_output
    assert any(one and one.operation == END_TO_END for one in latencies) == has_latency


@pytest.mark.parametrize(
    ("events", "has_output"),
    [
        ([*SEND, *call(1, "poll", 4, 5)], True),
        (call(1, "poll", 4, 5), False),
        (
            [*SEND, *call(1, "poll", END + 1, END + 2, value=[RECORD])],
            False,
        ),  # Nothing consumes until the end.
    ],
)
def test_output_needs_an_input_and_a_consumer(events, has_output):
    assert ("output" in collect(events, "group", probe()).backlogs) == has_output


def test_checker_can_supply_the_waits_of_the_output():
    waits = [Wait("t/0", ns(20), ns(25))]
    assert [wait.done for wait in collect([], "produce", probe(), waits).backlogs["output"].waits] == [ns(25)]


@pytest.mark.parametrize(("probing", "kinds"), [(probe(), "writes reads output"), (None, "writes output")])
def test_output_replaces_the_reads_only_if_there_are_no_probes(probing, kinds):
    assert list(measure(probing, build(consume(3)), "sink").outages) == kinds.split()


@pytest.mark.parametrize(
    ("workload", "f", "count"), [("group", "poll", 2), ("eos", "transfer", 2), ("eos", "poll", 0)]
)
def test_pauses_of_a_reader_of_observed_results_excuse_nothing(workload, f, count):
    events = [*SEND, *call(1, f, 2, 3), *call(1, f, 4, 5), *call(2, f, 6, 7, "info")]
    assert len(collect(events, workload, probe()).backlogs["output"].pauses) == count


@pytest.mark.parametrize(("workload", "samples"), [("eos", 0), ("group", 5)])
def test_final_read_gives_no_latency_of_an_observed_result(workload, samples):
    events = [*call(1, "poll", 1, 2), *call(0, "send", END + 1, END + 1, key="input/0", value="late")]
    for n in range(5):
        events += call(0, "send", 20 + n, 20 + n, key="input/0", value=str(n))
    events += call(1, "poll", END + 2, END + 3, value=[["input/0", n, str(n)] for n in range(5)])
    # The workload read these results while the observer, which has missed them, still ran.
    events += call(
        2, "final-read", 28, 29, value=[["output/0", n, f"0@{n}={n} by 1.0 1/1"] for n in range(5)]
    )
    evidence = collect(events, workload, probe())
    latency = evidence.samples[0].measure_during(Span(0, ns(2 * END)))
    assert (latency.samples, latency.failed_share) == (samples, 0 if samples else 1)
