"""Decides from the short runs which tests a suite has, what it omits, and which further runs that needs.

A known bug has a stable trigger but unstable symptoms, so the suite avoids the trigger instead of accepting
the symptoms. The draft follows from the finished runs alone, so a resumed search repeats none of them.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

import msgspec

from ...api.settings import Value
from .cells import CALM, CONTROL, Cell

Settings = Mapping[str, Value]

STORING = ("produce", "write-once", "set", "messages", "log")
"""The workloads that only store values and read all of them back. A fault that fails one concerns all."""
RESTARTS = ("stop", "kill", "power", "power-all")
"""Each one does all the harm of those before it."""
SILENCES = ("partition", "pause")
"""Both look the same to the other nodes."""
DISTURBANCES = ("partition", "lost-responses", "pause")
MAX_ATTEMPTS = 2


class Row(NamedTuple):
    """A workload's faults, and its choices of settings, of which each avoids more than the one before."""

    faults: Sequence[str]
    choices: Sequence[Settings]
    relatives: Sequence[str] = ()
    """The workloads that use a part of this one's features, or all of them and more."""


class Request(NamedTuple):
    """A run to make. Its seed is that of the search plus `seed_offset`."""

    workload: str
    fault: str
    settings: Settings
    seed_offset: int = 0


class Omission(msgspec.Struct, frozen=True):
    """What a suite leaves out because of the failed or inconclusive run `cell`.

    That is either `settings` or `faults`, or else the whole `workload`, which is empty for all of them.
    """

    cell: Cell
    workload: str
    faults: Sequence[str] = ()
    settings: Settings = {}


class Entry(NamedTuple):
    """A test of the suite, with the number of seeds that it has passed with."""

    workload: str
    fault: str
    settings: Settings
    seeds: int


@dataclass
class Draft:
    entries: list[Entry] = field(default_factory=list)
    omissions: list[Omission] = field(default_factory=list)
    settings: dict[str, Settings] = field(default_factory=dict)
    """The settings of each workload that the suite has."""
    questions: list[Request] = field(default_factory=list)
    """The runs that may replace an omission with a smaller one."""
    confirmations: list[Request] = field(default_factory=list)

    @property
    def is_confirmed(self) -> bool:
        return not self.questions and all(each.seeds > 1 for each in self.entries)

    def omits(self, workload: str, fault: str) -> bool:
        return any(fault in each.faults and each.workload in ("", workload) for each in self.omissions)


def draft_suite(rows: Mapping[str, Row], runs: Sequence[Cell]) -> Draft:
    """Return the suite that avoids every failure in `runs`.

    One workload meets every fault. To keep the suite short, each other one meets a kill, and one fault that
    restarts nothing. It also takes over the faults that no workload before it could test.
    """
    draft = Draft()
    for workload in sorted(rows, key=lambda name: name not in STORING):
        _avoid_failures(draft, workload, rows[workload], [each for each in runs if each.workload == workload])
    _spare_relatives(draft, rows)
    for workload, settings in draft.settings.items():
        faults = [each for each in rows[workload].faults if not draft.omits(workload, each)]
        disturbance = next((each for each in DISTURBANCES if each in faults), None)
        tested = {each.fault for each in draft.entries}
        for fault in faults:
            if fault in (CALM, "kill", disturbance) or fault not in tested:
                _confirm(draft, Request(workload, fault, settings), runs)
    return draft


def _avoid_failures(draft: Draft, workload: str, row: Row, runs: Sequence[Cell]) -> None:
    order = [CALM, CONTROL, *RESTARTS, *row.faults]
    failures = (each for each in runs if each.has_failed and each.fault in order)
    level = 0
    for failure in sorted(failures, key=lambda each: order.index(each.fault)):
        if _find_level(row, failure) < level or draft.omits(workload, failure.fault):
            continue
        if failure.has_faults and (control := request_control(failure, runs)):
            draft.questions.append(control)
        elif (cure := _find_cure(draft, row, failure, runs)) is not None:
            added = {name: x for name, x in row.choices[cure].items() if row.choices[level].get(name) != x}
            draft.omissions.append(Omission(failure, workload, settings=added))
            level = cure
            continue
        draft.omissions.append(omission := _omit(failure, row))
        if not omission.faults:
            return
    draft.settings[workload] = row.choices[level]


def _spare_relatives(draft: Draft, rows: Mapping[str, Row]) -> None:
    """Omit a fault in the relatives of a workload that it fails, which may meet the bug more rarely."""
    for each in [x for x in draft.omissions if x.workload and x.cell.has_faults and not x.settings]:
        for name in (x for x in rows[each.workload].relatives if x in draft.settings and x not in STORING):
            if faults := [x for x in each.faults or [each.cell.fault] if not draft.omits(name, x)]:
                draft.omissions.append(Omission(each.cell, name, faults))


def _omit(failure: Cell, row: Row) -> Omission:
    """Return the omission for a failure that no setting avoids."""
    workload, fault = failure.workload, failure.fault
    if failure.has_faults and workload in STORING:
        alike = RESTARTS[RESTARTS.index(fault) :] if fault in RESTARTS else SILENCES
        return Omission(failure, "", [x for x in alike if x in row.faults] if fault in alike else [fault])
    return Omission(failure, workload, [x for x in RESTARTS if x in row.faults] if fault in RESTARTS else [])


def _find_level(row: Row, run: Cell) -> int:
    """Return the last choice of settings that the run had, or -1."""
    return max((at for at, each in enumerate(row.choices) if each.items() <= run.without.items()), default=-1)


def _find_cure(draft: Draft, row: Row, failure: Cell, runs: Sequence[Cell]) -> int | None:
    """Return the first choice of settings with which the failed run passes, or ask for the next run."""
    alike = [each for each in runs if each.fault == failure.fault]

    def passes(level: int) -> bool | None:
        if any(each.has_failed and _find_level(row, each) >= level for each in alike):
            return False
        attempts = [each for each in alike if _find_level(row, each) == level]
        if (has_passed := any(each.has_passed for each in attempts)) or len(attempts) >= MAX_ATTEMPTS:
            return has_passed
        draft.questions.append(_repeat(failure)._replace(settings=row.choices[level]))
        return None

    levels = range(_find_level(row, failure) + 1, len(row.choices))
    # If the last choice does not help, none does.
    if not levels or not passes(levels[-1]):
        return None
    # A rare failure passes by chance, and would then fail the suite now and again.
    if failure.has_faults and sum(each.has_failed for each in alike) == 1:
        if len(_select(runs, _repeat(failure))) < MAX_ATTEMPTS:
            draft.questions.append(_repeat(failure))
        return None
    for level in levels:
        if (answer := passes(level)) is not False:
            return level if answer else None
    return None


def _confirm(draft: Draft, test: Request, runs: Sequence[Cell]) -> None:
    alike = [each for each in runs if (each.workload, each.fault) == (test.workload, test.fault)]
    first = [each for each in alike if not each.seed_offset]
    second = _select(alike, test._replace(seed_offset=1))
    passed = [any(each.has_passed for each in attempts) for attempts in (first, second)]
    for attempts, has_passed in zip((first, second), passed, strict=True):
        unknown = [each for each in attempts if not (each.has_passed or each.has_failed)]
        if len(unknown) >= MAX_ATTEMPTS and not has_passed:
            draft.omissions.append(Omission(unknown[-1], test.workload, [test.fault]))
            return
    draft.entries.append(Entry(test.workload, test.fault, test.settings, sum(passed)))
    if passed[0] and not passed[1]:
        draft.confirmations.append(test._replace(seed_offset=1))
    elif not passed[0] and any(each.has_failed for each in first):
        draft.confirmations.append(test)


def _repeat(run: Cell) -> Request:
    return Request(run.workload, run.fault, run.without, run.seed_offset)


def _select(runs: Sequence[Cell], request: Request) -> list[Cell]:
    return [each for each in runs if _repeat(each) == request]


def find_control(failure: Cell, runs: Sequence[Cell]) -> Cell | None:
    """Return a run without faults that fails too, or else the same run without faults if it has passed."""

    def list_candidates() -> Iterator[Cell]:
        for each in runs:
            is_calm = each.workload == failure.workload and not each.has_faults
            if is_calm and each.has_failed and failure.without.items() <= each.without.items():
                yield each
        yield from (x for x in _select(runs, _repeat(failure)._replace(fault=CONTROL)) if x.has_passed)

    return next(list_candidates(), None)


def request_control(failure: Cell, runs: Sequence[Cell]) -> Request | None:
    """Return the run that shows whether a failure needs its fault, unless that is known or was tried."""
    request = _repeat(failure)._replace(fault=CONTROL)
    return None if find_control(failure, runs) or len(_select(runs, request)) >= MAX_ATTEMPTS else request


def find_omission(omissions: Sequence[Omission], run: Cell) -> Omission | None:
    """Return the omission that keeps a failed run out of the suite."""
    own = [each for each in omissions if each.workload in ("", run.workload) and each.cell.has_failed]
    candidates = [
        *(each for each in own if each.cell.folder == run.folder),
        *(each for each in own if run.fault in each.faults),
        *(each for each in own if not (each.faults or each.settings)),
        *(each for each in own if not each.settings.items() <= run.without.items()),
    ]
    return next(iter(candidates), None)
