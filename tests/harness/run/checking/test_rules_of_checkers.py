"""Each rule by which options and histories reach one checker, beside its nearest neighbour."""

import pytest
from run_records import UNKNOWN, anomaly, build, call, calls, result

from chaos_harness.harness.api import registry
from chaos_harness.harness.api.checker import CheckContext, Checker
from chaos_harness.harness.api.errors import UserError
from chaos_harness.harness.api.history.history import History
from chaos_harness.harness.api.settings import Setting
from chaos_harness.harness.run.checking import check_options, check_settings, one_checker
from chaos_harness.harness.run.checking.verdict import compute_verdict
from chaos_harness.harness.run.recording import Problem

IMPORTED = CheckContext(foreign=True)


def load(name):
    return registry.load("checkers", name)


def explain_rejection(checker, key, **options):
    check_options._find_checkers_using_setting.cache_clear()
    try:
        check_options.reject_unused_options(
            CheckContext(config={key: 1}, options=options), {checker: load(checker)}
        )
    except UserError as error:
        return str(error)
    return None


@pytest.mark.parametrize(
    ("key", "reader", "other"),
    [
        ("counter.linearizable", "counter", "bank"),
        ("history.strict-types", "bank", "fencing"),
        ("bank.accounts", "bank", "set"),
        ("acks", "log", "bank"),
    ],
    ids=["of a checker", "of normalization", "of a workload", "of a system"],
)
def test_a_setting_applies_only_to_the_checkers_that_may_read_it(key, reader, other):
    assert explain_rejection(reader, key) is None
    assert explain_rejection(other, key).startswith(f"--set {key} has no effect with --checker {other}: ")


@pytest.mark.parametrize(
    ("checker", "key", "ending"),
    [
        ("bank", "elle.model", "use --model instead"),
        ("bank", "counter.initial", "it applies to --checker counter"),
        ("bank", "queue.delivery", "it applies to --checker total-queue"),
        ("fencing", "history.strict-types", "it applies to --checker elle, linearizable"),
        ("bank", "acks", ", …"),
    ],
)
def test_an_unused_setting_names_what_would_work(checker, key, ending):
    assert explain_rejection(checker, key).endswith(ending)


def test_an_inapplicable_option_is_named_as_the_user_wrote_it():
    message = explain_rejection("elle", "elle.model", **{"model": "list-append", "wfr-keys": True})
    assert message.startswith("--wfr-keys has no effect with --model list-append")


@pytest.mark.parametrize(("checker", "ending"), [("set", "sessions"), ("bank", "--set bank.balance=N")])
def test_an_initial_value_names_the_checkers_that_have_one(checker, ending):
    with pytest.raises(UserError, match=f"checkers: causal, counter, elle, .*{ending}$"):
        check_settings.validate_check_options(["initial"], [load(checker)])


def test_a_bundled_checker_without_settings_accepts_no_unknown_key():
    with pytest.raises(UserError, match="unknown --set key"):
        check_settings.parse_settings_for_history_file({"no.such.key": "1"}, [load("set")])


def test_a_stored_run_takes_only_the_settings_of_its_checkers():
    given = {"linearizable.states": "7", "acks": "1"}
    settings, [warning] = check_settings.stored_checker_settings(given, [load("linearizable")])
    assert (settings, warning.startswith("--set acks is ignored")) == ({"linearizable.states": 7}, True)


def test_a_bad_value_gets_the_error_of_the_selected_checker():
    class Own(type(load("set"))):
        settings = (Setting(name="linearizable.states", default=False, doc="", scope="harness"),)

    with pytest.raises(UserError, match="true or false"):
        check_settings.parse_settings_for_history_file({"linearizable.states": "many"}, [Own()])


def test_a_failed_run_excuses_a_checkers_error_only_if_it_has_no_operations():
    class Rejecting(Checker):
        def check(self, history, context):
            raise UserError("nothing to check")

    def run(history):
        return one_checker.run_checker_safely("", Rejecting(), history, CheckContext(), [Problem("")], [])

    assert run(build()).verdict is UNKNOWN
    with pytest.raises(UserError):
        run(build(calls(1)))


@pytest.mark.parametrize(("foreign", "f"), [(True, "add"), (False, "ADD")])
def test_only_an_imported_history_is_normalized(foreign, f):
    history, context = build(calls(1, "ADD", value=1)), CheckContext(foreign=foreign)
    assert one_checker.normalize_history_for_checker(history, load("set"), context, []).ops[0].f == f


def test_a_warning_of_the_history_is_given_once_for_all_checkers():
    history = History(build(calls(1, "add", value=1), call("read", 1, value=[1])).ops, ["cut short"])
    checked = compute_verdict(history, IMPORTED, ("set", "set-full"), scheduled=None)
    assert checked.warnings == ("cut short",)


def test_missing_values_are_reported_even_if_a_later_checker_needs_none(monkeypatch):
    monkeypatch.setattr(type(load("sessions")), "operations", {"store": "write"})
    checked = compute_verdict(build(calls(12, "store")), IMPORTED, ("sessions", "fencing"), scheduled=None)
    assert "no-values" in checked.reason_codes


def is_hinted(found, history, context=IMPORTED):
    class Finding(Checker):
        has_beginning = True

        def check(self, history, context):
            return result(found)

    return "--initial 0" in one_checker.run_checker(history, Finding(), context).anomalies[0].summary


@pytest.mark.parametrize(
    ("read", "context", "hinted"),
    [
        ({"value": 0}, IMPORTED, True),
        ({"value": 0}, CheckContext(), False),
        ({"value": False}, IMPORTED, False),
        ({"value": 7}, IMPORTED, False),
        ({"value": 0, "outcome": "fail"}, IMPORTED, False),
    ],
)
def test_an_initial_zero_is_suggested_only_if_the_anomaly_read_it(read, context, hinted):
    history = build(call("read", 0, **read), call("read", 1, value=0))
    assert is_hinted(anomaly("phantom-read", ops=(0,)), history, context) == hinted


@pytest.mark.parametrize(("step", "hinted"), [("r", True), ("w", False)])
def test_an_initial_zero_is_not_suggested_for_a_transaction_that_wrote_it(step, hinted):
    data = {"transactions": [{"operations": [[step, "x", 0], ["r", "y", 7]]}]}
    assert is_hinted(anomaly("garbage-read", data=data), build()) == hinted
