"""Each rule by which a field of an imported history is checked or named, beside its nearest neighbour."""

import pytest
from run_records import INVALID, UNKNOWN, VALID

import chaos_harness
from chaos_harness.harness.api.errors import UserError
from chaos_harness.harness.histories.coverage.unchecked import Unchecked
from chaos_harness.harness.run.checking.unchecked_fields import MAX_GUESSED_OPERATIONS, check_guesses


def call(f, value=None, **fields):
    return {"op": f, "key": "k", "value": value, **fields}


def check(*calls, **options):
    """Check calls that follow each other."""
    records = [{"start": 10 * place, "end": 10 * place + 5, **one} for place, one in enumerate(calls)]
    return chaos_harness.check(records, **(options if "checker" in options else {"model": "kv", **options}))


@pytest.mark.parametrize(("checker", "unchecked"), [("total-queue", ("enqueue/ttl",)), ("fencing", ())])
def test_a_checker_that_does_not_say_what_it_reads_may_read_every_field(checker, unchecked):
    checked = check(call("enqueue", 1, ttl=5), call("dequeue", 1), checker=checker)
    assert (checked.verdict, checked.mapping.unchecked) == (VALID, unchecked)


@pytest.mark.parametrize(
    ("options", "unchecked"), [({"model": "cas-register"}, ("cas/outcome",)), ({"checker": "sessions"}, ())]
)
def test_a_rejection_is_no_gap_in_a_guarantee_that_allows_all_of_them(options, unchecked):
    checked = check(
        call("write", 1, ok=True), call("cas", [1, 3], ok=False), call("read", 1, ok=True), **options
    )
    assert (checked.verdict, checked.mapping.unchecked) == (VALID, unchecked)


@pytest.mark.parametrize(("field", "is_checked"), [("if_version", True), ("ttl", False)])
def test_the_rejection_of_a_write_is_checked_only_if_it_has_a_condition(field, is_checked):
    checked = check(call("put", "a", ok=True), call("put", "b", ok=False, **{field: 7}))
    named = (*checked.mapping.inferred.checks, *checked.mapping.unchecked)
    assert ("put/outcome" in named) == is_checked


@pytest.mark.parametrize(("options", "is_named"), [({"model": "set"}, True), ({"model": "counter"}, False)])
def test_an_add_that_returns_true_says_something_only_about_a_set_with_removals(options, is_named):
    steps = [("invoke", "add", 7), ("ok", "add", True)]
    events = [{"process": 0, "type": kind, "f": f, "value": value} for kind, f, value in steps]
    mapping = chaos_harness.check(events, **options).mapping
    assert ("add/result" in (*mapping.inferred.checks, *mapping.unchecked)) == is_named


@pytest.mark.parametrize(("f", "is_named"), [("add", True), ("write", False)])
def test_a_write_that_returns_true_says_nothing_although_the_checker_knows_sets(f, is_named):
    events = [
        {"process": 0, "type": kind, "f": f, "key": "k", "value": value}
        for kind, value in (("invoke", 7), ("ok", True))
    ]
    mapping = chaos_harness.check(events, checker="deletes").mapping
    assert (f"{f}/result" in (*mapping.inferred.checks, *mapping.unchecked)) == is_named


def test_a_field_whose_guess_holds_is_neither_unchecked_nor_unused():
    calls = [call("put", n + 1, prev=n or None) for n in range(12)]
    checked = check(*calls, call("get", 12), strict=True)
    assert (checked.verdict, checked.mapping.inferred.checks) == (VALID, {"put/prev": "previous"})
    assert checked.mapping.unchecked == checked.mapping.unused_fields == ()


@pytest.mark.parametrize(("ignored", "is_valid"), [("append/result", True), ("append/ttl", False)])
def test_only_a_result_that_is_ignored_raises_no_question(ignored, is_valid):
    calls = call("append", "a", result="", ttl=1), call("append", "b", result="a", ttl=1)
    calls += (call("append", "c", result="a", ttl=1),)
    if is_valid:
        assert check(*calls, mapping={"ignore": [ignored]}).verdict is VALID
    else:
        with pytest.raises(UserError, match="may return the previous value"):
            check(*calls, mapping={"ignore": [ignored]})


def test_a_checker_without_field_meanings_says_so():
    with pytest.raises(UserError, match="this model can check no such field"):
        check(call("enqueue", 1, was=1), checker="total-queue", mapping={"checks": {"was": "previous"}})


@pytest.mark.parametrize(("count", "is_cut"), [(6, False), (7, True)])
def test_a_long_list_of_options_is_marked_as_cut(count, is_cut):
    checked = check(call("put", 1, **{f"flavor{n}": 5 for n in range(count)}), call("get", 1))
    assert checked.mapping.assumptions[-1].endswith("…") == is_cut


def field(path, *guesses, f="put", is_likely=True):
    return Unchecked(operation=f, path=path, guesses=guesses, is_likely=is_likely)


def guess(*fields, wrong=(), otherwise=INVALID, operations=10):
    """Guess in a history that contradicts the meanings in `wrong`."""

    def recheck(checks):
        return VALID if {*wrong}.isdisjoint(checks.values()) else otherwise

    return check_guesses(fields, recheck, operations=operations, source="")


@pytest.mark.parametrize(("more", "checks"), [(0, {"put/prev": "previous"}), (1, {})])
def test_no_meaning_is_guessed_in_a_long_history(more, checks):
    coverage = guess(field("prev", "previous"), operations=MAX_GUESSED_OPERATIONS + more)
    assert (coverage.checks, len(coverage.unchecked), len(coverage.notes)) == (checks, more, more)


def test_a_long_history_without_guesses_needs_no_note():
    assert guess(field("ttl"), operations=MAX_GUESSED_OPERATIONS + 1).notes == []


def test_an_operation_has_one_field_for_each_meaning():
    coverage = guess(field("prev", "previous"), field("found", "previous", "current"))
    assert coverage.checks == {"put/prev": "previous"}


def test_a_field_gets_the_first_meaning_that_holds():
    coverage = guess(field("found", "previous", "current", "existed"), wrong=["previous"])
    assert coverage == ({"put/found": "current"}, [], [])


def test_an_undecided_guess_raises_no_question():
    [note] = guess(field("prev", "previous"), wrong=["previous"], otherwise=UNKNOWN).notes
    assert "could not be checked" in note


def is_asked(*fields, wrong):
    try:
        guess(*fields, wrong=[wrong])
    except UserError:
        return True
    return False


@pytest.mark.parametrize(("meaning", "asked"), [("count", True), ("previous", False)])
def test_one_likely_field_suffices_for_a_question_only_about_counts(meaning, asked):
    fields = field("n", meaning, f="delete"), field("n", meaning, is_likely=False)
    assert is_asked(*fields, wrong=meaning) == asked


@pytest.mark.parametrize(
    ("other", "wrong", "asked"),
    [("version", "version", True), ("revision", "version", False), ("revision", "previous", True)],
)
def test_two_kinds_of_version_need_not_agree(other, wrong, asked):
    fields = field("version", "version"), field(other, "version", f="get"), field("prev", "previous")
    assert is_asked(*fields, wrong=wrong) == asked
