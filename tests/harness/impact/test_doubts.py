"""Each rule for shards without a probe, beside its nearest neighbour. Unless a test says otherwise, n1 is
killed from 10 to 20 s, and the probes are served throughout.
"""

import pytest
from test_outages import END, build, call, down, measure, ns, probe

from chaos_harness.harness.api.probes import Wait


def bound(events, probing=None, kind="writes", nodes=2, **faults):
    """Return the upper bound of the longest outage."""
    probing = probing or probe(has_all_shards=False)
    return getattr(measure(probing, build(events, **faults), nodes=nodes), kind).bounds.high


def ok(now, key="k", process=0, f="write", **extra):
    return call(process, f, now, now, key=key, **extra)


def fail(now, key="k", process=0, f="write", **extra):
    return call(process, f, now, now, "fail", key=key, **extra)


def with_detour(at=10.5):
    """Return probes of which one fails at a node, while the others serve its key."""
    probing = probe(has_all_shards=False)
    probing.repeated_writes = [Wait("a", ns(at + 0.1))]
    return probing


@pytest.mark.parametrize(("served", "high"), [("k", 4), ("other", 10)])
def test_only_its_own_key_ends_a_doubt(served, high):
    assert bound([*ok(11, served), *fail(12), *ok(15, served)]) == high


@pytest.mark.parametrize(("cell", "high"), [({"cell": "a"}, 5), ({}, 5), ({"cell": "b"}, 10)])
def test_cell_is_served_by_itself_or_with_its_whole_group(cell, high):
    assert bound([*fail(12, cell="a"), *ok(15, **cell)]) == high


def test_group_is_not_served_by_one_of_its_cells():
    assert bound([*fail(12), *ok(15, cell="a")]) == 10


@pytest.mark.parametrize(("keys", "high"), [("a", 10), ("ab", 5)])
def test_transaction_is_in_doubt_until_each_key_is_served(keys, high):
    def txn(now, outcome, keys):
        return call(0, "txn", now, now, outcome, value=[["w", key, 1] for key in keys])

    assert bound([*txn(12, "info", "ab"), *txn(15, "ok", keys)]) == high


@pytest.mark.parametrize("value", [None, 7, ["step"], [["w"]]])
@pytest.mark.parametrize("f", ["txn", "batch"])
def test_requests_without_keys_say_nothing_about_each_other(f, value):
    assert bound([*call(0, f, 12, 12, "info", value=value), *call(0, f, 15, 15, value=value)]) == 10


def test_only_a_transaction_names_keys_in_its_value():
    value = [["a", "b"]]
    assert (
        bound([*call(0, "batch", 12, 12, "info", value=value), *call(0, "batch", 15, 15, value=value)]) == 10
    )


@pytest.mark.parametrize(("f", "high"), [("write", 5), ("read", 10)])
def test_failed_read_puts_writes_in_doubt_until_a_write_succeeds(f, high):
    assert bound([*fail(12, f="read"), *ok(15, f=f)]) == high


@pytest.mark.parametrize(
    ("start", "end", "high"),
    [
        (12, 12, 10),
        (9.5, 12, 10.5),  # It was in flight at the onset.
        (19, 23, 13),
        (22, 22, 13),  # The shard may have outlasted its fault.
        (29.5, 29.5, 20),
        (8, 12, END),  # It was late before the fault, which therefore is not its cause.
        (9.5, 9.5, END),
    ],
)
def test_doubt_lies_within_the_fault_that_a_request_met(start, end, high):
    assert bound(call(0, "write", start, end, "info", key="k")) == high


def test_request_that_never_returns_is_in_doubt_until_the_end():
    assert bound(call(0, "write", 19, END, key="k")[:1]) == 20


def test_request_that_outlasts_the_main_phase_counts_in_full():
    assert bound(call(0, "write", 19, END + 2, "info", key="k")) == 22


@pytest.mark.parametrize(("nodes", "high"), [(1, 0), (2, 10)])
def test_single_node_has_no_other_shard(nodes, high):
    assert bound([*fail(12), *ok(13, "other")], nodes=nodes) == high


@pytest.mark.parametrize(("failed", "high"), [(11, 2.498), (12.9, 2.498), (13.1, 10)])
def test_probes_measure_the_outage_that_they_share(failed, high):
    assert bound(fail(failed), probe(down(10, 12), has_all_shards=False)) == high


def test_request_that_outlasts_the_outage_of_the_probes_is_in_doubt():
    probing = probe(down(10, 12), has_all_shards=False)
    assert bound(call(0, "write", 11, 15, "info", key="k"), probing) == 10


def test_brief_failure_of_a_probe_is_no_shared_outage():
    assert bound(fail(10.7), with_detour()) == 10


def test_probe_that_was_added_speaks_only_from_then_on():
    probing = probe(has_all_shards=False, added={"b": ns(14)})
    probing.writes = [
        *probing.writes,
        *(Wait("b", ns(n / 2), ns(max(16, n / 2))) for n in range(28, 2 * END)),
    ]
    outages = [measure(probing, build(events), nodes=2).writes.bounds for events in ([], fail(12))]
    assert outages == [(2, 2), (2, 10)]


@pytest.mark.parametrize(("failed", "high"), [(12, 10), (15, 2.498)])
def test_probe_that_was_added_shares_no_outage_while_it_is_served(failed, high):
    probing = probe(down(14, 16), has_all_shards=False, added={"a": ns(0)})
    assert bound(fail(failed), probing) == high


@pytest.mark.parametrize(
    ("latency_ms", "outcome", "high"), [(200, "ok", 2), (10, "ok", 4), (200, "info", 10)]
)
def test_slow_node_explains_only_a_success_that_it_can_have_delayed(latency_ms, outcome, high):
    events = call(0, "write", 12, 14, outcome, key="k")
    assert bound(events, kind_of_fault="slow", latency_ms=latency_ms) == high


def test_slow_node_explains_nothing_after_it_has_recovered():
    assert bound(call(0, "write", 22, 24, key="k"), kind_of_fault="slow", latency_ms=200) == 14


# Dead nodes

OTHER_CLIENT = ok(13, "other", process=1)


@pytest.mark.parametrize(("detour", "high"), [(10.5, 0), (5, 10), (22, 10)])
def test_dead_node_is_believed_only_if_a_key_was_served_elsewhere_during_the_fault(detour, high):
    assert bound([*fail(12), *OTHER_CLIENT], with_detour(detour)) == high


def test_key_of_the_workload_can_show_the_detour():
    detour = [*ok(10.8, "hot", process=1), *fail(11, "hot", process=2), *ok(11.2, "hot", process=1)]
    assert bound([*fail(12), *detour]) == 0


@pytest.mark.parametrize(("served", "high"), [(9, 0), (10.01, 0), (11, 10), (14, 0)])
def test_client_that_was_served_during_the_fault_is_not_at_a_dead_node(served, high):
    assert bound([*ok(served, "own"), *fail(12), *OTHER_CLIENT], with_detour()) == high


def test_late_success_does_not_show_that_a_route_works():
    assert bound([*call(0, "write", 10.2, 11.5, key="own"), *fail(12), *OTHER_CLIENT], with_detour()) == 0


@pytest.mark.parametrize(("served", "high"), [(13, 0), (9, 10), (21, 10)])
def test_store_that_serves_no_client_may_have_all_their_keys_on_one_shard(served, high):
    assert bound([*fail(12), *ok(served, "other", process=1)], with_detour()) == high


@pytest.mark.parametrize(("process", "high"), [(1, 0), (0, 3)])
def test_time_counts_in_which_all_clients_were_in_trouble(process, high):
    events = [*fail(11, "a"), *fail(14, "b"), *ok(15, "c", process=process)]
    assert bound(events, with_detour()) == high


@pytest.mark.parametrize(("node", "high"), [("n1", 0), ("n2", 10)])
def test_named_node_must_be_the_one_that_was_struck(node, high):
    events = [*ok(11, "own", node="n3"), *fail(12, node=node)]
    assert bound(events, with_detour()) == high


@pytest.mark.parametrize(("second", "high"), [(11.5, 0), (10.5, 10), (13, 10)])
def test_later_fault_can_break_a_route_that_worked(second, high):
    events = [*ok(11, "own"), *fail(12), *ok(14, "other", process=1)]
    assert bound(events, with_detour(), faults=((10, 20), (second, 20))) == high


@pytest.mark.parametrize(
    ("victims", "fields", "sharers", "high"),
    [(2, {}, 0, 0), (3, {}, 0, 10), (3, {}, 1, 0), (3, {}, None, 0), (3, {"node": "n1"}, 0, 0)],
)
def test_one_of_two_nodes_has_only_half_of_the_clients(victims, fields, sharers, high):
    events = ok(13, "other", process=3 + 4)
    for process in range(victims):
        events += [] if sharers is None else ok(5, process, process=process + sharers, **fields)
        events += fail(12, process, process=process, **fields)
    assert bound(events, with_detour()) == high


@pytest.mark.parametrize(("start", "high"), [(2, 0), (25, 10)])
def test_only_an_earlier_fault_can_have_moved_clients_to_the_struck_node(start, high):
    value = {"fault": 9, "targets": ["n2"], "verified": True}
    events = ok(13, "other", process=3 + 4)
    events += call("nemesis", "kill", start, start, value=value)
    events += call("nemesis", "restart", start + 2, start + 2, value=value)
    for process in range(3):
        events += [*ok(5, process, process=process), *fail(12, process, process=process)]
    assert bound(events, with_detour()) == high


@pytest.mark.parametrize(
    ("dead", "live", "high"), [({"node": "n1"}, {"node": "n2"}, 2), ({"process": 0}, {"process": 1}, 10)]
)
def test_trouble_at_a_live_node_does_not_put_the_keys_of_a_dead_one_in_doubt(dead, live, high):
    events = [*ok(5, "a", **dead), *fail(12, "a", **dead)]
    events += [*ok(11, "b", **live), *fail(12.5, "b", **live), *ok(13, "b", **live)]
    assert bound(events, with_detour(), nodes=4) == high


# Faults at the clients


def bound_at_client(events, kind, faults=((10, 20),), **params):
    return bound(events, target="client-1", kind_of_fault=kind, faults=faults, **params)


@pytest.mark.parametrize(
    ("kind", "params", "high"),
    [
        ("pause", {}, 0),
        ("partition", {}, 0),
        ("away", {}, 0),
        ("flaky", {}, 0),
        ("clock", {}, END),
        ("slow", {"latency_ms": 5_000}, END),  # A delay makes no request fail at once.
        ("kill", {}, END),  # The successor has long been working.
    ],
)
def test_fault_at_a_client_excuses_only_what_it_can_do(kind, params, high):
    assert bound_at_client(fail(15, process=1), kind, **params) == high


@pytest.mark.parametrize(("process", "high"), [(1, 0), ("main", END)])
def test_process_without_a_number_is_on_no_struck_host(process, high):
    assert bound_at_client(fail(15, process=process), "pause") == high


def test_killed_client_is_excused_for_the_request_that_it_was_making():
    assert bound_at_client(call(1, "write", 9.9, 10.1, "info", key="k"), "kill") == 0


@pytest.mark.parametrize(
    ("start", "end", "high"), [(9.5, 13.9, 0), (9.5, 15, END), (8, 11, END), (14, 14, END)]
)
def test_short_fault_at_a_client_does_not_excuse_a_long_wait(start, end, high):
    assert bound_at_client(call(1, "write", start, end, "info", key="k"), "pause", ((10, 11),)) == high


@pytest.mark.parametrize(("served", "process", "high"), [(21, 1, END), (21, 2, 0), (24, 1, 0), (5, 1, 0)])
def test_excuse_ends_when_the_client_is_served_again(served, process, high):
    assert bound_at_client([*fail(23, process=1), *ok(served, "other", process=process)], "pause") == high


@pytest.mark.parametrize(
    ("latency_ms", "outcome", "high"), [(400, "ok", 0), (400, "info", 0), (1, "ok", 15), (1, "info", END)]
)
def test_delay_at_a_client_excuses_a_wait_in_proportion(latency_ms, outcome, high):
    assert bound_at_client(call(1, "write", 12, 15, outcome, key="k"), "slow", latency_ms=latency_ms) == high


@pytest.mark.parametrize(("value", "high"), [([0] * 20, 0), (0, 14)])
def test_delay_adds_up_over_the_keys_of_a_request(value, high):
    assert bound_at_client(call(1, "write", 12, 14, key="k", value=value), "slow", latency_ms=40) == high


@pytest.mark.parametrize(("served", "high"), [(11, 19), (13, 13)])
def test_success_of_a_slow_client_ends_no_later_doubt(served, high):
    events = [*ok(served, process=1), *fail(12, process=2)]
    assert bound_at_client(events, "slow", latency_ms=400) == high


def test_delay_at_a_client_excuses_nothing_before_it_begins():
    assert bound_at_client(call(1, "write", 2, 5, key="k"), "slow", latency_ms=400) == 5


@pytest.mark.parametrize(
    ("kind", "params", "high"), [("flaky", {}, 10), ("partition", {"to": "n2"}, 10), ("partition", {}, 0)]
)
def test_client_that_can_reach_a_node_is_not_excused_during_a_fault_at_a_node(kind, params, high):
    value = {"fault": 9, "targets": ["client-1"], "verified": True, "params": params}
    assert bound([*call("nemesis", kind, 10, 10, value=value), *fail(15, process=1)]) == high


def test_fault_at_a_client_in_the_final_phase_is_no_fault_at_a_node():
    value = {"fault": 9, "targets": ["n1"], "verified": True}
    assert bound([*call("nemesis", "pause", END + 1, END + 1, value=value), *fail(12)]) == 10


def test_slow_client_does_not_slow_the_others():
    assert bound_at_client(call(2, "write", 12, 14, key="k"), "slow", latency_ms=400) == 14


def test_paused_client_is_excused_for_a_success_that_came_late():
    assert bound_at_client(call(1, "write", 12, 20, key="k"), "pause") == 0


def test_strike_of_an_earlier_fault_does_not_explain_a_named_node():
    value = {"fault": 9, "targets": ["n2"], "verified": True}
    earlier = [*call("nemesis", "kill", 2, 2, value=value), *call("nemesis", "restart", 4, 4, value=value)]
    assert bound([*earlier, *ok(11, "own", node="n3"), *fail(12, node="n2")], with_detour()) == 10


def test_named_nodes_are_not_counted_as_victims():
    events = ok(13, "other", node="n9")
    for number in (1, 2, 3):
        events += [*ok(5, number, node=f"n{number}"), *fail(12 + number / 10, number, node="n1")]
    events += [event for number in (4, 5, 6) for event in ok(5, "own", node="n1")]
    assert bound(events, with_detour()) == 0


@pytest.mark.parametrize(
    ("before", "during", "high"),
    [
        (("fail", "conflict 1"), ("fail", "conflict 2"), 0),
        (("fail", "conflict"), ("fail", "unavailable"), 10),
        (("fail", "conflict"), ("info", "conflict"), 10),
        (("ok", None), ("fail", None), 10),
    ],
)
def test_only_the_same_rejection_is_usual(before, during, high):
    def cas(now, outcome, error):
        invoke, (time, done) = call(0, "cas", now, now, outcome, key="k")
        return [invoke, (time, done | {"error": error})]

    assert bound([*cas(5, *before), *cas(12, *during)]) == high


@pytest.mark.parametrize(("error", "high"), [("conflict", 0), ("unavailable", 10)])
def test_rejection_is_usual_at_any_key(error, high):
    def reject(now, key, error):
        invoke, (time, done) = fail(now, key, f="cas")
        return [invoke, (time, done | {"error": error})]

    assert bound([*reject(5, "a", "conflict"), *reject(12, "b", error)]) == high


# Stalls


def list_stalls(events, kind="writes", nodes=1, **fields):
    impact = measure(probe(has_all_shards=False, **fields), build(events), nodes=nodes)
    return [(period.start_s, period.end_s) for period in getattr(impact, kind).unobserved]


@pytest.mark.parametrize(
    ("events", "stalls"),
    [
        ([*fail(2), *fail(2.8), *fail(3.6)], [(2, 3.6)]),
        ([*fail(2), *fail(5)], []),
        ([*fail(12), *fail(15)], [(12, 15)]),  # Both met the same fault.
        ([*fail(12), *ok(13, "other"), *fail(15)], []),
        ([*call(1, "write", 12, 16, "info", key="k"), *fail(13)], [(12, 16)]),
        ([*fail(12, f="read"), *fail(15, f="read")], []),
    ],
)
def test_stall_of_a_single_node(events, stalls):
    assert list_stalls(events) == stalls


@pytest.mark.parametrize(
    ("f", "is_log", "stalls"), [("send", False, [(12, 15)]), ("write", True, [(12, 15)])]
)
def test_each_partition_of_a_log_has_its_own_stalls(f, is_log, stalls):
    events = [*fail(12, "t/0", f=f), *ok(13, "t/1", f=f), *fail(15, "t/0", f=f)]
    assert list_stalls(events, nodes=2, is_log=is_log) == stalls


def test_partition_speaks_for_all_of_its_keys():
    events = [*fail(12, "a", partition="t/0"), *ok(13, "b", partition="t/0"), *fail(15, "a", partition="t/0")]
    assert list_stalls(events, nodes=2) == []


@pytest.mark.parametrize(
    ("events", "seconds"),
    [([*fail(12), *ok(12.5)], 0.5), (fail(29.6), 0.4), (call(0, "write", 29.6, 30.2, "info"), 0.6)],
)
def test_brief_stall_is_a_wait_until_the_next_success_or_the_end(events, seconds):
    writes = measure(probe(has_all_shards=False), build(events), nodes=1).writes
    assert (writes.bounds, writes.longest_wait_at_most_s) == ((0, 0), seconds)


@pytest.mark.parametrize(
    ("f", "extra", "seconds"), [("write", {}, 0.4), ("read", {}, 0), ("write", {"plan": "work"}, 0)]
)
@pytest.mark.parametrize("has_all_shards", [True, False])
def test_longest_wait_of_writes_is_that_of_a_plain_write(f, extra, seconds, has_all_shards):
    history = build(call(0, f, 12, 12.4, key="k", **extra))
    writes = measure(probe(has_all_shards=has_all_shards), history).writes
    assert (round(writes.longest_wait_s, 1), round(writes.longest_wait_at_most_s, 1)) == (seconds, seconds)


@pytest.mark.parametrize(("is_log", "seconds"), [(False, 0.2), (True, 0.5)])
def test_success_at_another_partition_says_nothing_about_a_log_with_one_probe(is_log, seconds):
    events = [event for n in range(10 * END) for event in ok(n / 10 + 0.05, "t/1", 1)]
    events += [*fail(12, "t/0"), *fail(12.9, "t/0"), *call(2, "write", 5, 5.2, key="t/2")]
    assert measure(probe(is_log=is_log), build(events), nodes=2).writes.longest_wait_at_most_s == seconds
