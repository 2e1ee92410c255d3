"""The rows of a run's faults say what was measured, and nothing that was not."""

import msgspec
import pytest

from chaos_harness.harness.api.impact import (
    Bounds,
    FaultSpan,
    Impact,
    Latency,
    Loss,
    LostWrites,
    Outage,
    Period,
)
from chaos_harness.reports.fault_costs import describe_cost, describe_costliest
from chaos_harness.reports.fault_table import LATENCY, build_fault_table
from chaos_harness.reports.faults import FaultBand
from chaos_harness.reports.impact import describe_change
from chaos_harness.reports.service import build_service_lanes
from chaos_harness.reports.terminal import format_run_summary

SERVED = Outage(longest_at_most_s=0.0)


def stop(start, end, at_most=0.5, **flags):
    high = None if flags.get("unfinished") else end - start + at_most
    return Outage(end - start, end - start, (Period(start, end, **flags),), longest_at_most_s=high)


def unproven(high):
    return Outage(unobserved_s=high or 9, unobserved=(Period(11, 20),), longest_at_most_s=high)


def latency(median, p99, failed=0.0, samples=50):
    return (Latency(operation="send", median_ms=median, p99_ms=p99, samples=samples, failed_share=failed),)


def fault(start=10.0, label="b1 cut off for 10.0 s", **costs):
    return FaultSpan(start, start + 10, label, **{"writes": SERVED, "reads": SERVED} | costs)


def run(*faults, **fields):
    fields = {"writes": SERVED, "reads": SERVED, "latencies": latency(3, 10)} | fields
    return Impact(start_s=1, end_s=60, faults=faults, **fields)


def print_lines(impact, workload="produce", **options):
    result = {"verdict": "valid", "impact": msgspec.to_builtins(impact)}
    return format_run_summary(result, {"workload": workload}, None, **options).splitlines()[1:]


@pytest.mark.parametrize(
    ("costs", "text"),
    [
        ({}, "no outage"),
        ({"writes": None, "reads": None}, "outages not measured"),
        ({"reads": None}, "no outage (reads not measured)"),
        ({"reads": unproven(1.3)}, "no outage over 1.3 s"),
        ({"output": unproven(9.0)}, "no outage seen; output unobserved for 9.0 s"),
        ({"output": unproven(None)}, "no outage seen; output unobserved until the end"),
        ({"writes": stop(10, 13), "output": stop(10, 17)}, "writes stopped for 3.0 s, output for 7.0 s"),
        ({"writes": stop(10, 13), "reads": stop(10, 13)}, "writes and reads stopped for 3.0 s"),
        ({"writes": stop(10, 13, partial=True)}, "some writes stopped for 3.0 s"),
        ({"writes": stop(10, 13, at_most=4)}, "writes stopped for 3.0 to 7.0 s"),
        ({"writes": stop(10, 60, unfinished=True)}, "writes stopped for at least 50.0 s"),
        ({"writes": stop(10, 20.2, until_healed=True)}, "writes stopped until the fault ended"),
        ({"writes": stop(17, 20.2, until_healed=True)}, "writes stopped for 3.2 s until the fault ended"),
        ({"writes": stop(10, 28, until_healed=True)}, "writes stopped until 8.0 s after the fault ended"),
        ({"lost": Bounds(0, 0)}, "no outage"),
        ({"lost": Bounds(1, 1)}, "1 acknowledged write lost; no outage"),
        ({"lost": Bounds(0, 7)}, "0 to 7 acknowledged writes lost; no outage"),
        ({"lost": Bounds(7, None)}, "at least 7 acknowledged writes lost; no outage"),
        ({"lost": Bounds(0, None)}, "no outage"),
        ({"latencies": latency(8, 29)}, "no outage"),
        ({"latencies": latency(600, 900, samples=4)}, "no outage"),
        ({"latencies": latency(600, 900)}, "no outage; send: median 600 ms (outside faults: 3.0 ms)"),
        (
            {"latencies": latency(3, 400)},
            "no outage; send: 99th percentile 400 ms (outside faults: 10.0 ms)",
        ),
        ({"latencies": latency(3, 10, 0.33)}, "no outage; send: 33 % failed (outside faults: 0 %)"),
        ({"latencies": latency(3, 3000), "writes": stop(10, 13)}, "writes stopped for 3.0 s"),
    ],
)
def test_cost_of_a_fault(costs, text):
    assert describe_cost(fault(**costs), run()) == text


def test_rounding_does_not_hide_that_the_heal_ended_an_outage():
    outage = Outage(5.334, 5.334, (Period(24.964, 30.297, until_healed=True),), longest_at_most_s=5.8)
    assert outage.until_healed


def test_many_faults_show_the_costliest_in_order_of_time():
    costs = [{"writes": stop(0, seconds)} for seconds in (2, 9, 3, 8, 4, 7, 6)] + [{"lost": Bounds(1, 1)}]
    impact = run(*(fault(10 * n, f"f{n}", **each) for n, each in enumerate(costs)))
    *rows, rest = print_lines(impact)
    assert [row.split()[3] for row in rows] == ["f1", "f3", "f5", "f6", "f7"]
    assert rest.split()[:3] == ["and", "3", "more"]
    assert sum(line.startswith("  at ") for line in print_lines(impact, verbose=True)) == len(costs)
    assert describe_costliest({4: run(fault()), 5: impact}).startswith("seed 5, at 70.0 s, f7: 1 ack")
    assert describe_costliest({4: run(fault())}) == ""


def test_unprovoked_outages_have_a_row_for_each_cause():
    spans = [fault(30, "", writes=stop(30, 32)), fault(40, "", writes=stop(40, 45))]
    assert print_lines(run(fault(), unprovoked=tuple(spans))) == [
        "  at 10.0 s  b1 cut off for 10.0 s  no outage",
        "  at 40.0 s  no injected fault      writes stopped for 5.0 s (the worst of 2)",
    ]


def test_costs_move_below_their_labels_if_a_row_would_be_too_wide():
    assert print_lines(run(fault(label="x" * 110))) == [
        f"  at 10.0 s  {'x' * 110}",
        "             → no outage",
    ]


def test_a_cost_is_not_charged_to_one_fault_if_another_was_active():
    first = fault(writes=stop(10, 25))
    assert describe_cost(first, run(first, fault(24))) == "with other faults: writes stopped for 15.0 s"
    assert describe_cost(first, run(first, fault(26))) == "writes stopped for 15.0 s"


def test_output_that_the_workload_also_disturbed_has_a_footnote():
    row, note = print_lines(run(fault(output=stop(10, 13), has_own_faults=True)))
    assert row.endswith("output* stopped for 3.0 s")
    assert note.split()[:3] == ["*", "the", "workload"]


def test_an_application_shows_only_its_own_outages():
    impact = run(
        fault(writes=stop(10, 15)), fault(30, "app killed", writes=stop(30, 35), output=stop(30, 32))
    )
    assert print_lines(impact, "program") == ["  at 30.0 s  app killed  output stopped for 2.0 s"]


def test_a_run_of_an_older_release_prints_its_figures_with_labels():
    writes = Outage(17.7, 5.8, (Period(6, 11.8), Period(20, 25)), unobserved_s=0.5)
    impact = run(FaultSpan(6, 20, "partition b2"), writes=writes, reads=None, loss=Loss(writes=3, largest=3))
    assert print_lines(impact) == [
        "  loss       3 writes lost",
        "  outages    longest write outage 5.8 s, 17.7 s in total; read outage not measured",
        "  latency    median send 3.0 ms outside faults",
    ]
    assert build_service_lanes(impact)[0].stretches[0].state == "unobserved"


def test_writes_that_were_never_acknowledged_are_not_counted_as_lost():
    assert print_lines(run(fault(), loss=Loss(unacknowledged=40)))[1:] == [
        "  loss       no acknowledged write lost",
        "  undone     40 writes that clients had read vanished, but had never been acknowledged",
    ]


@pytest.mark.parametrize(
    ("fields", "text"),
    [
        ({"timeouts": {"a.ms": 3}, "defaults": {"a.ms": (3, 9)}}, "timeouts; --set defaults=real restores"),
        ({"timeouts": {"a.ms": 3}}, "shortened timeouts: a.ms=3"),
        ({"cpu_wait_share": 0.9}, "too busy"),
    ],
)
def test_caveats_about_times(fields, text):
    assert text in print_lines(run(fault(), **fields))[1]
    assert len(print_lines(run(fault(), cpu_wait_share=0.1))) == 1


def test_labels_cannot_steer_the_terminal():
    assert "\x1b" not in "".join(print_lines(run(fault(label="\x1b[2J"))))


def test_lanes_keep_reads_and_output_apart_and_leave_unobserved_time_blank():
    span = fault(reads=stop(10, 20), output=stop(12, 15, is_output=True))
    merged = msgspec.structs.replace(stop(10, 20), unobserved=(Period(40, 50),), unobserved_s=10)
    loss = Loss(writes=2, largest=2, groups=(LostWrites(11, 12, 2),))
    lanes = build_service_lanes(run(span, writes=None, reads=merged, loss=loss))
    assert {lane.name: [(s.state, s.start_s, s.end_s) for s in lane.stretches] for lane in lanes} == {
        "writes": [],
        "reads": [("served", 1, 60), ("unobserved", 40, 50), ("stopped", 10, 20)],
        "output": [("served", 1, 60), ("unobserved", 40, 50), ("stopped", 12, 15)],
        "writes lost": [("lost", 11, 12)],
    }


def test_the_table_has_both_bounds_and_the_latency_outside_faults():
    span = fault(writes=stop(10, 13), reads=unproven(1.3), latencies=latency(600, 900, 0.25))
    bands = [
        FaultBand(0, "partition", "b1", 10_000_000, 20_000_000, ["b1"], [], span.label, verified=True),
        FaultBand(1, "kill", "b9", 30_000_000, 30_000_000, [], [], "kill b9", outcome="fail"),
    ]
    first, missed, outside = build_fault_table(bands, run(span)).rows
    assert first.cells == {
        "Write outage": ["3.0 to 3.5 s"],
        "Read outage": ["at most 1.3 s"],
        LATENCY: ["send: 600 ms / 900 ms, 25 %"],
    }
    assert (missed.effect, missed.cells) == ("had no target", {})
    assert outside.cells == {LATENCY: ["send: 3.0 ms / 10.0 ms, 0 %"]}


def test_the_cost_of_a_setting_includes_slowness_during_faults():
    change = describe_change(run(fault(latencies=latency(3, 6))), run(fault(latencies=latency(3, 404))))
    assert change.startswith("99th percentile of send during faults 6.0 ms → 404 ms; the same")
