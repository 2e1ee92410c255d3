"""Checker `group`: every anomaly has a history that shows it and a legal neighbour
(`test_recorded_histories.py` judges the files); what a policy allows is shown and no violation; small
histories against the definitions.
"""

from __future__ import annotations

import random
from pathlib import Path
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from chaos_harness.checkers.group import GroupChecker
from chaos_harness.checkers.group.offsets import find_offset_regressions
from chaos_harness.checkers.group.ownership import (
    find_double_owners,
    find_stale_generation_commits,
)
from chaos_harness.checkers.group.turns import parse_poll_cycles
from chaos_harness.checkers.violations import describe_operation
from chaos_harness.harness.api.checker import CheckContext
from chaos_harness.harness.api.history.history import History, HistoryWriter, read_history
from chaos_harness.harness.api.history.ops import Operation
from chaos_harness.harness.api.results import Blame, Result, Verdict
from tests.seeds import examples

HERE = Path(__file__).parent
HISTORIES = HERE / "histories" / "group"
FORMER = HERE / "group_histories" / "a-former-owner-goes-on.jsonl"
REPEATED = HERE / "group_histories" / "repeated-after-a-refused-commit.jsonl"


def judged(path: Path, *, bugs: frozenset[str] = frozenset(), **config: Any) -> Result:
    settings = {key.replace("__", "."): value for key, value in config.items()}
    return GroupChecker().check(read_history(path), CheckContext(config=settings, bugs=bugs))


def test_every_anomaly_has_a_history_that_shows_it_and_one_that_is_close() -> None:
    files = sorted(HISTORIES.glob("*.jsonl"))
    shown = {p.name.split("--")[0] for p in files if ".invalid" in p.name}
    assert shown | {"consume-duplicate"} == set(GroupChecker.anomalies)
    assert any(".valid" in p.name for p in files)
    assert any(".unknown" in p.name for p in files)


def test_at_least_once_permits_what_exactly_once_forbids() -> None:
    allowed = judged(REPEATED)
    assert allowed.verdict is Verdict.VALID
    assert [(a.name, a.allowed, a.blame) for a in allowed.anomalies] == [
        ("consume-duplicate", True, Blame.WORKLOAD)
    ]
    excluded = judged(REPEATED, group__policy="eos")
    assert excluded.verdict is Verdict.INVALID
    assert [(a.name, a.allowed, a.blame) for a in excluded.anomalies] == [
        ("consume-duplicate", False, Blame.SERVER)
    ]


def test_repetition_is_reported_if_not_tolerated() -> None:
    result = judged(REPEATED, group__once=True)
    assert result.verdict is Verdict.INVALID
    assert [(a.name, a.allowed, a.blame) for a in result.anomalies] == [
        ("consume-duplicate", False, Blame.WORKLOAD)
    ]


def test_a_former_owner_at_work_is_no_violation_unless_ownership_is_taken_for_a_lock() -> None:
    assert judged(FORMER).verdict is Verdict.VALID
    result = judged(FORMER, group__lock="ownership")
    assert result.verdict is Verdict.INVALID
    assert [(a.name, a.blame) for a in result.anomalies if not a.allowed] == [
        ("dual-ownership", Blame.WORKLOAD)
    ]
    assert "process 4 processed offset 1" in next(a.summary for a in result.anomalies if not a.allowed)


def test_whose_it_is() -> None:
    lost = HISTORIES / "consume-lost--given-and-never-processed.invalid.jsonl"
    assert [a.blame for a in judged(lost, group__policy="commit-before").anomalies] == [Blame.WORKLOAD]
    assert [a.blame for a in judged(lost, group__policy="commit-after").anomalies] == [Blame.SERVER]
    # What is switched on proves nothing: the setting permits it all the same.
    mutant = judged(lost, bugs=frozenset({"generation-not-fenced"}), group__policy="commit-before")
    assert [a.blame for a in mutant.anomalies] == [Blame.WORKLOAD]
    forgotten = HISTORIES / "offset-regression--everything-is-forgotten.invalid.jsonl"
    assert [a.blame for a in judged(forgotten).anomalies] == [Blame.SERVER]
    assert [a.blame for a in judged(forgotten, offsets__retention__minutes=10_080.0).anomalies] == [
        Blame.SERVER
    ]
    assert [a.blame for a in judged(forgotten, offsets__retention__minutes=0.0001).anomalies] == [
        Blame.CONFIGURATION
    ]
    retention = HISTORIES / "consume-lost--retention-was-faster.invalid.jsonl"
    assert [a.blame for a in judged(retention).anomalies] == [Blame.CONFIGURATION]


def test_measures() -> None:
    measures = judged(REPEATED).measures
    assert (measures["processed"], measures["repeated"]) == (3, 2)
    assert measures["commits"] == {"ok": 1, "refused": 1, "unknown": 0}
    assert (measures["generations"], measures["members"]) == (2, 2)


def small_history(rng: random.Random) -> History:
    """A few members that commit and fetch one partition at random, in operations that may overlap."""
    now = iter(range(1, 10_000))
    writer = HistoryWriter(None, lambda: next(now))
    running: dict[int, dict[str, Any]] = {}
    fresh = iter(range(10, 1_000))
    for _ in range(rng.randrange(4, 14)):
        if running and rng.random() < 0.5:
            process = rng.choice(sorted(running))
            writer.append(process, "ok", "consume", value=[], extra=running.pop(process))
            continue
        process = next(fresh)
        running[process] = turn = {
            "plan": "work",
            "member": f"m{rng.randrange(3)}",
            "generation": rng.randrange(1, 4),
            "assigned": ["e/0"],
            "commits": [],
        }
        if rng.random() < 0.6:
            outcome = rng.choice(["ok", "ok", "unknown", "refused"])
            commit = {
                "offsets": [["e/0", rng.randrange(5)]],
                "generation": turn["generation"],
                "outcome": outcome,
            }
            turn["commits"] = [commit]
        else:
            turn["resumed"] = [["e/0", rng.choice([None, 0, 1, 2, 3, 4]), 0]]
        writer.append(process, "invoke", "consume", extra={"plan": "work"})
    for process in sorted(running):
        writer.append(process, "ok", "consume", value=[], extra=running[process])
    return writer.to_history()


def forgotten_at(history: History) -> int:
    """Where the last began that was told of no offset although one had been acknowledged before."""
    done = [o for o in history.operations if o.completion is not None]
    ends = [
        o.completion.index
        for o in done
        if o.completion is not None and any(c["outcome"] == "ok" for c in o.completion.extra["commits"])
    ]
    forgot = [
        o.invoke.index
        for o in done
        if o.completion is not None
        and any(committed is None for _, committed, _ in o.completion.extra.get("resumed", ()))
        and any(end < o.invoke.index for end in ends)
    ]
    return max(forgot, default=-1)


def since_it_was_forgotten(history: History) -> list[Operation]:
    return [o for o in history.operations if o.invoke.index >= forgotten_at(history)]


def naive_late_commits(history: History) -> set[int]:
    """Every commit that was accepted although one of a younger generation had ended before it began."""
    done = since_it_was_forgotten(history)
    found = set()
    for operation in done:
        for other in done:
            assert operation.completion is not None
            assert other.completion is not None
            for mine in operation.completion.extra["commits"]:
                for theirs in other.completion.extra["commits"]:
                    before = other.completion.index < operation.invoke.index
                    both = mine["outcome"] == theirs["outcome"] == "ok"
                    if before and both and mine["generation"] < theirs["generation"]:
                        found.add(operation.invoke.index)
    return found


def naive_shared(history: History) -> set[int]:
    """Every generation that two members say they had the partition in, without who had said so before the
    group was forgotten.
    """
    members: dict[int, set[str]] = {}
    former: dict[int, set[str]] = {}
    for operation in history.operations:
        assert operation.completion is not None
        extra = operation.completion.extra
        if operation.completion.index < forgotten_at(history):
            former.setdefault(extra["generation"], set()).add(extra["member"])
    for operation in since_it_was_forgotten(history):
        assert operation.completion is not None
        extra = operation.completion.extra
        if extra["member"] not in former.get(extra["generation"], ()):
            members.setdefault(extra["generation"], set()).add(extra["member"])
    return {generation for generation, of in members.items() if len(of) > 1}


def naive_regressions(history: History) -> set[int]:
    """Fetches in order of their beginning: too low against every acknowledgement that counts still, and no
    commit of unknown outcome that began before the fetch ended, and that no later generation fenced, has the
    same offset.
    """
    done = [o for o in history.operations if o.completion is not None]
    commits = [
        (o, c["offsets"][0][1], c["outcome"])
        for o in done
        if o.completion is not None
        for c in o.completion.extra["commits"]
    ]
    since = -1
    found = set()
    for fetch in done:
        assert fetch.completion is not None
        for _, committed, _ in fetch.completion.extra.get("resumed", ()):
            counting = [
                (o, offset)
                for o, offset, outcome in commits
                if outcome == "ok"
                and o.completion is not None
                and since < o.completion.index < fetch.invoke.index
            ]
            if not counting or (committed is not None and committed >= max(offset for _, offset in counting)):
                continue
            late = any(
                outcome == "unknown"
                and offset == committed
                and o.invoke.index < fetch.completion.index
                and not any(
                    higher > offset
                    and other.completion.extra["generation"] > o.completion.extra["generation"]
                    for other, higher in counting
                )
                for o, offset, outcome in commits
            )
            if not late or committed is None:
                found.add(fetch.invoke.index)
            since = fetch.invoke.index
    return found


@given(st.randoms(use_true_random=False))
@examples(300)
def test_small_histories_against_the_definitions(rng: random.Random) -> None:
    history = small_history(rng)
    every = parse_poll_cycles(history.operations)
    assert {
        v.operations[-1].invoke.index for v in find_stale_generation_commits(every)
    } == naive_late_commits(history)
    assert {v.value for v in find_double_owners(every)} == naive_shared(history)
    assert {v.operations[-1].invoke.index for v in find_offset_regressions(every)} == naive_regressions(
        history
    )


def test_regression_names_the_commit_and_the_fetch() -> None:
    """Process 2, whose turn began before the other's, has its commit acknowledged after that one's."""

    def turn(generation: int, committed: int | None, **more: Any) -> dict[str, Any]:
        commits = [{"offsets": [["e/0", committed]], "generation": generation, "outcome": "ok"}]
        given = {"plan": "work", "member": f"m{generation}", "generation": generation, "assigned": ["e/0"]}
        return {**given, "commits": [] if committed is None else commits, **more}

    now = iter(range(1, 100))
    writer = HistoryWriter(None, lambda: next(now))
    for process in (2, 3):
        writer.append(process, "invoke", "consume", extra={"plan": "work"})
    writer.append(3, "ok", "consume", value=[["e/0", 67, "a"]], extra=turn(2, 68))
    writer.append(2, "ok", "consume", value=[["e/0", 19, "b"], ["e/0", 20, "c"]], extra=turn(1, 21))
    writer.append(4, "invoke", "consume", extra={"plan": "work"})
    writer.append(4, "ok", "consume", value=[], extra=turn(3, None, resumed=[["e/0", 21, 21]]))
    found = GroupChecker().check(writer.to_history(), CheckContext()).anomalies
    [anomaly] = [a for a in found if a.name == "offset-regression"]
    assert anomaly.summary.endswith(
        "process 2's commit of 21 in generation 1 was acknowledged concurrently or later"
    )
    told = [moment.text for moment in anomaly.story]
    assert any(text.startswith("process 2 calls consume → offsets 19 to 20 of e/0: ok") for text in told)
    assert any(text.startswith("process 3 calls consume → offset 67 of e/0: ok") for text in told)


def test_dead_member_is_shown_with_its_assignment_and_position() -> None:
    now = iter(range(1, 100))
    writer = HistoryWriter(None, lambda: next(now))
    writer.append(4, "invoke", "consume", extra={"plan": "crash"})
    writer.append(4, "info", "consume", value=[["e/0", 13, "a"]], error="crashed: at step processing")
    [operation] = writer.to_history().operations
    assert describe_operation(operation).text == (
        "process 4 calls consume → offset 13 of e/0: outcome unknown (crashed: at step processing)"
    )
