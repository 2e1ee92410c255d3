"""The rules that assign outages to faults and to the workload's start, each beside its nearest neighbour."""

import pytest
from test_outages import END, build, call, consume, down, measure, ns, probe
from test_outputs import collect

from chaos_harness.harness.api.checker import CheckContext
from chaos_harness.harness.api.history.history import History
from chaos_harness.harness.api.history.op_kinds import KINDS, WRITE
from chaos_harness.harness.api.impact import NO_READS
from chaos_harness.harness.api.probes import Probing, Wait
from chaos_harness.harness.impact.evidence import get_main_phase
from chaos_harness.harness.impact.outages import Backlog, find_gaps
from chaos_harness.harness.impact.service import (
    collect_probes,
    collect_requests,
    list_faults,
    measure_service,
    omit_start_up,
)
from chaos_harness.harness.impact.spans import Span
from chaos_harness.harness.impact.traffic import Request, list_requests


@pytest.mark.parametrize(("target", "has_heal"), [("n1", True), ("client-1", False)])
def test_killed_client_has_no_heal(target, has_heal):
    (fault,) = list_faults(build(target=target), ns(END))
    assert (fault.heal is not None) == has_heal


def test_fault_that_outlasts_the_measurement_is_cut_off_and_has_no_heal():
    (fault,) = list_faults(build(faults=((10, 20), (25, 26))), ns(15))
    assert (fault.span, fault.heal) == ((ns(10), ns(15)), None)


@pytest.mark.parametrize(("first_fault", "start"), [(END, 8), (3, 3)])
def test_start_up_ends_with_the_first_fault(first_fault, start):
    backlog = Backlog([Wait("a", 0, ns(8))], Span(0, ns(END)))
    assert omit_start_up(backlog, ns(first_fault)).waits[0].start == ns(start)


@pytest.mark.parametrize(("pause_end", "start"), [(12, 3), (END, 1)])
def test_start_up_includes_one_pause_unless_the_run_ended_it(pause_end, start):
    backlog = Backlog([Wait("a", 0, ns(1)), Wait("b", 0, ns(9))], Span(0, ns(END)), [(ns(10), ns(pause_end))])
    assert omit_start_up(backlog, ns(END)).waits[1].start == ns(start)


@pytest.mark.parametrize(("retiring", "withdrawn"), [("t/0", 6), ("t/1", None)])
def test_only_a_retiring_partition_withdraws_a_request_that_timed_out(retiring, withdrawn):
    events = [*call(0, "send", 1, 1.1, key="t/0", value="a"), *call(0, "send", 2, 6, "info", key="t/0")]
    requests = [
        Request("send", WRITE, Wait("t/0", op.start, op.end if op.outcome == "ok" else None), op)
        for op in build(events, faults=()).operations
        if op.f == "send"
    ]
    waits = collect_requests(requests, Span(0, ns(END)), frozenset({retiring})).backlogs["writes"].waits
    assert [wait.withdrawn for wait in waits] == [None, ns(withdrawn)]


@pytest.mark.parametrize(("kind", "end"), [("kill", END), ("hand-over", 10)])
def test_fault_that_is_never_undone_lasts_unless_it_changed_the_cluster(kind, end):
    history = build(faults=((10, None),), kind_of_fault=kind)
    assert [fault[1:] for fault in list_faults(history, ns(END))] == [((ns(10), ns(end)), None)]


def test_start_up_of_a_unit_ends_with_its_earliest_result():
    backlog = Backlog([Wait("a", 0, ns(8)), Wait("a", 0, ns(2))], Span(0, ns(END)))
    assert omit_start_up(backlog, ns(END)).waits[0].start == ns(2)


def list_rows(respond, faults, kind="writes"):
    return [getattr(row, kind).longest_s for row in measure(probe(respond), build(faults=faults)).faults]


@pytest.mark.parametrize(
    ("stop", "faults", "seconds"),
    [
        ((5, 12), ((10, 20),), [2]),  # The outage was there before the fault.
        ((9.5, 12), ((10, 20),), [2.5]),
        ((5, 10.5), ((10, 20),), [0]),
        ((9, 10), ((10, 20),), [0]),  # It ended as the fault began.
        ((5, 8), ((2, 9), (10, 20)), [3, 0]),
        ((9.5, 12), ((9.7, 20), (10, 20)), [2.5, 2.5]),
        ((10.2, 14), ((10.1, 20), (10.3, 20)), [3.5, 3.5]),  # No probe came between the cut and the kill.
    ],
)
def test_row_has_the_part_of_an_outage_that_its_fault_can_have_caused(stop, faults, seconds):
    assert list_rows(down(*stop), faults) == seconds


@pytest.mark.parametrize(("faults", "high"), [(((10.2, 20),), 3.998), (((10, 20), (10.2, 20)), 3.8)])
def test_upper_bound_of_a_row_begins_at_the_last_success_unless_a_fault_came_before(faults, high):
    assert measure(probe(down(10.2, 14)), build(faults=faults)).faults[-1].writes.bounds == (3.5, high)


@pytest.mark.parametrize(("start", "rows"), [(11, []), (14, [(14, 20)])])
def test_unprovoked_row_omits_the_outage_of_a_fault_that_it_overlaps(start, rows):
    def respond(now, unit):
        return (down(10, 16) if unit == "a" else down(start, 20))(now, unit)

    impact = measure(probe(respond, "ab"), build(faults=((10, 11),)))
    assert [(row.start_s, row.end_s) for row in impact.unprovoked] == rows


def test_row_of_an_injected_fault_has_its_identity():
    (row,) = measure(probe()).faults
    assert (row.identity.kind, row.identity.targets) == ("kill", ("n1",))


def test_probes_alone_give_an_outage_without_a_longest_wait():
    writes = measure_service(build(), collect_probes(probe(down(10, 14)), has_output=False)).writes
    assert (writes.longest_s, writes.longest_wait_s) == (4, None)


def test_output_that_stops_after_a_cut_and_a_kill_belongs_to_both():
    history = build(consume(0.2, lambda now: 10.5 <= now < 15, successor=4), ((10, 20), (10.4, 20)))
    assert [round(row.output.longest_s) for row in measure(probe(), history, "group").faults] == [5, 5]


@pytest.mark.parametrize(("faults", "count"), [((), 0), (((0, END),), 1)])
def test_latency_outside_faults_needs_time_outside_faults(faults, count):
    assert len(measure(probe(), build(faults=faults)).unmeasured) == count


def test_unobserved_time_after_an_outage_counts_for_the_latency():
    rejected = [Wait("a", ns(n / 2), failed=ns(n / 2)) for n in range(20, 26)]
    probing = probe()
    probing.writes = [*rejected, *(wait for wait in probing.writes if not ns(10) <= wait.start < ns(20))]
    sends = [event for n in range(5) for event in call(0, "send", 15 + n / 2, 15 + n / 2)]
    assert "send" in [one.operation for one in measure(probing, build(sends, ((10, 11),))).latencies]


@pytest.mark.parametrize(
    ("is_log", "has_output", "name"),
    [(True, False, "end-to-end"), (True, True, "probe read"), (False, False, "probe read")],
)
def test_read_of_a_log_is_its_end_to_end_latency_unless_the_workload_has_one(is_log, has_output, name):
    evidence = collect_probes(probe(is_log=is_log), has_output)
    assert evidence.samples[0].measure_during(evidence.span).operation == name


@pytest.mark.parametrize(
    ("events", "reasons"),
    [
        ([], ["no write", "no read operation"]),
        (call(0, "read", 1, 2, "fail"), ["no write", "no read of the workload succeeded"]),
        (call(0, "poll", 1, 2, value=[]), ["no write", "received no record"]),
        (call(0, "transfer", 1, 2, value={"inputs": []}), ["no write", "received no record"]),
        ([*call(0, "read", 1, 2, "fail"), *call(1, "poll", 1, 2, value=["a"])], ["no write", "no read of"]),
    ],
)
def test_reason_why_requests_measured_nothing(events, reasons):
    unmeasured = measure(None, build(events)).unmeasured
    assert reasons[0] in unmeasured["writes"] and reasons[1] in unmeasured["reads"]


@pytest.mark.parametrize(
    ("unmeasured", "events", "reason"),
    [
        (
            {"reads": NO_READS},
            call(0, "read", 1, 2),
            NO_READS,
        ),  # The probes of locks and watches have no read.
        ({"writes": "refused", "reads": "refused"}, call(0, "read", 1, 2, "fail"), "refused"),
        ({"writes": "refused", "reads": "refused"}, [], NO_READS),
    ],
)
def test_reason_of_the_probes_comes_first(unmeasured, events, reason):
    assert measure(probe(unmeasured=unmeasured), build(events)).unmeasured["reads"] == reason


def test_reads_are_kept_apart_only_if_there_is_an_output():
    assert measure(probe()).read_requests is None


def test_record_of_the_final_phase_bounds_the_last_silence_of_reads():
    events = [*call(1, "poll", 27, 27, value=["a"]), *call(1, "poll", END + 2, END + 2, value=["b"])]
    (_, last) = find_gaps(collect(events, "produce").backlogs["reads"])
    assert (last.possible, last.proven) == ((ns(27), ns(END + 2)), None)


@pytest.mark.parametrize(("time", "start"), [(27, ns(27)), (END + 2, ns(END) - 1)])
def test_wait_for_a_record_begins_when_it_arrives_or_else_within_the_main_phase(time, start):
    (wait,) = collect(call(1, "poll", time, time, value=["a"]), "produce").backlogs["reads"].waits
    assert (wait.start, wait.done) == (start, ns(time))


@pytest.mark.parametrize(("probed", "observed"), [((-1, END + 1), (-1, END + 1)), ((1, END - 1), (0, END))])
def test_measurement_covers_the_workload_and_the_probes(probed, observed):
    assert collect([], "produce", Probing(*map(ns, probed))).span == tuple(map(ns, observed))


def test_main_phase_without_an_operation_is_empty():
    history = build(call(0, "write", 1, 2))
    assert get_main_phase(History(history.ops[1:3]), CheckContext(main_end_ns=ns(0.5))) == (ns(0.5), ns(0.5))


def test_faults_of_another_tool_are_one_fault_at_the_nodes():
    events = [*call("nemesis", "start", 10, 10, "info"), *call("nemesis", "stop", 20, 20, "info")]
    impact = measure(probe(has_all_shards=False), build([*events, *call(0, "write", 12, 12, "fail")], ()))
    assert [(row.label, row.identity, row.writes.bounds) for row in impact.faults] == [
        ("faults", None, (0, 10))
    ]


def test_longest_wait_of_a_fault_omits_a_request_that_began_after_it():
    faults = measure(probe(), build(call(0, "send", 15, 25), faults=((10, 20), (11, 12)))).faults
    assert [fault.longest_wait and fault.longest_wait.seconds for fault in faults] == [10, None]


@pytest.mark.parametrize(
    ("events", "found"),
    [
        (call(0, "send", 1, 2, key="t/0"), [("send", "t/0", 2, None, None)]),
        (call(0, "send", 1, 2, "fail", partition="t/1"), [("send", "t/1", None, 2, None)]),
        (call(0, "write", 1, 2, "info", key="k"), [("write", "", None, None, 2)]),
        (call(0, "write", 1, 2)[:1], [("write", "", None, None, None)]),
        (call(0, "txn", 1, 2, value=[["r", "k", None]]), [("read-only txn", "", 2, None, None)]),
        (call(0, "transfer", 1, 2, value={"inputs": []}), []),
        (call(0, "write", END, END + 1), []),
    ],
)
def test_request_has_its_unit_and_its_outcome(events, found):
    requests = list_requests(build(events).operations, ns(END), KINDS)
    waits = [
        (one.name, one.wait.unit, one.wait.done, one.wait.withdrawn, one.wait.failed) for one in requests
    ]
    assert waits == [(name, unit, *map(ns, times)) for name, unit, *times in found]


@pytest.mark.parametrize(("hold_ms", "start"), [(500, 1.5), (5_000, 2)])
def test_request_does_not_wait_while_the_workload_holds_it(hold_ms, start):
    (request,) = list_requests(build(call(0, "txn", 1, 2, hold_ms=hold_ms)).operations, ns(END), KINDS)
    assert request.get_span(ns(END)) == (ns(start), ns(2))


@pytest.mark.parametrize(("process", "clients", "slot"), [(5, 4, 1), (5, 0, None), ("main", 4, None)])
def test_slot_of_a_request(process, clients, slot):
    (request,) = list_requests(build(call(process, "write", 1, 2)).operations, ns(END), KINDS)
    assert request.get_slot(clients) == slot


def test_keys_of_a_group_show_in_the_result_of_its_read():
    invoke, (time, done) = call(0, "read", 1, 2)
    (request,) = list_requests(
        build([invoke, (time, done | {"value": [1, 2, 3]})]).operations, ns(END), KINDS
    )
    assert request.count_steps() == 3


def test_retiring_partition_keeps_a_request_that_never_returned():
    events = [*call(0, "send", 1, 1.1, key="t/0"), *call(0, "send", 2, 6, key="t/0")[:1]]
    requests = list(list_requests(build(events).operations, ns(END), KINDS))
    waits = collect_requests(requests, Span(0, ns(END)), frozenset({"t/0"})).backlogs["writes"].waits
    assert [wait.withdrawn for wait in waits] == [None, None]
