"""A killed member excuses a lower committed offset only if it can have committed that offset."""

import pytest

from chaos_harness.checkers.group.offsets import find_offset_regressions
from chaos_harness.checkers.group.turns import parse_poll_cycles
from chaos_harness.checkers.log.observations import collect_observations
from chaos_harness.harness.api.history.history import HistoryWriter


def turn(process, generation, *, partition="e/0", read=None, commit=None, outcome="ok", fetched=None):
    commits = [{"offsets": [[partition, commit]], "generation": generation, "outcome": outcome}]
    extra = {"generation": generation, "assigned": [partition], "commits": commits if commit else []}
    extra["resumed"] = [[partition, fetched, fetched]] if fetched else []
    return [(process, "invoke", None, {}), (process, "ok", [[partition, read, "v"]] if read else [], extra)]


BEGINS, DIES = [(1, "invoke", None, {})], [(1, "info", None, {})]
AT_31, LATE_20 = turn(1, 1, read=30), turn(1, 1, commit=20, outcome="unknown")


@pytest.mark.parametrize(
    ("steps", "fetched", "is_legal"),
    [
        pytest.param([turn(1, 1, read=35, commit=36), BEGINS, DIES], 31, False, id="below its own position"),
        pytest.param(
            [turn(1, 1, partition="e/1", read=30), turn(2, 1, commit=36), BEGINS, DIES],
            31,
            False,
            id="other partition",
        ),
        pytest.param([AT_31, BEGINS, turn(2, 2, commit=36), DIES], 31, False, id="fenced"),
        pytest.param(
            [LATE_20, turn(1, 1, commit=36), BEGINS, DIES], 31, True, id="read on after a late commit"
        ),
        pytest.param([LATE_20, turn(1, 1, commit=36), BEGINS, DIES], 19, False, id="below the late commit"),
        pytest.param([LATE_20, turn(1, 1, commit=36)], 31, False, id="another offset"),
        pytest.param(
            [turn(1, 1, commit=31, outcome="unknown"), turn(1, 1, commit=36)], 31, True, id="unknown"
        ),
        pytest.param(
            [turn(1, 1, commit=31, outcome="unknown"), turn(2, 2, commit=36)],
            31,
            False,
            id="unknown but fenced",
        ),
    ],
)
def test_a_lower_offset_needs_a_commit_that_explains_it(steps, fetched, is_legal):
    writer = HistoryWriter(None, lambda: 0)
    for step in (*steps, turn(3, 3, fetched=fetched)):
        for process, kind, value, extra in step:
            writer.append(process, kind, "consume", value=value, extra=extra)
    turns = parse_poll_cycles(writer.to_history().operations)
    assert [found.value for found in find_offset_regressions(turns)] == ([] if is_legal else [fetched])


@pytest.mark.parametrize(
    ("has_fault", "commit", "is_legal"), [(True, None, True), (False, None, False), (True, 15, False)]
)
def test_only_a_new_coordinator_reveals_a_commit_of_an_earlier_generation(has_fault, commit, is_legal):
    writer = HistoryWriter(None, lambda: 0)
    if has_fault:
        writer.append("nemesis", "invoke", "kill")
    for step in (
        turn(1, 1, commit=10),
        LATE_20,
        turn(2, 2, fetched=10, commit=commit),
        turn(3, 3, fetched=20),
    ):
        for process, kind, value, extra in step:
            writer.append(process, kind, "consume", value=value, extra=extra)
    seen = collect_observations(writer.to_history())
    found = find_offset_regressions(parse_poll_cycles(seen.operations), (), seen, has_generations=True)
    assert [each.name for each in found] == ([] if is_legal else ["phantom-offset"])
