"""The answer and the table of a study follow its measurements, and lead with what differs."""

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from chaos_harness.harness.api.bugs.hazards import UnshownHazard
from chaos_harness.harness.api.impact import Downtime, FaultSpan, Latency, Outage
from chaos_harness.harness.api.results import Verdict
from chaos_harness.harness.api.standard_failures import NO_FAULT, make_failure
from chaos_harness.harness.campaign.runs import Finding
from chaos_harness.harness.campaign.sweep.cells import summarize_cells
from chaos_harness.harness.campaign.sweep.comparison import compare_rows
from chaos_harness.harness.campaign.sweep.matrix import Matrix, Row, RunCoordinates
from chaos_harness.harness.campaign.sweep.table import _convert_run_to_table_row
from tests.harness.campaign.test_trade_offs import run
from tests.seeds import examples

FAILURES = {
    "killed": make_failure("killed", "when it is killed", "kill", "b1", 20_000),
    "cut": make_failure("cut", "when it is cut off", "partition", "b1", 20_000),
    "both": make_failure("both", "when two are killed", "kill", "b1+b2", 20_000),
    "schedule": make_failure("schedule", "under the schedule", "kill", "b1", 20_000),
    "calm": NO_FAULT,
    "zone": msgspec.structs.replace(
        make_failure("zone", "when zone a is lost", "kill", "rack(a)", 20_000), zone="a"
    ),
}


def struck(stop=0.0, *, lost=0, until_healed=False, failed=0.0, **fields):
    """Return a run whose one fault stops writes for `stop` seconds in all, but never for more than 1 s."""
    line = run(lost)
    writes = Outage(stop, min(stop, 1), downtime=Downtime(stop, stop + 0.5, until_healed))
    sends = Latency(operation="send", median_ms=1, p99_ms=1, samples=9, failed_share=failed)
    span = FaultSpan(7, 27, "fault", writes=writes, latencies=(sends,))
    return msgspec.structs.replace(
        line, impact=msgspec.structs.replace(line.impact, faults=(span,)), **fields
    )


def summarize(by_failure, repeats=msgspec.UNSET):
    failures = tuple(FAILURES[name] for name in by_failure)
    lines = [
        _convert_run_to_table_row(RunCoordinates(f"x={number}", failure.name, seed), line)
        for failure, rows in zip(failures, by_failure.values(), strict=True)
        for number, runs in enumerate(rows, start=1)
        for seed, line in enumerate(runs if isinstance(runs, list) else [runs])
    ]
    rows = tuple(
        Row(name=name, settings={"x": name}) for name in dict.fromkeys(line["row"] for line in lines)
    )
    names, planned = tuple(failure.name for failure in failures), {row.name: failures for row in rows}
    matrix = Matrix(name="m", nemeses=names, rows=rows, seeds=1, failures=planned, repeats=repeats)
    return matrix, summarize_cells(matrix, lines)


def compare(repeats=msgspec.UNSET, **by_failure):
    """Compare the rows `x=1`, `x=2` and so on, given the run or the runs of each for every failure."""
    return compare_rows(*summarize(by_failure, repeats))


def list_rows(comparison):
    return [(each.change, each.failure, *each.texts) for each in comparison.differences]


def test_a_loss_leads_and_its_price_follows():
    comparison = compare(killed=[struck(8), struck(8)], cut=[struck(lost=107), struck(30)])
    assert comparison.answer == (
        "x=1 loses acknowledged writes when it is cut off, and x=2 stops writes for 30 s when it is cut off"
    )
    assert list_rows(comparison) == [
        ("better", "cut", "107 writes lost", "nothing lost"),
        ("worse", "cut", "no stop, but data is lost", "writes stop for 30 s"),
    ]
    assert comparison.same == ("killed",)
    assert comparison.table == (
        ("killed", "writes stop for 8 s", "writes stop for 8 s"),
        ("cut", "107 writes lost", "writes stop for 30 s"),
    )


def test_a_loss_that_all_rows_share_is_a_note_and_hides_no_hazard():
    hazard = UnshownHazard(settings=("x=1",), anomalies=("lost-write",))
    held = struck(21, until_healed=True, not_shown=(hazard,))
    comparison = compare(killed=[held, struck(8)], cut=[struck(lost=97), struck(lost=110)])
    assert comparison.answer == "x=1 stops writes until healed when it is killed"
    assert comparison.hazards == (hazard,)
    assert comparison.notes == ("Every configuration loses data when it is cut off.",)
    assert comparison.same == ()


def test_a_stop_until_the_heal_has_its_seconds_beside_a_longer_one():
    comparison = compare(killed=[struck(20, until_healed=True), struck(55, until_healed=True)])
    assert list_rows(comparison) == [
        ("worse", "killed", "writes stop until healed (20 s)", "writes stop for 55 s")
    ]


def test_the_largest_difference_leads():
    comparison = compare(killed=[struck(12), struck(8)], cut=[struck(19), struck(3)])
    assert [each.failure for each in comparison.differences] == ["cut", "killed"]


@pytest.mark.parametrize(
    ("first", "second", "texts"),
    [
        ((30, 35, 44), (8, 9, 10), ("writes stop for 30 to 44 s", "writes stop for 8 to 10 s")),
        ((44, 40, 31), (30, 33, 38), None),
        ((9, 8, 0), (0, 0, 0), None),
    ],
)
def test_a_stop_differs_only_if_the_ranges_are_apart(first, second, texts):
    comparison = compare(3, killed=[[*map(struck, first)], [*map(struck, second)]])
    assert [each.texts for each in comparison.differences] == ([texts] if texts else [])
    assert comparison.same == (() if texts else ("killed",))


def test_a_difference_that_was_not_repeated_is_only_a_doubt():
    comparison = compare(3, killed=[struck(30), struck(8)], cut=[struck(8), struck(8)])
    assert comparison.answer.startswith("unknown") and not comparison.differences
    assert comparison.same == ("cut",) and comparison.doubts[0].endswith("not repeated: killed.")


def test_a_loss_in_some_runs_is_neither_a_difference_nor_the_same():
    comparison = compare(3, killed=[[struck()] * 3, [struck(lost=9), struck(), struck(lost=4)]])
    assert list_rows(comparison) == [
        ("unclear", "killed", "nothing lost", "0 to 9 writes lost in 2 of 3 runs")
    ]
    assert comparison.answer.startswith("unclear") and not comparison.same


@pytest.mark.parametrize(("anomaly", "changes"), [("duplicate", []), ("lost-write", ["unclear"])])
def test_only_a_loss_is_unclear_if_every_row_has_it_under_another_failure(anomaly, changes):
    harmed = struck(verdict=Verdict.INVALID, anomalies=(Finding(anomaly, 1, "", 2),))
    rarely = [[struck()] * 3, [harmed, struck(), struck()]]
    assert [each.change for each in compare(3, killed=rarely).differences] == ["unclear"]
    assert [each.change for each in compare(3, killed=rarely, cut=[harmed] * 2).differences] == changes


def test_a_loss_is_given_as_seconds_of_writes_too():
    def lose(writes, seconds):
        line = struck(lost=writes)
        loss = msgspec.structs.replace(line.impact.loss, longest_s=seconds)
        return msgspec.structs.replace(line, impact=msgspec.structs.replace(line.impact, loss=loss))

    [difference] = compare(killed=[[struck()] * 2, [lose(88, 8.2), lose(109, 10.4)]]).differences
    assert difference.texts[1] == "8 to 10 s of writes lost (88 to 109 writes)"


@pytest.mark.parametrize(("failure", "blocks"), [("killed", True), ("both", False)])
def test_only_one_failed_node_blocks_the_service(failure, blocks):
    [difference] = compare(**{failure: [struck(8), struck(21, until_healed=True)]}).differences
    assert (difference.change, difference.blocks) == ("worse", blocks)


@pytest.mark.parametrize(
    ("runs", "text"),
    [
        ([struck(8, failed=0.3), struck(8)], "x=1 fails sends when it is killed"),
        ([struck(8, failed=0.01), struck(8)], "x=1 fails sends when it is killed"),
        (
            [struck(8, failed=0.01), struck(9, failed=0.02)],
            "no difference, and no acknowledged write was lost",
        ),
        ([struck(seconds, until_healed=True) for seconds in (21, 11)], "no difference"),
        (
            [struck(lost=9), struck(lost=11)],
            "no difference: every configuration loses data when it is killed",
        ),
        ([struck(8)], "x=1 stops writes for 8 s when it is killed"),
    ],
)
def test_the_first_line(runs, text):
    assert compare(killed=runs).answer.startswith(text)


@pytest.mark.parametrize(("until_healed", "kinds"), [(True, ["stop"]), (False, ["stop", "failed"])])
def test_an_endless_stop_stands_for_its_failed_requests(until_healed, kinds):
    comparison = compare(killed=[struck(), struck(21, until_healed=until_healed, failed=1)])
    assert [each.kind for each in comparison.differences] == kinds


def test_an_untested_setting_is_never_called_the_same():
    comparison = compare_rows(*summarize({"killed": [struck(8)] * 2}), untested={"x": "why"})
    assert comparison.answer == "not tested: nothing that ran depends on x"


@pytest.mark.parametrize(
    ("writes", "outputs", "differs"),
    [(8, (9, 0), False), (30, (39, 15), False), (8, (40, 0), True), (0, (9, 0), True)],
)
def test_a_stop_of_writes_can_hide_one_of_the_output(writes, outputs, differs):
    def stall(seconds):
        line = struck(writes)
        output = Outage(seconds, seconds, downtime=Downtime(seconds, seconds, False))
        faults = (msgspec.structs.replace(line.impact.faults[0], output=output),)
        return msgspec.structs.replace(line, impact=msgspec.structs.replace(line.impact, faults=faults))

    assert ("stops output" in compare(killed=list(map(stall, outputs))).answer) is differs


def test_latency_is_compared_without_a_fault():
    comparison = compare(calm=[run(ms=6.2), run(ms=7.7)])
    assert list_rows(comparison) == [("worse", "no fault", "send 6.2 ms", "send 7.7 ms")]


@pytest.mark.parametrize(("ms", "differs"), [(630, False), (900, True)])
def test_a_consumers_pace_is_no_difference_in_the_time_from_input_to_result(ms, differs):
    def take(ms):
        latency = Latency(operation="end-to-end", median_ms=ms, p99_ms=ms, samples=9)
        impact = msgspec.structs.replace(run().impact, latencies=(latency,))
        return msgspec.structs.replace(run(), impact=impact)

    assert ("end-to-end latency" in compare(calm=[take(ms), take(540)]).answer) is differs


def test_a_single_schedule_compares_the_latency_outside_its_faults():
    comparison = compare(schedule=[run(ms=6.2), run(ms=26.0)])
    assert list_rows(comparison) == [("worse", "schedule", "send 6.2 ms", "send 26.0 ms")]


def test_requests_that_fail_without_a_fault_are_shown():
    def fail(share):
        sends = Latency(operation="send", median_ms=1, p99_ms=1, samples=9, failed_share=share)
        return msgspec.structs.replace(
            run(), impact=msgspec.structs.replace(run().impact, latencies=(sends,))
        )

    comparison = compare(calm=[fail(0.61), fail(0)])
    assert list_rows(comparison) == [("better", "no fault", "61 % of sends failed", "no send failed")]
    assert comparison.table[0][1].startswith("61 % of sends failed; send 1.0 ms")


@pytest.mark.parametrize(("seconds", "text"), [(24, "until healed"), (32, "for 32 s"), (41, "for 41 s")])
def test_a_stop_beyond_the_fault_of_20_seconds_does_not_end_with_it(seconds, text):
    assert compare(killed=[struck(seconds, until_healed=True)]).table[0][1] == f"writes stop {text}"


def test_a_stop_that_no_probe_saw_is_not_called_none():
    line = struck()
    writes = Outage(downtime=Downtime(0, 19, False))
    faults = (msgspec.structs.replace(line.impact.faults[0], writes=writes),)
    line = msgspec.structs.replace(line, impact=msgspec.structs.replace(line.impact, faults=faults))
    assert compare(killed=[line]).table[0][1] == "writes may stop for up to 19 s"


def test_an_inconclusive_row_is_never_called_safe():
    unknown = struck(verdict=Verdict.UNKNOWN, reason="nothing was read back")
    comparison = compare(killed=[struck(lost=5), unknown])
    assert list_rows(comparison) == [("unclear", "killed", "5 writes lost", "not known")]
    assert comparison.answer.startswith("unknown")
    assert "x=2 when it is killed is incomplete: nothing was read back" in comparison.doubts[0]
    assert comparison.table[0][-1] == "inconclusive" and not comparison.same


@examples(200)
@given(st.lists(st.tuples(st.integers(0, 60), st.integers(0, 3)), min_size=2, max_size=4))
def test_the_answer_agrees_with_the_measurements(rows):
    comparison = compare(killed=[struck(stop, lost=lost) for stop, lost in rows])
    stops, losses = zip(*rows, strict=True)
    assert ("loses acknowledged" in comparison.answer) == (max(losses) > min(losses) == 0)
    if "loses acknowledged" not in comparison.answer and max(stops) > 1.3 * min(stops) + 3:
        worst = stops.index(max(stops))
        assert comparison.answer.startswith(f"x={worst + 1} stops")
        assert comparison.differences[0].texts[worst] == f"writes stop for {max(stops)} s"
    if not any(losses) and max(stops) - min(stops) < 2:
        assert comparison.answer.startswith("no difference")


@examples(200)
@given(*[st.lists(st.integers(0, 60), min_size=3, max_size=3)] * 2)
def test_ranges_that_overlap_are_no_difference(first, second):
    comparison = compare(3, killed=[[*map(struck, first)], [*map(struck, second)]])
    for difference in comparison.differences:
        lower, higher = (first, second) if difference.change == "worse" else (second, first)
        assert max(lower) < min(higher)


@pytest.mark.parametrize(("stop_s", "is_fatal"), [(21, True), (35, True), (12, False)])
def test_a_zone_that_no_row_survives_is_a_note(stop_s, is_fatal):
    comparison = compare(zone=[struck(stop_s, until_healed=is_fatal)] * 2)
    assert (
        comparison.notes == ("Every configuration stops writes until healed when zone a is lost.",) * is_fatal
    )


@pytest.mark.parametrize(("failure", "remark"), [("schedule", " (20 s)"), ("killed", "")])
def test_a_stop_until_the_heal_has_a_length_only_under_the_users_schedule(failure, remark):
    table = compare(**{failure: [struck(20, until_healed=True)]}).table
    assert table[0][1].partition(";")[0] == f"writes stop until healed{remark}"
