"""Confirms an anomaly on fresh clusters, and reduces its batch to the steps that the anomaly needs."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from ....api.history.history import History
from ....api.results import Anomaly
from .steps import HEAL, PRIMITIVES, Steps, list_active

REPEATS = 3
"""How often a run repeats a suspected sequence. A race may need several attempts, and a start is expensive."""
CONFIRMATIONS = 3
MAX_SUSPECTS = 2
MAX_RUNS = 14


class Reduced(NamedTuple):
    """The fewest sequences that showed an anomaly, with the number of fresh clusters that ran and showed them."""

    sequences: tuple[Steps, ...]
    runs: int
    hits: int


def list_suspects(anomaly: Anomaly, history: History, times: Sequence[int], end_ns: int) -> list[int]:
    """Return the numbers of the sequences that most likely caused an anomaly: those that were running during
    its last and first operation before the final reads, and then those of the faults in its explanation.
    """
    moments = sorted(t for index in anomaly.ops if (t := history.ops[index].time) < end_ns)
    moments = [*moments[-1:], *moments[:1], *(history.ops[index].time for index in reversed(anomaly.faults))]
    numbers = (max(0, bisect_right(times, moment) - 1) for moment in moments)
    return list(dict.fromkeys(numbers))[:MAX_SUSPECTS]


def reduce_batch(
    batch: Sequence[Steps], suspects: Sequence[int], shows_anomaly: Callable[[Sequence[Steps]], bool]
) -> Reduced:
    """Return the smallest part of a batch that shows an anomaly, within `MAX_RUNS` calls of `shows_anomaly`,
    which runs sequences on a fresh cluster. If nothing shows it again, return the whole batch without hits.
    """
    results: dict[tuple[Steps, ...], list[bool]] = {}

    def run(sequences: tuple[Steps, ...]) -> bool:
        repeated = sequences * REPEATS if len(sequences) == 1 else sequences
        results.setdefault(sequences, []).append(shows_anomaly(repeated))
        return results[sequences][-1]

    def has_runs_left() -> bool:
        return sum(map(len, results.values())) < MAX_RUNS - (CONFIRMATIONS - 1)

    best = tuple(batch)
    candidates = dict.fromkeys([*((batch[number],) for number in suspects), best])
    if (confirmed := next(filter(run, candidates), None)) is not None:
        while confirmed is not None:
            best = confirmed
            smaller = (each for each in _list_smaller(best) if each not in results and has_runs_left())
            confirmed = next(filter(run, smaller), None)
        while len(results[best]) < CONFIRMATIONS:
            run(best)
    return Reduced(best, len(results[best]), sum(results[best]))


def _list_smaller(sequences: tuple[Steps, ...]) -> Iterator[tuple[Steps, ...]]:
    """Yield each half of several sequences and then all but one, or a single sequence without one step."""
    if len(sequences) > 1:
        middle = len(sequences) // 2
        yield from (sequences[middle:], sequences[:middle])
        yield from (sequences[:number] + sequences[number + 1 :] for number in range(len(sequences)))
        return
    for steps in sequences:
        for number in reversed(range(len(steps))):
            yield (_remove_step(steps, number),)


def _remove_step(steps: Steps, number: int) -> Steps:
    """Remove a step. A later step that referred to its node inherits its target."""
    removed, kept = steps[number], list(steps[:number])
    inherited = removed.target
    for step in steps[number + 1 :]:
        if step.name in PRIMITIVES:
            refers_back = step.target == "previous" or (step.target == "healed" and not kept)
            kept.append(step._replace(target=inherited) if refers_back and inherited else step)
            inherited = ""
        elif list_active(tuple(kept)):
            kept.append(step)
    while kept and kept[-1].name == HEAL:
        kept.pop()
    return tuple(kept)
