"""Finds the changed settings on which no run of a study depends, so that they count as not tested.

A simulated run is a function of its settings and its seed. If one setting changes and every history stays the
same, the runs never reached what it controls, as when no record is as large as a limit.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Any

from msgspec.structs import replace

from ...api import registry
from ...api.errors import UserError
from ...api.settings import format_setting_value
from ...api.spec import Spec
from ...run.planning.plan import resolve_plan
from ..engine import Engine
from ..ineffective_options import describe_ignored_settings
from ..runs import RunLine
from .choice import add_equivalents
from .matrix import NO_FAULTS, Matrix, Row, cell_spec

UNREACHED = "every run has the same history with either value"
UNEXAMINED = "the study ended before it could tell whether any run depends on it"

Digests = Mapping[tuple[str, str], str | None]
"""The hash of the first history of each row under each failure."""


def read_digests(matrix: Matrix, lines: Iterator[Mapping[str, Any]]) -> Digests:
    """Return the digests in the rows of a results table."""
    first = (line for line in lines if line["seed"] == matrix.seed)
    return {(line["row"], line["nemesis"]): line.get("history_digest") for line in first}


def find_untested(matrix: Matrix, digests: Digests, isolated: Mapping[str, bool]) -> dict[str, str]:
    """Return the untested settings, each with its reason. `isolated` is the result of `isolate_settings`."""
    untested = {}
    for name, is_reached in _examine_rows(matrix, digests).items():
        if is_reached is None and not matrix.repeats:
            continue  # Only a study of standard failures isolates its settings.
        if is_reached is None and name not in isolated:
            untested[name] = UNEXAMINED
        elif not (is_reached or isolated.get(name)):
            untested[name] = _explain_ignored(matrix, name) or UNREACHED
    return untested


def _examine_rows(matrix: Matrix, digests: Digests) -> dict[str, bool | None]:
    """Return whether the histories depend on each changed setting, or None if it never changed alone."""
    if matrix.answer or not registry.is_simulated(matrix.backend):
        return {}
    if len(digests) < len(matrix.rows) * len(matrix.nemeses) or not all(digests.values()):
        return {}

    reached: dict[str, bool | None] = {}
    for first, second in _list_pairs(matrix):
        changed = _list_changed(first, second)
        is_same = all(
            digests[first.name, column] == digests[second.name, column] for column in matrix.nemeses
        )
        if is_same and _are_equivalent(matrix, first, second):
            continue
        is_alone = len(changed) == 1 and (first.bugs, first.changes) == (second.bugs, second.changes)
        for name in changed:
            if is_same or is_alone:
                reached[name] = reached.get(name) or not is_same
            else:
                reached.setdefault(name, None)
    return reached


def _list_pairs(matrix: Matrix) -> Iterator[tuple[Row, Row]]:
    return itertools.combinations(matrix.rows, 2)


def _list_changed(first: Row, second: Row) -> list[str]:
    def read(row: Row, name: str) -> str | None:
        return format_setting_value(row.settings[name]) if name in row.settings else None

    return [name for name in {**first.settings, **second.settings} if read(first, name) != read(second, name)]


def _are_equivalent(matrix: Matrix, first: Row, second: Row) -> bool:
    """Return True if the rows only spell the same values differently, as `acks=all` and `acks=-1` do."""
    columns = {cell_spec(matrix, first, column, matrix.seed).workload: column for column in matrix.nemeses}

    def resolve(row: Row) -> list[Mapping[str, Any]]:
        return [
            resolve_plan(cell_spec(matrix, row, each, matrix.seed)).spec.config for each in columns.values()
        ]

    return resolve(first) == resolve(second)


def _explain_ignored(matrix: Matrix, name: str) -> str:
    """Return why a row ignores the setting, if its declaration says so."""
    for row in matrix.rows:
        ignored = describe_ignored_settings(cell_spec(matrix, row, NO_FAULTS, matrix.seed))
        for ours in sorted(add_equivalents([name]) & ignored.keys()):
            return "it is ignored " + ignored[ours].partition(" is ignored ")[2]
    return ""


def list_entangled(matrix: Matrix, digests: Digests) -> list[str]:
    """Return the settings that only ever changed together with others, which may be all that mattered."""
    return [name for name, is_reached in _examine_rows(matrix, digests).items() if is_reached is None]


def isolate_settings(
    matrix: Matrix, digests: Digests, engine: Engine, observe: Callable[[RunLine], None]
) -> dict[str, bool]:
    """Return whether some run depends on each entangled setting, as far as `engine` gets.

    It changes these settings alone, and compares the histories. Most settings show in the first short run.
    """
    found: dict[str, bool] = {}
    finished: list[RunLine] = []

    def hear(_: None, run: RunLine) -> None:
        finished.append(run)
        observe(run)

    def request_runs() -> Iterator[tuple[None, Spec] | None]:
        entangled = list_entangled(matrix, digests)
        # A setting can matter only beside another one, as a timeout does beside the switch of its feature.
        for pair in _list_pairs(matrix):
            for base, other in (pair, pair[::-1]):
                names = [
                    name for name in _list_changed(base, other) if name in entangled and name not in found
                ]
                yield from _isolate(matrix, digests, (base, other), names, found, finished)
        found.update({name: False for name in entangled if name not in found})

    engine.run(request_runs(), hear)
    return found


def _isolate(
    matrix: Matrix,
    digests: Digests,
    pair: tuple[Row, Row],
    names: Sequence[str],
    found: dict[str, bool],
    finished: list[RunLine],
) -> Iterator[tuple[None, Spec] | None]:
    """Yield the runs in which the first row has some values of the second, and add the settings that change
    a history to `found`. The result of each run must appear in `finished`.
    """
    base, other = pair
    # If the two rows had the same history under a failure, so would a mixture of them.
    for column in (each for each in matrix.nemeses if digests[base.name, each] != digests[other.name, each]):
        # One run clears all the settings that do not matter, which a commit often has many of.
        groups = [[name for name in names if name not in found]]
        while groups and (group := groups.pop()):
            spec = cell_spec(matrix, _mix(base, other, group), column, matrix.seed)
            matters = len(group) == len(_list_changed(base, other)) and base.changes == other.changes
            matters = matters or not _is_valid(spec)
            if not matters:
                yield None, spec
                while not finished:
                    yield None
                matters = finished.pop().history_digest != digests[base.name, column]
            if matters and len(group) > 1:
                groups += [[name] for name in group]
            elif matters:
                found[group[0]] = True


def _mix(base: Row, other: Row, names: Collection[str]) -> Row:
    kept = {name: value for name, value in base.settings.items() if name not in names}
    return replace(
        base, settings=kept | {name: other.settings[name] for name in names if name in other.settings}
    )


def _is_valid(spec: Spec) -> bool:
    """Return False if a value needs another one that changed with it, and therefore matters."""
    try:
        resolve_plan(spec)
    except UserError:
        return False
    return True
