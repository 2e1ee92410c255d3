"""The rules that assign outages to faults and to the workload's start, each beside its nearest neighbour."""

import pytest
from test_outages import END, build, call, ns

from chaos_harness.harness.api.history.op_kinds import WRITE
from chaos_harness.harness.api.probes import Wait
from chaos_harness.harness.impact.outages import Backlog
from chaos_harness.harness.impact.service import collect_requests, list_faults, omit_start_up
from chaos_harness.harness.impact.spans import Span
from chaos_harness.harness.impact.traffic import Request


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
