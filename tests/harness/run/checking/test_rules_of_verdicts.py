"""Each rule that combines results, failures and problems into a verdict, beside its nearest neighbour."""

import msgspec
import pytest
from run_records import INVALID, SECOND, UNKNOWN, VALID, act, anomaly, build, call, calls, failure, result

from chaos_harness.harness.api import registry
from chaos_harness.harness.api.checker import CheckContext, Checker
from chaos_harness.harness.api.failures import ACCEPT_AS, MAY_BE_LOSS
from chaos_harness.harness.api.history.ops import PHASE_ENDED
from chaos_harness.harness.api.results import AMBIGUOUS, NO_FINAL_READ, ControlRun, KnownFlaw
from chaos_harness.harness.run.checking.accepted_flaws import waive_flaws
from chaos_harness.harness.run.checking.failure_results import add_failures, review_stalls, to_anomaly
from chaos_harness.harness.run.checking.overload import withdraw_timed_anomalies
from chaos_harness.harness.run.checking.result import RunResult
from chaos_harness.harness.run.checking.unfinished import withdraw_unproven
from chaos_harness.harness.run.checking.verdict import compute_verdict
from chaos_harness.harness.run.recording import CLIENT_ERROR, READS_SKIPPED, RECOVERY_TIMEOUT, Problem

BUSY = build(calls(12))
QUIET = build(calls(2))
BROKEN = result(anomaly())
THIN = result(verdict=UNKNOWN, reason="few reads", thin=True)
UNREAD = result(verdict=UNKNOWN, reason="no final read", reason_code=NO_FINAL_READ)
REPLY = "impossible-reply"


class Canned(Checker):
    description, anomalies, held = "", {}, "it held"

    def __init__(self, answer):
        self.answer, self.context = answer, None

    def check(self, history, context):
        self.context = context
        return self.answer


@pytest.fixture
def judge(monkeypatch):
    """Return a function that derives a verdict from the given results of the checkers."""

    def judge(*answers, history=BUSY, context=None, checks_coverage=False, scheduled=None, **options):
        judge.checkers = {f"c{n}": Canned(answer) for n, answer in enumerate(answers)}
        monkeypatch.setattr(Canned, "checks_coverage", checks_coverage)
        monkeypatch.setattr(registry, "load", lambda g, name: judge.checkers.get(name) or load(g, name))
        context = CheckContext(**{"workload": "produce", **(context or {})})
        return compute_verdict(history, context, [*judge.checkers], scheduled=scheduled, **options)

    load = registry.load
    return judge


def names(checked):
    return [each.name for each in checked.anomalies]


def test_a_plain_valid_run_stores_only_what_it_has(judge):
    stored = msgspec.to_builtins(judge(result()))
    assert (stored["verdict"], stored["held"], stored["faults"]["scheduled"]) == (
        "valid",
        {"c0": "it held"},
        0,
    )
    assert stored.keys().isdisjoint({"examined", "is_overloaded", "unproven", "masked"})
    assert judge(result(measures={"acknowledged": 7})).examined == (7, "acknowledged record")
    assert judge().verdict is UNKNOWN


@pytest.mark.parametrize(("accepted", "verdict"), [(["crash:*"], VALID), ([], INVALID)])
def test_an_accepted_failure_that_ended_the_run_excuses_what_it_prevented(judge, accepted, verdict):
    options = {"failures": [failure(ended_run=True)], "accepted": accepted, "history": QUIET}
    timeout = Problem("not healthy", code=RECOVERY_TIMEOUT)
    assert judge(UNREAD, THIN, problems=[timeout], **options).verdict is verdict


@pytest.mark.parametrize(
    "evidence",
    [
        {"problems": [Problem("a client raised", code=CLIENT_ERROR)]},
        {"answer": result(verdict=UNKNOWN, reason="x")},
    ],
)
def test_an_accepted_failure_excuses_no_other_doubt(judge, evidence):
    options = {"failures": [failure(ended_run=True)], "accepted": ["crash:*"]}
    checked = judge(evidence.get("answer", result()), problems=evidence.get("problems", ()), **options)
    assert checked.verdict is UNKNOWN


@pytest.mark.parametrize(("history", "verdict"), [(QUIET, VALID), (build(), UNKNOWN)])
def test_a_history_without_operations_is_never_valid(judge, history, verdict):
    assert judge(result(), history=history, strict=False).verdict is verdict


@pytest.mark.parametrize(("checks_coverage", "verdict"), [(True, VALID), (False, UNKNOWN)])
def test_a_checker_can_decide_by_itself_how_much_is_enough(judge, checks_coverage, verdict):
    assert judge(result(), history=QUIET, checks_coverage=checks_coverage).verdict is verdict


@pytest.mark.parametrize(
    ("answer", "history", "strict", "reason"),
    [
        (result(reason="a remark"), BUSY, False, "a remark"),
        (result(reason="a remark"), BUSY, True, None),
        (result(), BUSY, False, None),
    ],
)
def test_only_a_lenient_check_keeps_its_caveats(judge, answer, history, strict, reason):
    assert judge(answer, history=history, strict=strict).reason == reason


@pytest.mark.parametrize(
    ("answer", "options"),
    [
        (result(), {"history": QUIET, "strict": False}),
        (result(), {"problems": [Problem("an error")]}),
        (result(thin=True), {}),
        (THIN, {"strict": False}),
        (UNREAD, {"failures": [failure(ended_run=True)], "accepted": ["crash:*"]}),
    ],
)
def test_nothing_is_claimed_to_hold_on_weak_evidence(judge, answer, options):
    assert not judge(answer, **options).held


@pytest.mark.parametrize(("first", "is_claimed"), [(result(), True), (BROKEN, False)])
def test_nothing_is_claimed_to_hold_beside_an_accepted_anomaly(judge, first, is_claimed):
    stored = msgspec.to_builtins(judge(first, result(), signs=True, accepted=["*"]))
    assert (stored["verdict"], "held" in stored) == ("valid", is_claimed)


@pytest.mark.parametrize(("first", "codes"), [(result(), (NO_FINAL_READ,)), (BROKEN, ())])
def test_only_an_unknown_verdict_has_the_codes_of_its_causes(judge, first, codes):
    assert judge(first, UNREAD).reason_codes == codes


@pytest.mark.parametrize(
    ("found", "has_stalled"),
    [(failure("stall"), True), (failure("stall", doubt="busy"), False), (failure("crash"), False)],
)
def test_checkers_learn_only_of_a_proven_stall(judge, found, has_stalled):
    judge(result(), failures=[found])
    assert judge.checkers["c0"].context.has_stalled == has_stalled


@pytest.mark.parametrize(
    ("answer", "may_be_symptom", "bugs", "remark"),
    [
        (BROKEN, True, (), "crash; this may follow from the anomalies of the history"),
        (BROKEN, False, ("a",), "crash; this may follow from the anomalies of the injected bug"),
        (BROKEN, False, (), None),
        (result(), True, (), None),
    ],
)
def test_a_failure_is_only_a_remark_if_an_anomaly_can_explain_it(judge, answer, may_be_symptom, bugs, remark):
    checked = judge(
        answer, failures=[failure(may_be_symptom=may_be_symptom)], context={"bugs": frozenset(bugs)}
    )
    assert ("crash" in names(checked), checked.remarks) == ((False, (remark,)) if remark else (True, ()))


def test_a_failure_keeps_its_own_excuse(judge):
    excused = failure(may_be_symptom=True, excuse="the disk was full")
    assert judge(BROKEN, failures=[excused]).remarks == ("crash; the disk was full",)


@pytest.mark.parametrize(("kind", "found"), [(REPLY, [REPLY]), ("stall", [])])
def test_an_accepted_anomaly_excuses_no_wrong_reply(judge, kind, found):
    checked = judge(
        BROKEN, failures=[failure(kind, may_be_symptom=True)], signs=True, accepted=["duplicate:*"]
    )
    assert (names(checked), checked.masked) == (found, msgspec.UNSET)


@pytest.mark.parametrize(
    ("fields", "signs", "is_masked"),
    [
        ({}, True, True),
        ({}, False, False),
        ({"kind": "stall"}, True, False),
        ({"may_be_symptom": False}, True, False),
        ({"excuse": "legal"}, True, False),
        ({"doubt": "busy"}, True, False),
    ],
)
def test_a_wrong_reply_is_masked_if_only_a_violation_excuses_it(judge, fields, signs, is_masked):
    found = failure(**{"kind": REPLY, "may_be_symptom": True} | fields)
    assert bool(judge(BROKEN, failures=[found], signs=signs).masked) == is_masked


@pytest.mark.parametrize(
    ("answer", "code", "remarks"),
    [(BROKEN, READS_SKIPPED, ("ended",)), (result(), READS_SKIPPED, ()), (BROKEN, "", ())],
)
def test_an_invalid_run_says_why_it_ended_early(judge, answer, code, remarks):
    assert judge(answer, problems=[Problem("ended", code=code)]).remarks == remarks


@pytest.mark.parametrize(
    ("last", "code", "reason"),
    [
        (call("read", 9, outcome="fail", error="E: refused"), RECOVERY_TIMEOUT, "down: timed out; the last"),
        (call("read", 9, outcome="fail", error="E: refused"), CLIENT_ERROR, "down: timed out"),
        (call("read", 9, outcome="fail", error="E: timed out"), RECOVERY_TIMEOUT, "down: timed out"),
        (call("read", 9, outcome="fail"), RECOVERY_TIMEOUT, "down: timed out"),
        (call("read", 9, outcome="info", error=PHASE_ENDED), RECOVERY_TIMEOUT, "down: timed out"),
        (call("read", 9, outcome=None), RECOVERY_TIMEOUT, "down: timed out"),
    ],
)
def test_a_failed_recovery_quotes_a_new_error_of_the_last_completed_operation(judge, last, code, reason):
    checked = judge(
        result(), history=build(calls(12), last), problems=[Problem("down: timed out", code=code)]
    )
    assert checked.problems[0].reason.partition(" 'read'")[0] == reason


def test_only_an_imported_history_is_suspected_of_lacking_its_values(judge):
    assert judge(result()).verdict is VALID
    assert judge(result(), context={"foreign": True}).reason_codes == ("no-values",)


@pytest.mark.parametrize(
    ("others", "problems", "change"),
    [
        ([], [Problem("raised", code=CLIENT_ERROR)], "doubt"),
        ([], [Problem("other")], None),
        ([failure(REPLY)], [], "excuse"),
        ([failure(REPLY, may_be_symptom=True)], [], None),
        ([failure(REPLY, cause="accepted")], [], None),
        ([failure("crash")], [], None),
    ],
)
def test_a_stall_is_not_blamed_on_the_server_if_a_client_can_explain_it(others, problems, change):
    stall, *rest = review_stalls([failure("stall"), *others], problems, [f"{REPLY}:accepted"])
    assert (["doubt"] * bool(stall.doubt) + ["excuse"] * bool(stall.excuse) or [None]) == [change]
    assert rest == others


@pytest.mark.parametrize(
    ("found", "checkers"),
    [
        (failure("crash"), ["liveness"]),
        (failure("lost-write", checker="log"), ["log"]),
        (failure("crash", doubt="busy"), []),
    ],
)
def test_a_proven_failure_joins_the_result_of_its_checker(found, checkers):
    assert [each.checker for each in add_failures([], [found], BUSY)] == checkers


@pytest.mark.parametrize(
    ("checked", "kind", "accepted", "is_kept"),
    [
        (result(checker="elle"), REPLY, [], False),
        (result(checker="elle"), REPLY, [f"{REPLY}:*"], True),
        (result(checker="elle"), "crash", [], True),
        (result(anomaly(), checker="elle"), REPLY, [], True),
        (result(checker="log"), REPLY, [], True),
    ],
)
def test_no_isolation_level_is_claimed_beside_an_impossible_reply(checked, kind, accepted, is_kept):
    checked = msgspec.structs.replace(checked, measures={"told": "serializable", "transactions": 3})
    measures = add_failures([checked], [failure(kind)], BUSY, accepted)[0].measures
    assert [*measures] == ["told"] * is_kept + ["transactions"]


def test_a_failure_shows_the_last_faults_before_it_and_the_last_at_its_node():
    others = [act(n, "kill", n, targets=["n2"]) for n in range(2, 8)]
    history = build(act(0, "kill", 0), act(1, "kill", 1), *others, act(2, "restart", 11), act(9, "kill", 12))
    found = to_anomaly(failure(at=10), history)
    assert [history.ops[index].value["fault"] for index in found.faults] == [1, 4, 5, 6, 7]
    assert (
        max(step.time for step in to_anomaly(failure(at=10), build(others[0], act(2, "restart", 11))).story)
        == 10 * SECOND
    )


@pytest.mark.parametrize(("node", "where"), [("n1", "n1"), ("", None)])
def test_a_failure_of_the_cluster_names_no_node(node, where):
    found = to_anomaly(failure(node=node, scenario="kill:db"), BUSY)
    assert (found.where, found.story[-1].node, found.data["scenarios"]) == (where, where, {"kill:db": 1})


@pytest.mark.parametrize(("ops", "cited"), [(None, (1,)), ((0,), (0,))])
def test_a_failure_cites_its_operations_or_the_last_one_before_it(ops, cited):
    history = build(call("read", 1), act(0, "kill", 2), call("read", 9))
    assert to_anomaly(failure(at=5, ops=ops), history).ops == cited


def test_an_overload_leaves_a_result_without_timed_anomalies_alone():
    assert withdraw_timed_anomalies(result()) == result()
    assert withdraw_timed_anomalies(result(anomaly("lso-stuck"))).verdict is UNKNOWN


def flawed(name):
    return anomaly(flaw=KnownFlaw(names=(name,), release="4.4.0", evidence="", proven=True))


def control(verdict, *anomalies):
    return lambda names: ControlRun(without=names, verdict=verdict, anomalies=anomalies)


def test_flaws_that_are_not_accepted_start_no_control_run():
    assert waive_flaws([result(flawed("b"))], ["flaw:a"], pytest.fail) is None
    [both] = waive_flaws([result(flawed("a"), flawed("b"))], ["flaw:a"], pytest.fail)
    assert both.verdict is INVALID


def test_a_waived_flaw_leaves_the_doubt_of_another_checker():
    waived = waive_flaws([result(flawed("a")), UNREAD], ["flaw:a"], control(VALID))
    assert [each.verdict for each in waived] == [VALID, UNKNOWN]


@pytest.mark.parametrize(
    ("run_control", "ending"),
    [
        (lambda names: None, "was not made"),
        (control(UNKNOWN), "is unknown"),
        (control(INVALID, "G1c"), "is invalid (G1c)"),
    ],
)
def test_a_waived_flaw_needs_a_valid_control_run(run_control, ending):
    [waived] = waive_flaws([result(flawed("a"))], ["flaw:a"], run_control)
    assert (waived.verdict, waived.reason.endswith(ending)) == (UNKNOWN, True)


@pytest.mark.parametrize(
    ("name", "ops", "is_proven"),
    [
        ("duplicate", (0,), True),
        ("lso-stuck", (0,), False),
        ("torn-txn", (0,), False),
        ("divergence", (0,), False),
        ("lost-update", (0,), True),
        ("lost-write", (0,), False),
        ("lost-write", (2,), True),
        ("lost-write", (4,), False),
    ],
)
def test_after_an_early_end_an_anomaly_needs_more_than_a_missing_read(name, ops, is_proven):
    history = build(call("read", 1), call("read", 11), call("read", 12, outcome="fail"))
    [kept], suspected = withdraw_unproven([result(anomaly(name, ops))], history, 10 * SECOND)
    assert (kept.verdict, suspected) == ((INVALID, []) if is_proven else (UNKNOWN, [name]))


@pytest.mark.parametrize(
    ("later", "is_settled"),
    [
        (call("write", 2, key="a"), True),
        (call("write", 2, key="b"), False),
        (call("write", 2, outcome="info", key="a"), False),
    ],
)
def test_a_register_lost_a_write_only_if_no_later_read_can_return_it(later, is_settled):
    history = build(call("read", 1, key="a"), later)
    lost = anomaly("nonlinearizable", (1,), data={"label": "lost-write"})
    assert withdraw_unproven([result(lost)], history, None)[0][0].verdict is (
        INVALID if is_settled else UNKNOWN
    )
    suspect = anomaly("ryw-violation", (1,), data={MAY_BE_LOSS: True, "label": "lost-write"})
    [kept], _ = withdraw_unproven([result(suspect)], history, None)
    assert (MAY_BE_LOSS in kept.anomalies[0].data) == is_settled


def test_an_anomaly_without_operations_survives_an_early_end():
    assert withdraw_unproven([BROKEN], BUSY, None)[0] == [BROKEN]


@pytest.mark.parametrize(
    ("fields", "claim"),
    [
        ({}, "it held"),
        ({"verdict": UNKNOWN}, ""),
        ({"unread_because": ("crash:a",)}, ""),
        ({"unchecked": "a"}, ""),
    ],
)
def test_the_main_claim_needs_a_valid_run_that_read_and_checked_everything(fields, claim):
    run = RunResult(**{"verdict": VALID, "results": (result(),), "held": {"log": "it held"}} | fields)
    assert run.main_claim == claim


@pytest.mark.parametrize(
    ("verdict", "results", "is_thin"),
    [
        (UNKNOWN, (THIN, result()), True),
        (VALID, (result(),), False),
        (UNKNOWN, (THIN, result(verdict=UNKNOWN)), False),
        (UNKNOWN, (THIN, result(anomaly("unseen", allowed=True))), False),
    ],
)
def test_a_run_is_thin_only_if_nothing_is_in_doubt(verdict, results, is_thin):
    assert RunResult(verdict=verdict, results=results).is_thin == is_thin


AMBIGUITY = result(verdict=UNKNOWN, reason="ambiguous", reason_code=AMBIGUOUS)
HANG = anomaly("lso-stuck", allowed=True, data={ACCEPT_AS: "lso-stuck:eos"})


@pytest.mark.parametrize(
    ("checked", "unread_because", "reason"),
    [
        (result(anomaly(), otherwise=UNREAD), (), "no final read"),
        (result(anomaly(), otherwise=UNREAD), ("crash:a",), None),
        (result(anomaly(), HANG, otherwise=UNREAD), (), None),
        (result(anomaly(), otherwise=AMBIGUITY), (), None),
        (AMBIGUITY, ("crash:a",), "ambiguous"),
        (result(reason="a remark"), (), None),
        (THIN, (), None),
        (msgspec.structs.replace(THIN, thin=False), (), "few reads"),
        (msgspec.structs.replace(UNREAD, thin=True), (), "no final read"),
    ],
)
def test_an_invalid_run_knows_why_it_would_be_unknown_without_its_violations(checked, unread_because, reason):
    run = RunResult(verdict=INVALID, results=(checked,), unread_because=unread_because or msgspec.UNSET)
    assert run.unchecked_because == reason
