"""Finds the options of a workload that provoke a failure without faults, so that a search can get past it.

The next step follows from the finished runs alone, so a resumed search repeats none of them.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from ...api.settings import Value, format_setting_value
from ...api.text.formatting import format_count
from ...run.planning.plan import Plan, list_declared_settings
from .cells import Cell

MIN_CONFIRMATIONS = 3
Options = frozenset[str]
Trials = Mapping[Options, frozenset[str] | None]
"""Maps the options that a run has turned off to its signatures, or to None if it was inconclusive."""


class Step(NamedTuple):
    trial: Options | None = None
    """The options to turn off in the next trial, or None if the search is over."""
    options: Options = frozenset()
    """The fewest options so far without which the failure disappears."""
    cured: frozenset[str] = frozenset()
    """The signatures that disappear."""


def list_options(plan: Plan, fixed: Collection[str]) -> dict[str, Value]:
    """Return the value that turns off each optional behaviour of a run, except for the `fixed` settings."""
    return {
        each.name: each.off
        for each in list_declared_settings(plan.system, plan.workload)
        if each.off is not None and each.name not in fixed and plan.spec.config[each.name] != each.off
    }


def select_own(workload: str, options: Iterable[str]) -> Options:
    """Return the options that only this workload has, such as its ways to abort a transaction."""
    return Options(each for each in options if each.startswith(f"{workload}."))


def choose_next_trial(workload: str, options: Sequence[str], failure: frozenset[str], trials: Trials) -> Step:
    """Return the step of `choose_step`, but try the workload's own options first, as the likeliest."""
    step = choose_step(options, failure, trials)
    own = select_own(workload, options)
    if not (own and step.cured):
        return step
    if own not in trials:
        return step._replace(trial=own)
    found = trials[own]
    if found is None or found & step.cured:
        return step
    within = {off: each for off, each in trials.items() if off <= own}
    return choose_step([each for each in options if each in own], failure, within)


def choose_step(options: Sequence[str], failure: frozenset[str], trials: Trials) -> Step:
    """Return the next trial of a binary search over the options, and its result so far.

    `failure` has the signatures of the run with all options.
    """
    if not (options and failure):
        return Step()
    if (everything := frozenset(options)) not in trials:
        return Step(everything)
    remaining = trials[everything]
    if remaining is None or failure <= remaining:
        return Step()
    # A trial may show a second bug that the first one had hidden.
    later = {signature for found in trials.values() for signature in found or ()} - remaining
    cured = (failure - remaining) | later
    cures = [off for off, found in trials.items() if found is not None and not found & cured]
    fewest = min(cures, key=len)

    needed: Options = frozenset()
    while needed not in cures:
        # Turning off `needed` and the first `high` options is known to cure the failure.
        low, high = 0, len(options)
        while high - low > 1:
            middle = (low + high) // 2
            if (off := needed.union(options[:middle])) not in trials:
                return Step(off, fewest, cured)
            low, high = (low, middle) if off in cures else (middle, high)
        needed, options = needed | {options[low]}, options[:low]
        if needed not in trials:
            return Step(needed, fewest, cured)
    # A failure that never recurs would be attributed to the first option.
    if not later:
        return Step() if frozenset() in trials else Step(frozenset(), fewest, cured)
    return Step(None, needed, cured)


def list_confirmed(cells: Sequence[Cell]) -> Iterator[tuple[str, list[str]]]:
    """Yield each option that alone provokes a finding, with the signatures that disappear without it.

    Chance can lead the trials to an option, or to a second one. The workload's runs with faults had no part
    in that choice, so most of them must lack the anomaly too.
    """
    found = {signature for cell in cells for signature in cell.findings}
    for cell in (each for each in cells if len(each.options) == 1 and found.intersection(each.avoided)):
        [option] = cell.options
        recurred = [
            any(signature.partition("@")[0] in cell.avoided for signature in each.signatures)
            for each in cells
            if each.workload == cell.workload and option in each.without
            if not each.is_trial and each.status != "unknown"
        ]
        if recurred.count(False) >= MIN_CONFIRMATIONS * max(1, sum(recurred)):
            yield option, cell.avoided


def format_flags(settings: Mapping[str, Value]) -> str:
    return " ".join(f"--set {name}={format_setting_value(value)}" for name, value in settings.items())


def describe_trigger(
    step: Step, runs: Sequence[tuple[Options, frozenset[str] | None]], settings: Mapping[str, Value]
) -> str:
    """Describe how often the failure occurred with and without the settings that turn off the options."""
    hits = [(off, bool(found & step.cured)) for off, found in runs if found is not None]
    treated = [hit for off, hit in hits if off >= step.options]
    others = [True, *(hit for off, hit in hits if not off >= step.options)]
    names = " or ".join(sorted({signature.partition(":")[0] for signature in step.cured}))
    return (
        f"{names} occurred in {sum(others)} of {format_count(len(others), 'run')} without faults, but in "
        f"{sum(treated)} of {len(treated)} with {format_flags(settings)}"
        + ("" if step.trial is None else " (--resume narrows this down)")
    )
