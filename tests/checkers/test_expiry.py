"""The checkers tell legal expiry from loss once time has advanced, and blame the limit that passed."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from chaos_harness.harness.api import registry
from chaos_harness.harness.api.checker import CheckContext
from chaos_harness.harness.api.history.history import History, HistoryWriter
from chaos_harness.harness.api.history.ops import NEMESIS
from chaos_harness.harness.api.text.quantities import DAY_MS
from tests.seeds import examples

P, TABLE = "orders/0", "table/0"
WEEK_MS = 7 * DAY_MS


class Scene:
    """A history in which each event takes a millisecond."""

    def __init__(self):
        self._writer = HistoryWriter(None, lambda: len(self._writer.ops) * 1_000_000)
        self._faults = 0

    def do(self, process, f, asked=None, value=None, *, key=None, outcome="ok", given=None, **extra):
        self._writer.append(process, "invoke", f, key=key, value=asked, extra=given or {})
        self._writer.append(process, outcome, f, key=key, value=value, extra=(given or {}) | extra)

    def fault(self, kind, targets, **params):
        self._faults += 1
        what = {"fault": self._faults, "selector": "all", "params": params}
        self.do(NEMESIS, kind, what, what | {"targets": targets, "verified": True})
        undo = {"kill": "restart", "away": "come-back"}.get(kind, f"heal-{kind}")
        return lambda: self.do(NEMESIS, undo, what, what | {"targets": targets, "verified": True})

    def advance(self, by_ms):
        self.fault("advance-time", ["b1"], by_ms=by_ms)()

    def send(self, offset, partition=P):
        self.do(0, "send", f"v{offset}", f"v{offset}", key=partition, offset=offset)

    def read_back(self, values, start=0, *, partition=P, process=9, at=None, since=0, end=None, **extra):
        records = [[partition, start + place, value] for place, value in enumerate(values) if value]
        given = {"from": since} | ({"final_at": at, "as_leader": True} if at else {})
        reached = start + len(values)
        fields = {"next": reached, "end": end or reached, "log_start": 0 if since else start} | extra
        self.do(process, "final-read", None, records, key=partition, given=given, **fields)

    def check(self, checker, workload, system="broker", **settings):
        config = {"log.retention.ms": WEEK_MS, "log.cleaner.delete.retention.ms": DAY_MS} | settings
        context = CheckContext(system=system, workload=workload, config=config)
        return registry.load("checkers", checker).check(History(self._writer.ops), context)


def blamed(result):
    return {(a.name, a.permitted_by and a.permitted_by.setting) for a in result.anomalies}


@examples(200)
@given(st.lists(st.sampled_from((0, 0, DAY_MS, 3 * DAY_MS, WEEK_MS)), min_size=1, max_size=8), st.data())
def test_a_removed_record_is_lost_exactly_if_it_was_younger_than_the_retention(steps, data):
    scene, ages = Scene(), []
    for by_ms in (0, *steps):
        if by_ms:
            scene.advance(by_ms)
            ages = [age + by_ms for age in ages]
        else:
            scene.send(len(ages))
            ages.append(0)
    start = data.draw(st.integers(0, len(ages)))
    scene.read_back([f"v{offset}" for offset in range(start, len(ages))], start)
    lost = sum(a.affected for a in scene.check("log", "produce").anomalies if a.name == "lost-write")
    assert lost == sum(age < WEEK_MS for age in ages[:start])


@pytest.mark.parametrize(("polled", "expected"), [(2, set()), (1, {("consume-lost", "log.retention.ms")})])
def test_only_a_record_that_was_read_may_expire_during_an_absence(polled, expected):
    scene = Scene()
    scene.send(0)
    scene.send(1)
    scene.do(1, "poll", None, [[P, offset, f"v{offset}"] for offset in range(polled)], assigned=[[P, 0]])
    come_back = scene.fault("away", ["client-1"], party="consumer")
    scene.advance(8 * DAY_MS)
    come_back()
    scene.send(2)
    scene.read_back(["v2"], 2)
    assert blamed(scene.check("log", "produce")) == expected


def test_a_duplicate_is_found_after_it_has_expired():
    scene = Scene()
    scene.send(0)
    scene.do(1, "poll", None, [[P, 0, "v0"], [P, 1, "v0"]], assigned=[[P, 0]])
    scene.advance(8 * DAY_MS)
    scene.send(2)
    scene.read_back(["v2"], 2)
    assert {a.name for a in scene.check("log", "produce").anomalies} == {"duplicate"}


@pytest.mark.parametrize("damaged", [None, "b1", "b2", "b3"])
def test_a_loss_at_any_leader_is_found_in_a_read_of_several_chunks(damaged):
    scene = Scene()
    for offset in range(4):
        scene.send(offset)
    for process, node in enumerate((None, "b1", "b2", "b3"), 5):
        scene.read_back(["v0", "v1"], process=process, at=node, end=4, reached=False)
        last = None if node and node == damaged else "v3"
        scene.read_back(["v2", last], 2, process=process, at=node, since=2)
        scene.read_back([], 4, process=process, at=node, since=4)
    lost = [a.summary for a in scene.check("log", "produce").anomalies if a.name == "lost-write"]
    assert [f"at {damaged}" in summary for summary in lost] == ([True] if damaged else [])


def pipeline(*, processed, followed):
    """Return an `eos` history whose two inputs and their outputs expire, before a third is processed."""
    scene = Scene()

    def transfer(offset):
        output = ["output/0", offset, f"0@{offset}=v{offset} by 1.{offset} 1/1"]
        value = {"inputs": [["input/0", offset, f"v{offset}"]], "outputs": [output]}
        scene.do(1, "transfer", None, value, key="0", given={"txn": f"1.{offset}"}, outcome="ok")
        return output

    for offset in range(2):
        scene.send(offset, "input/0")
    outputs = [transfer(offset) for offset in range(processed)]
    scene.do(2, "poll", None, outputs[:followed], assigned=[["output/0", 0]])
    scene.advance(8 * DAY_MS)
    scene.send(2, "input/0")
    last = transfer(2)
    scene.read_back(["v2"], 2, partition="input/0")
    scene.read_back([last[2]], 2, partition="output/0")
    scene.do(9, "committed", None, [["input/0", 3]])
    return scene.check("exactly-once", "eos")


def test_outputs_that_were_read_may_expire():
    assert pipeline(processed=2, followed=2).verdict == "valid"


def test_outputs_that_expired_unread_prove_nothing():
    result = pipeline(processed=2, followed=1)
    assert (result.verdict, result.anomalies) == ("unknown", ())
    assert "nobody had read the removed records" in result.reason


@pytest.mark.parametrize("followed", [0, 1])
def test_an_input_that_expired_unprocessed_is_lost(followed):
    result = pipeline(processed=1, followed=followed)
    assert blamed(result) == {("eos-loss", "log.retention.ms")}
    assert [a.affected for a in result.anomalies] == [1]


@pytest.mark.parametrize(
    ("start", "expected"), [(1, set()), (0, {("offset-regression", "offsets.retention.minutes")})]
)
def test_a_group_that_starts_again_at_zero_was_forgotten(start, expected):
    scene = Scene()
    scene.send(0)
    scene.do(1, "poll", None, [[P, 0, "v0"]], group="g", assigned=[[P, 0]], committed=True)
    scene.advance(8 * DAY_MS)
    scene.do(2, "poll", None, [], group="g", assigned=[[P, start]])
    scene.read_back(["v0"])
    assert blamed(scene.check("delivery", "fanout", **{"log.retention.ms": -1})) == expected


@pytest.mark.parametrize(("count", "setting"), [(2, "log.retention.ms"), (1, None)])
def test_expired_records_explain_only_their_share_of_a_low_count(count, setting):
    scene = Scene()
    for offset in range(3):
        scene.do(0, "send", f"k#{offset}", f"k#{offset}", key=P, given={"record_key": "k"}, offset=offset)
    scene.advance(8 * DAY_MS)
    scene.do(1, "poll", None, [[P, offset, f"k#{offset}"] for offset in (1, 2)])
    scene.do(1, "total", None, {"k": count})
    scene.read_back(["k#1", "k#2"], 1)
    assert blamed(scene.check("skew", "hot-key")) == {("counter-under", setting)}


def resurrect(away_ms, kind, targets, view, **given):
    scene = Scene()
    scene.do(0, "put", "k=1", "k=1", key="k", given={"partition": TABLE}, offset=0)
    come_back = scene.fault(kind, targets, **({"party": "consumer"} if kind == "away" else {}))
    scene.do(0, "put", key="k", given={"partition": TABLE}, offset=1)
    scene.advance(away_ms)
    come_back()
    scene.do(
        4, "view", None, {"k": [0, "k=1"]}, key=view, given=given, ends={TABLE: 2}, reached=True, final=True
    )
    return scene.check("compaction", "compacted-kv")


@pytest.mark.parametrize(
    ("kind", "targets", "view", "given", "phrase"),
    [
        (
            "kill",
            ["b1"],
            "fresh",
            {"final_at": "b1"},
            "b1 missed the tombstone, because it was away for 2 days",
        ),
        ("away", ["client-4"], "following", {}, "it missed the tombstone, because it read on 2 days later"),
    ],
)
def test_a_missed_tombstone_is_blamed_on_the_limit_only_if_that_passed(kind, targets, view, given, phrase):
    late = resurrect(2 * DAY_MS, kind, targets, view, **given)
    assert blamed(late) == {("compaction-resurrected-key", "log.cleaner.delete.retention.ms")}
    assert phrase in late.anomalies[0].summary
    in_time = resurrect(DAY_MS // 2, kind, targets, view, **given)
    assert blamed(in_time) == {("compaction-resurrected-key", None)}
    assert "tombstone" not in in_time.anomalies[0].summary


def test_an_absence_does_not_excuse_a_replica_that_was_present():
    late = resurrect(2 * DAY_MS, "away", ["client-4"], "fresh", final_at="b1")
    assert blamed(late) == {("compaction-resurrected-key", None)}


@pytest.mark.parametrize(
    ("is_away", "has_committed", "is_dual"), [(True, False, False), (True, True, True), (False, False, True)]
)
def test_generations_restart_if_a_group_without_offsets_was_empty(is_away, has_committed, is_dual):
    scene = Scene()
    commit = {"offsets": [[P, 0]], "generation": 1, "outcome": "ok"}
    scene.do(1, "consume", value=[], member="a", generation=1, assigned=[P], commits=[commit] * has_committed)
    if is_away:
        scene.fault("away", ["client-1"], party="consumer")()
    scene.do(2, "consume", value=[], member="b", generation=1, assigned=[P])
    assert ("dual-ownership" in {each.name for each in scene.check("group", "group").anomalies}) is is_dual


def test_a_record_that_another_has_replaced_did_not_expire():
    scene = Scene()
    scene.send(0)
    scene.do(2, "send", "other", "other", key=P, offset=0)
    scene.do(1, "poll", None, [[P, 0, "other"]], assigned=[[P, 0]])
    scene.advance(8 * DAY_MS)
    scene.send(1)
    scene.read_back(["v1"], 1)
    lost = [a for a in scene.check("log", "produce").anomalies if a.name == "lost-write"]
    assert [(a.data["instances"][0]["value"], a.affected, a.blame) for a in lost] == [("v0", 1, "server")]


@pytest.mark.parametrize(
    ("taken_at", "by_ms", "expected"),
    [
        (None, 8 * DAY_MS, ("consume-lost", "log.retention.ms")),
        (None, 30, ("lost-write", None)),
        (0, 8 * DAY_MS, ("lost-write", None)),
        (1, 8 * DAY_MS, ("lost-write", None)),
    ],
)
def test_an_element_expires_only_if_it_is_old_and_was_still_waiting(taken_at, by_ms, expected):
    scene = Scene()
    scene.do(0, "enqueue", "x", "x", given={"partition": P}, offset=0)
    if taken_at is not None:
        scene.do(0, "enqueue", "y", "y", given={"partition": P}, offset=taken_at)
        scene.do(1, "dequeue", None, "y", partition=P, offset=taken_at)
    scene.advance(by_ms)
    scene.do(1, "drain", [], [], log_start=[[P, 2]])
    assert blamed(scene.check("total-queue", "queue")) == {expected}


@pytest.mark.parametrize(("has_committed", "cause"), [(True, "passed-over"), (False, "retention")])
def test_a_record_that_the_group_had_skipped_did_not_expire(has_committed, cause):
    scene = Scene()
    scene.send(0)
    commits = [{"offsets": [[P, 1]], "generation": 1, "outcome": "ok"}] * has_committed
    scene.do(1, "consume", value=[], member="a", generation=1, assigned=[P], commits=commits)
    scene.advance(8 * DAY_MS)
    scene.do(1, "consume", value=[], member="a", generation=1, assigned=[P], position=[[P, 1]])
    scene.do(2, "effects", None, [], reached=True)
    scene.read_back([], 1)
    assert [(a.name, a.cause) for a in scene.check("group", "group").anomalies] == [("consume-lost", cause)]


@pytest.mark.parametrize("workload", ["produce", "group"])
@pytest.mark.parametrize(("is_idempotent", "setting"), [(True, None), (False, "enable.idempotence")])
def test_expired_offsets_do_not_explain_a_record_that_was_appended_twice(workload, is_idempotent, setting):
    scene = Scene()
    scene.send(0)
    scene.advance(8 * DAY_MS)
    scene.read_back(["v0", "v0"])
    result = scene.check("log", workload, **{"enable.idempotence": is_idempotent})
    assert blamed(result) == {("duplicate", setting)}


@pytest.mark.parametrize("retention_ms", [WEEK_MS, None])
@pytest.mark.parametrize(("left", "expected"), [(["new"], []), ([], ["lost-write"])])
def test_an_earlier_log_start_offset_says_nothing_about_a_later_record(retention_ms, left, expected):
    scene = Scene()
    scene.send(0)
    scene.advance(8 * DAY_MS)
    scene.do(1, "poll", None, [], log_start=[[P, 1]])
    # The empty partition loses its disk, and its offsets restart.
    scene.do(0, "send", "new", "new", key=P, offset=0)
    scene.read_back(left)
    limit = {"log.retention.bytes": 1_000} if retention_ms is None else {}
    found = scene.check("log", "produce", **limit).anomalies
    assert [a.name for a in found if a.name == "lost-write"] == expected
    assert not any(a.cause for a in found)


def test_an_element_that_a_deposed_leader_acknowledged_did_not_expire():
    scene = Scene()
    for value, offset in (("y", 0), ("x", 0), ("z", 1)):
        scene.do(0, "enqueue", value, value, given={"partition": P}, offset=offset)
        if value != "x":
            scene.do(1, "dequeue", None, value, partition=P, offset=offset)
    scene.advance(8 * DAY_MS)
    scene.do(1, "drain", [], [], log_start=[[P, 2]])
    assert blamed(scene.check("total-queue", "queue")) == {("lost-write", None)}


@pytest.mark.parametrize("start", [1, 1.0, "1"])
def test_a_log_start_offset_may_be_written_as_any_number(start):
    scene = Scene()
    scene.send(0)
    scene.advance(8 * DAY_MS)
    scene.send(1)
    scene.read_back(["v1"], 1, log_start=start)
    assert scene.check("log", "produce").verdict == "valid"


CLOCK_BEHIND = {"producer.clock.offset.ms": -8 * DAY_MS}


@pytest.mark.parametrize(
    ("count", "settings", "setting"),
    [(2, CLOCK_BEHIND, "log.message.timestamp.type"), (1, CLOCK_BEHIND, None), (2, {}, None)],
)
def test_a_wrong_clock_explains_a_low_count_by_the_records_that_expired_early(count, settings, setting):
    scene = Scene()
    for offset in range(3):
        scene.do(0, "send", f"k#{offset}", f"k#{offset}", key=P, given={"record_key": "k"}, offset=offset)
    scene.do(1, "poll", None, [[P, offset, f"k#{offset}"] for offset in (1, 2)])
    scene.do(1, "total", None, {"k": count})
    scene.read_back(["k#1", "k#2"], 1)
    assert blamed(scene.check("skew", "hot-key", **settings)) == {("counter-under", setting)}


@pytest.mark.parametrize(("count", "setting"), [(1, "log.message.timestamp.type"), (2, None)])
def test_an_element_that_expired_early_does_not_stand_for_one_that_was_lost(count, setting):
    scene = Scene()
    for offset in range(count):
        scene.do(0, "enqueue", offset, offset, given={"partition": P}, offset=offset)
    scene.do(1, "drain", [], [], log_start=[[P, 1]])
    assert blamed(scene.check("total-queue", "queue", **CLOCK_BEHIND)) == {("lost-write", setting)}


@pytest.mark.parametrize(
    ("polled", "setting"),
    [((0, 2), None), ((0,), "log.flush.interval.messages"), ((0, 1, 2), "log.flush.interval.messages")],
)
def test_a_power_loss_does_not_explain_a_record_that_a_consumer_had_missed_before(polled, setting):
    scene = Scene()
    for offset in range(3):
        scene.send(offset)
    scene.do(1, "poll", None, [[P, offset, f"v{offset}"] for offset in polled], assigned=[[P, 0]])
    scene.fault("power", ["b1", "b2", "b3"])
    scene.read_back([None, None, "v2"])
    assert ("lost-write", setting) in blamed(scene.check("log", "produce"))


@pytest.mark.parametrize(("is_earlier", "setting"), [(True, "write.quorum"), (False, None)])
def test_only_an_earlier_fault_explains_a_stale_read(is_earlier, setting):
    scene = Scene()
    for value in (1, 2):
        scene.do(0, "write", value, value, key="k")
    if is_earlier:
        scene.fault("wipe", ["n1", "n2", "n3"])
    scene.do(1, "read", None, 1, key="k")
    scene.fault("wipe", ["n1", "n2", "n3"])
    assert blamed(scene.check("linearizable", "register", system="quorum")) == {("nonlinearizable", setting)}
