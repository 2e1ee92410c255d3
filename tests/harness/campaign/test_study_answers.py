"""The answer and the table of a study follow its measurements, and lead with what differs."""

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from chaos_harness.harness.api.bugs.hazards import UnshownHazard
from chaos_harness.harness.api.impact import Downtime, FaultSpan, Latency, Outage
from chaos_harness.harness.api.results import Verdict
from chaos_harness.harness.api.standard_failures import NO_FAULT, make_failure
from chaos_harness.harness.campaign.sweep.cells import summarize_cells
from chaos_harness.harness.campaign.sweep.comparison import Comparison
from chaos_harness.harness.campaign.sweep.matrix import Matrix, Row, RunCoordinates
from chaos_harness.harness.campaign.sweep.table import _convert_run_to_table_row
from tests.harness.campaign.test_trade_offs import run
from tests.seeds import examples

FAILURES = {
    "killed": make_failure("killed", "when it is killed", "kill", "b1", 20_000),
    "cut": make_failure("cut", "when it is cut off", "partition", "b1", 20_000),
    "calm": NO_FAULT,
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


def compare(**by_failure):
    """Compare the rows `x=1`, `x=2` and so on, given one run of each for every failure."""
    failures = [FAILURES[name] for name in by_failure]
    lines = [
        _convert_run_to_table_row(RunCoordinates(f"x={number}", failure.name, 0), line)
        for failure, runs in zip(failures, by_failure.values(), strict=True)
        for number, line in enumerate(runs, start=1)
    ]
    rows = tuple(Row(name=name) for name in dict.fromkeys(line["row"] for line in lines))
    matrix = Matrix(name="m", nemeses=tuple(failure.name for failure in failures), rows=rows, seeds=1)
    return Comparison(summarize_cells(matrix, lines), failures, {"x"})


def test_a_loss_leads_and_its_price_follows():
    comparison = compare(killed=[struck(8), struck(8)], cut=[struck(lost=107), struck(30)])
    assert comparison.answer() == [
        "With x=1, 107 acknowledged writes are lost when it is cut off.\n  With x=2, none is lost.",
        "With x=2, writes stop for 30.0 s when it is cut off.\n  With x=1, writes do not stop.",
    ]
    assert comparison.build_table() == [
        ["", "x=1", "x=2"],
        ["killed", "writes stop for 8.0 s", "writes stop for 8.0 s"],
        ["cut", "107 writes lost", "writes stop for 30.0 s"],
    ]
    leading = comparison.find_leading_cell()
    assert (leading.row, leading.nemesis) == ("x=1", "cut")


def test_a_loss_that_all_rows_share_is_a_note_and_hides_no_hazard():
    hazard = UnshownHazard(settings=("x=1",), anomalies=("lost-write",))
    held = struck(21, until_healed=True, not_shown=(hazard,))
    comparison = compare(killed=[held, struck(8)], cut=[struck(lost=97), struck(lost=110)])
    first, safety, caveat = comparison.answer()
    assert first.startswith("With x=1, writes stop until the fault ends (21.0 s) when it is killed.")
    assert safety == "No acknowledged write was lost, except when it is cut off."
    assert "x=1 permits lost-write" in caveat
    assert comparison.list_notes() == ["Every configuration loses data when it is cut off."]


def test_the_largest_difference_leads():
    line, _ = compare(killed=[struck(12), struck(8)], cut=[struck(19), struck(3)]).answer()
    assert (
        line.startswith("With x=1, writes stop for 19.0 s when it is cut off.")
        and "Also worse with x=1: killed" in line
    )


@pytest.mark.parametrize(
    ("runs", "text"),
    [
        ([struck(8, failed=0.3), struck(8)], "With x=1, 30 % of sends failed when it is killed."),
        ([struck(8, failed=0.01), struck(8)], "With x=1, 1 % of sends failed"),
        ([struck(8, failed=0.01), struck(9, failed=0.02)], "x=1 and x=2 did not clearly differ."),
        ([struck(8, history_digest="a")] * 2, "The setting had no effect in these runs: x=1 and x=2"),
        ([struck(8, history_digest=digest) for digest in "ab"], "x=1 and x=2 did not clearly differ."),
        ([struck(seconds, until_healed=True) for seconds in (21, 11)], "x=1 and x=2 did not clearly differ."),
        ([struck(8)], "With x=1, writes stop for 8.0 s when it is killed."),
    ],
)
def test_the_first_line(runs, text):
    assert compare(killed=runs).answer()[0].startswith(text)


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

    assert ("output stops" in compare(killed=list(map(stall, outputs))).answer()[0]) is differs


def test_latency_is_compared_without_a_fault():
    line, _ = compare(calm=[run(ms=6.2), run(ms=7.7)]).answer()
    assert line.startswith("With x=2, a send takes 7.7 ms without a fault.\n  With x=1, a send takes 6.2 ms.")


@pytest.mark.parametrize(("ms", "differs"), [(630, False), (900, True)])
def test_a_consumers_pace_is_no_difference_in_the_time_from_input_to_result(ms, differs):
    def take(ms):
        latency = Latency(operation="end-to-end", median_ms=ms, p99_ms=ms, samples=9)
        impact = msgspec.structs.replace(run().impact, latencies=(latency,))
        return msgspec.structs.replace(run(), impact=impact)

    assert ("from input to result" in compare(calm=[take(ms), take(540)]).answer()[0]) is differs


def test_requests_that_fail_without_a_fault_are_shown():
    def fail(share):
        sends = Latency(operation="send", median_ms=1, p99_ms=1, samples=9, failed_share=share)
        return msgspec.structs.replace(
            run(), impact=msgspec.structs.replace(run().impact, latencies=(sends,))
        )

    comparison = compare(calm=[fail(0.61), fail(0)])
    assert (
        comparison.answer()[0]
        == "With x=1, 61 % of sends failed without a fault.\n  With x=2, no send failed."
    )
    assert comparison.build_table()[1][1].startswith("61 % of sends failed; send 1.0 ms")


@pytest.mark.parametrize(
    ("seconds", "text"),
    [
        (24, "until the fault ends (24.0 s)"),
        (32, "for 32.0 s"),
        (41, "for 41.0 s, mostly after the fault"),
    ],
)
def test_a_stop_beyond_the_fault_of_20_seconds_does_not_end_with_it(seconds, text):
    assert compare(killed=[struck(seconds, until_healed=True)]).build_table()[1][1] == f"writes stop {text}"


def test_an_inconclusive_row_is_never_called_safe():
    unknown = struck(verdict=Verdict.UNKNOWN, reason="nothing was read back")
    comparison = compare(killed=[struck(lost=5), unknown])
    text = " ".join(comparison.answer())
    assert "5 acknowledged writes are lost" in text and "none is lost" not in text
    assert "x=2 when it is killed is incomplete: nothing was read back" in text
    assert comparison.build_table()[-1] == ["x=2", "inconclusive"]


@examples(200)
@given(st.lists(st.tuples(st.integers(0, 60), st.integers(0, 3)), min_size=2, max_size=4))
def test_the_answer_agrees_with_the_measurements(rows):
    first = compare(killed=[struck(stop, lost=lost) for stop, lost in rows]).answer()[0]
    stops, losses = zip(*rows, strict=True)
    assert ("lost when" in first) == (max(losses) > min(losses) == 0)
    if "lost when" not in first and max(stops) > 1.3 * min(stops) + 3:
        assert first.startswith(f"With x={stops.index(max(stops)) + 1}") and f"{max(stops)}.0 s" in first
    if not any(losses) and max(stops) - min(stops) < 2:
        assert "did not clearly differ" in first
