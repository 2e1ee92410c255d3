"""Finds the options of a workload that provoke a failure without faults, so that a search can get past it.

The next step follows from the finished runs alone, so a resumed search repeats none of them.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from ...api.settings import Value
from ...run.planning.plan import Plan, list_declared_settings

Options = frozenset[str]
Trials = Mapping[Options, frozenset[str] | None]
"""Maps the options that a run has turned off to its signatures, or to None if it was inconclusive."""


class Step(NamedTuple):
    options: Options
    """The options to turn off: in the next trial or, if the step is final, in all later runs."""
    is_final: bool = False
    cured: frozenset[str] = frozenset()
    """The signatures that disappear without the options."""


def list_options(plan: Plan, fixed: Collection[str]) -> dict[str, Value]:
    """Return the value that turns off each optional behaviour of a run, except for the `fixed` settings."""
    return {
        each.name: each.off
        for each in list_declared_settings(plan.system, plan.workload)
        if each.off is not None and each.name not in fixed and plan.spec.config[each.name] != each.off
    }


def choose_step(options: Sequence[str], failure: frozenset[str], trials: Trials) -> Step:
    """Return the next trial of a binary search over the options, or its result.

    `failure` has the signatures of the run with all options.
    """
    nothing = Step(frozenset(), is_final=True)
    if not (options and failure):
        return nothing
    if (everything := frozenset(options)) not in trials:
        return Step(everything)
    remaining = trials[everything]
    if remaining is None or not (cured := failure - remaining):
        return nothing
    cures = {off for off, found in trials.items() if found is not None and not found & cured}

    needed: Options = frozenset()
    while needed not in cures:
        # Turning off `needed` and the first `high` options is known to cure the failure.
        low, high = 0, len(options)
        while high - low > 1:
            middle = (low + high) // 2
            if (off := needed.union(options[:middle])) not in trials:
                return Step(off)
            low, high = (low, middle) if off in cures else (middle, high)
        needed, options = needed | {options[low]}, options[:low]
        if needed not in trials:
            return Step(needed)
    # A failure that never recurs would be attributed to the first option.
    recurred = cured & {signature for found in trials.values() for signature in found or ()}
    if not recurred:
        return nothing if frozenset() in trials else Step(frozenset())
    return Step(needed, is_final=True, cured=recurred)


def describe_trigger(result: Step, trials: Trials, flags: str) -> str:
    """Describe how often the failure occurred with and without `flags`, which turn off the options."""
    hits = {off: bool(found & result.cured) for off, found in trials.items() if found is not None}
    treated = [hit for off, hit in hits.items() if off >= result.options]
    others = [True, *(hit for off, hit in hits.items() if not off >= result.options)]
    names = ", ".join(sorted({signature.partition(":")[0] for signature in result.cured}))
    return (
        f"{names} occurred in {sum(others)} of {len(others)} runs without faults, but in "
        f"{sum(treated)} of {len(treated)} with {flags}, which the later runs use"
    )
