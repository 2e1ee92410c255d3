"""The rules by which waits become gaps and figures, each beside its nearest neighbour. Times are seconds."""

import pytest
from test_outages import END, ns

from chaos_harness.harness.api.probes import Wait
from chaos_harness.harness.impact.latency import Samples, get_percentile_ms
from chaos_harness.harness.impact.outages import (
    Backlog,
    Gap,
    Heal,
    clip,
    find_gaps,
    find_longest_silence,
    find_longest_wait,
    summarize,
)
from chaos_harness.harness.impact.spans import Span, Spans


def span(start, end):
    return Span(ns(start), ns(end))


def wait(start, done=None, unit="a", **times):
    return Wait(unit, ns(start), ns(done), **{name: ns(time) for name, time in times.items()})


def backlog(*waits, end=10, **fields):
    return Backlog(waits, span(0, end), **fields)


def gap(possible, proven=None, unit="a", is_unfinished=False):
    return Gap(unit, span(*possible), proven and span(*proven), is_unfinished)


@pytest.mark.parametrize(
    ("waits", "is_output", "bounds"),
    [
        ([wait(1, 9), wait(2, 3)], False, (2, 2)),  # Later work ends the wait.
        ([wait(1, 2), wait(3, 7), wait(8, 9)], False, (4, 4)),
        ([wait(1), wait(2), wait(5, 5)], False, (1, 4)),
        ([wait(1), wait(2), wait(5, 5)], True, (4, 4)),  # An input without a result goes on waiting.
        ([wait(1, withdrawn=3), wait(5, 5)], False, (2, 2)),
        ([wait(1, withdrawn=8), wait(5, 5)], False, (4, 4)),
        ([wait(1), wait(4, 3, paused=2)], False, (0, 0)),
        ([wait(1), wait(3), wait(3, 4, paused=2)], False, (1, 1)),
    ],
)
def test_longest_wait(waits, is_output, bounds):
    assert find_longest_wait(backlog(*waits, is_output=is_output)) == tuple(map(ns, bounds))


def test_longest_silence_is_that_of_the_worst_unit():
    assert find_longest_silence(backlog(wait(0, 1), wait(1, 5, "b"))) == ns(9)


@pytest.mark.parametrize(
    ("waits", "proven"),
    [
        ([wait(1, withdrawn=2), wait(2.5, withdrawn=4)], (1, 4)),
        ([wait(1, withdrawn=3), wait(5, withdrawn=6.5)], (1, 3)),  # Nothing waited in between.
        ([wait(1, withdrawn=3), wait(5)], (5, 9)),
        ([wait(1, withdrawn=6), wait(2, withdrawn=3)], (1, 6)),
        ([wait(1, withdrawn=6), wait(2, withdrawn=3), wait(6.5, withdrawn=8)], (1, 8)),
        ([wait(1, withdrawn=9.5)], (1, 9)),
        ([wait(1, withdrawn=4), wait(8, withdrawn=20)], (1, 4)),  # Only a second of the last is in the gap.
        ([wait(1, failed=2), wait(2, withdrawn=4)], (1, 4)),
    ],
)
def test_outage_is_proven_only_while_some_request_waits(waits, proven):
    (found, *_) = find_gaps(backlog(*waits, wait(9, 9)))
    assert found.proven == span(*proven)


@pytest.mark.parametrize(("pauses", "end"), [((0, 0), 9), ((2, 0), 7), ((0, 2), 7)])
def test_pause_of_the_consumer_before_its_turn_is_not_proven(pauses, end):
    waits = [wait(1, 9, paused=pause) for pause in pauses]
    assert find_gaps(backlog(*waits, is_output=True))[0][1:3] == (span(1, 9), span(1, end))


def test_gap_begins_no_earlier_than_the_last_result():
    assert [found.possible for found in find_gaps(backlog(wait(1, 4), wait(2, 8), is_output=True))] == [
        span(1, 4),
        span(4, 8),
    ]


def test_result_before_the_main_phase_does_not_lengthen_the_first_gap():
    assert find_gaps(backlog(wait(-2, -1), wait(5, 5)))[0].possible == span(0, 5)


@pytest.mark.parametrize(("waits", "is_unfinished"), [([], False), ([wait(6)], True)])
def test_calm_end_is_open_only_if_a_request_waits(waits, is_unfinished):
    assert find_gaps(backlog(wait(5, 5), *waits, calm_since=0))[-1].is_unfinished == is_unfinished


@pytest.mark.parametrize(("start", "seconds"), [(1.5, 0), (0.5, 1.5)])
def test_time_between_the_bounds_is_unobserved_from_a_second_on(start, seconds):
    assert summarize([gap((start, 5), (2, 5))]).unobserved_s == seconds


def test_unfinished_outage_has_no_total_and_was_not_healed():
    outage = summarize([gap((1, END), (2, END), is_unfinished=True)], [Heal(ns(20))])
    assert outage.downtime.at_most_s is None and not outage.until_healed


@pytest.mark.parametrize(
    ("heal", "is_until_healed"),
    [(Heal(ns(5)), True), (Heal(ns(5), is_last=False), False), (Heal(ns(2)), False), (Heal(ns(15)), False)],
)
def test_only_the_proven_part_can_last_until_a_heal(heal, is_until_healed):
    outage = summarize([gap((0, 20), (3, 12)), gap((0, 20), unit="b")], [heal])
    assert outage.until_healed == outage.downtime.until_healed == is_until_healed


def test_unproven_gap_of_the_worst_unit_does_not_last_until_a_heal():
    assert not summarize([gap((1, 4), (2, 4)), gap((10, 14))], [Heal(ns(13))]).downtime.until_healed


def test_period_is_described_by_its_longest_proven_gap():
    gaps = [gap((0, 20), (3, 5))._replace(is_output=True), gap((3, 8), (3, 8), "b")]
    assert [period.is_output for period in summarize(gaps).periods] == [False]


@pytest.mark.parametrize(
    ("start", "clipped"),
    [(0, gap((1, 9), (2, 6))), (4, gap((4, 9), (4, 6))), (5.5, gap((5.5, 9))), (8.5, None)],
)
def test_clipped_gap_keeps_what_is_long_enough(start, clipped):
    assert clip(gap((1, 9), (2, 6)), ns(start)) == clipped


@pytest.mark.parametrize(
    ("last", "count", "share"),
    [(wait(8, 9), 6, 0), (wait(8, 12), 5, 0), (wait(8, withdrawn=9), 5, 0.1667), (wait(8), 5, 0)],
)
def test_latency_outside_faults_omits_work_that_ran_into_one(last, count, share):
    samples = Samples("write", [*(wait(start, start) for start in range(1, 6)), last])
    latency = samples.measure_outside(Spans([span(10, 20)]), span(0, END))
    assert (latency.samples, latency.failed_share) == (count, share)


@pytest.mark.parametrize(("share", "milliseconds"), [(0, 1_000), (0.5, 1_000), (0.51, 2_000)])
def test_percentile_has_the_nearest_rank(share, milliseconds):
    assert get_percentile_ms([ns(1), ns(2)], share) == milliseconds


def test_span_within_another_does_not_shorten_it():
    assert list(Spans([(0, 9), (2, 3)])) == [(0, 9)]
