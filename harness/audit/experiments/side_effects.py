"""Explains the duplicates, the reordering and the returning data in an audit's table, and verifies the
remedies.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence

import msgspec

from ...api.errors import UserError
from .failures import Explanation, Harm
from .runner import Runner, Trial
from .subject import Subject
from .table import Row

EXPLAINED: tuple[Harm, ...] = ("resurrected", "duplicated", "reordered")


class SideEffect(msgspec.Struct, frozen=True, kw_only=True):
    """The harms other than lost data that have one cause."""

    harms: tuple[Harm, ...]
    failures: tuple[str, ...]
    cause: str
    remedy: str
    verified: bool = False
    """True if the runs that showed each harm first do not show it with the remedy."""


def explain_side_effects(
    subject: Subject, runner: Runner, rows: Sequence[Row], seeds: int, *, verify: bool
) -> tuple[SideEffect, ...]:
    found: dict[tuple[str, str], list[tuple[Harm, Row, Explanation]]] = defaultdict(list)
    for harm in EXPLAINED:
        for row in rows:
            if row.shows(harm) and (explanation := subject.explain_harm(harm, row.failure)):
                found[explanation.cause, explanation.remedy].append((harm, row, explanation))
    effects = []
    for (cause, remedy), cases in found.items():
        first = {harm: (row, explanation) for harm, row, explanation in reversed(cases)}
        effects.append(
            SideEffect(
                harms=tuple(harm for harm in EXPLAINED if harm in first),
                failures=tuple(row.failure for row in rows if any(row is case[1] for case in cases)),
                cause=cause,
                remedy=remedy,
                verified=verify
                and all(_is_cured(subject, runner, harm, *case, seeds) for harm, case in first.items()),
            )
        )
    return tuple(effects)


def _is_cured(
    subject: Subject, runner: Runner, harm: Harm, row: Row, explanation: Explanation, seeds: int
) -> bool:
    if not explanation.change:
        return False
    runner.step = f"verifying the remedy for {harm} data"
    try:
        failures = subject.list_failures(explanation.change, simulated=True)
    except UserError:
        return False
    trials = [
        Trial(failure, scenario)
        for failure in failures
        for scenario in failure.scenarios
        if (failure.name, scenario.description) == (row.failure, row.cells[harm].scenario)
    ]
    runs = [run for observed in runner.run_trials(trials, seeds) for run in observed]
    return any(not run.doubt for run in runs) and not any(harm in run.harms for run in runs)
