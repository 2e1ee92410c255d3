"""Describes the effect of one failure on one configuration, as a table's cell and as a sentence."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from enum import IntEnum
from typing import NamedTuple

from ...api import anomalies
from ...api.impact import END_TO_END
from ...api.text.formatting import format_count
from .cells import Cell
from .figures import FAILED, IN_FAULTS, LOST, MAX_MARGIN_S, SLOWDOWN, STOPS, Figure
from .phrases import get_meaning, sort_anomalies

MIN_SLOWDOWN_MS = 100
FAILURES = (FAILED, FAILED + IN_FAULTS)
"""A cell has the first if its runs had no faults, and otherwise the second."""
LATENCY = " latency"
STALE_READS = "stale reads"


class Harm(IntEnum):
    """The kinds of effects, in the order in which an answer names them."""

    LOSS = 0
    ANOMALY = 1
    STOP = 2
    FAILED = 3
    LATENCY = 4
    MEASURE = 5


class Effect(NamedTuple):
    """One effect in one cell. Cells are compared by their effects of the same `kind`."""

    harm: Harm
    subject: str
    low: float
    high: float
    """The least and the most that any run had."""
    label: str
    """The text in a table."""
    clause: str
    """The text in a sentence."""
    absence: str
    """The clause for a configuration without this effect."""
    is_endless: bool = False
    """True for a stop that only the end of the fault ended."""

    @property
    def kind(self) -> tuple[Harm, str]:
        return self.harm, self.subject


def list_effects(cell: Cell, *, is_timed: bool, is_calm: bool) -> list[Effect]:
    """Return the effects in a cell. Times count only if it `is_timed`, which means that all rows have the
    same faults. A cell that `is_calm` has no faults.
    """
    effects = [*_list_anomalies(cell)]
    if is_timed:
        effects += [*_list_stops(cell), *_list_failed_requests(cell)]
        is_stopped = any(effect.harm is Harm.STOP for effect in effects)
        if is_calm:
            effects += _list_latencies(cell)
        elif not is_stopped:
            effects += _list_slowdowns(cell)
        effects += _list_measures(cell)
    return effects


def _list_anomalies(cell: Cell) -> Iterator[Effect]:
    """Yield a cell's loss or else its stale reads, because other anomalies follow from those. If it has
    neither, yield each of its anomalies.
    """
    names = sort_anomalies(cell.found)
    losses = [name for name in names if anomalies.get_anomaly_definition(name).loss]

    def count_runs(name: str) -> str:
        return f" in {cell.found[name]} of {cell.runs} runs" if cell.runs > 1 else ""

    lost = cell.figures.get(LOST)
    if lost and lost.high:
        runs = count_runs(losses[0]) if losses else ""
        label = f"{_format_most(lost, 'write')} lost{runs}"
        clause = f"{_format_most(lost, 'acknowledged write')} {'is' if lost.high == 1 else 'are'} lost{runs}"
        yield Effect(Harm.LOSS, "", lost.low, lost.high, label, clause, "none is lost")
    elif losses:
        text = f"({losses[0]}){count_runs(losses[0])}"
        yield Effect(Harm.LOSS, "", 1, 1, f"data lost {text}", f"data is lost {text}", "none is lost")
    elif names and (stale := cell.figures.get(STALE_READS)) and stale.high:
        label = f"{_format_most(stale, 'stale read')}{count_runs(names[0])}"
        clause = f"clients get {label}"
        yield Effect(Harm.ANOMALY, STALE_READS, stale.low, stale.high, label, clause, "they get none")
    else:
        for name in names:
            clause = f"{get_meaning(name)} ({name}){count_runs(name)}"
            yield Effect(Harm.ANOMALY, name, 1, 1, name + count_runs(name), clause, "that did not happen")


def _format_most(figure: Figure, noun: str) -> str:
    bound = "at least " if figure.at_least else "up to " * (figure.low < figure.high)
    return bound + format_count(round(figure.high), noun)


def _list_stops(cell: Cell) -> Iterator[Effect]:
    for subject, name in STOPS.items():
        if (figure := cell.figures.get(name)) and figure.high:
            stop, absence = ("stops", "does not stop") if subject == "output" else ("stop", "do not stop")
            is_endless = figure.until_healed and not (figure.healed_runs or figure.outlasts)
            text = f"{subject} {stop} for {figure.format_spread()}"
            if is_endless:
                # Output can resume for a while, or stop long after the fault began.
                total = figure.format_median() + " in all" * (subject == "output")
                text = f"{subject} {stop} until the fault ends ({total})"
            most = max(figure.high, figure.at_most or 0)
            yield Effect(Harm.STOP, subject, figure.low, most, text, text, f"{subject} {absence}", is_endless)


def _list_failed_requests(cell: Cell) -> Iterator[Effect]:
    shares = (share for suffix in FAILURES for share in _list_own_figures(cell, suffix))
    for name, figure in shares:
        # A result that never arrives is a loss or a stop.
        if figure.high and name != END_TO_END:
            percent = round(figure.high, 0 if figure.high >= 10 else 1)
            share = f"{'up to ' * (figure.low < figure.high)}{percent:g} %"
            text = f"{share} of {name.removesuffix('s')}s failed"
            yield Effect(Harm.FAILED, name, figure.low, figure.high, text, text, f"no {name} failed")


def _list_latencies(cell: Cell) -> Iterator[Effect]:
    for name, figure in _list_own_figures(cell, LATENCY):
        time = figure.format_spread()
        article = "an" if name.startswith(tuple("aeiou")) else "a"
        subject = "the way from input to result" if name == END_TO_END else f"{article} {name}"
        clause = f"{subject} takes {time}"
        yield Effect(
            Harm.LATENCY, name, figure.low, figure.high, f"{name} {time}", clause, "it is not measured"
        )


def _list_slowdowns(cell: Cell) -> Iterator[Effect]:
    for name, figure in _list_own_figures(cell, f"{LATENCY}{IN_FAULTS}"):
        usual = cell.figures.get(f"{name}{LATENCY}")
        if usual and figure.low > max(SLOWDOWN * usual.high, MIN_SLOWDOWN_MS):
            text = f"{name} slows to {figure.format_spread()}"
            yield Effect(Harm.LATENCY, name, figure.low, figure.high, text, text, "it does not")


def _list_measures(cell: Cell) -> Iterator[Effect]:
    for name, figure in cell.figures.items():
        if figure.kind in ("workload", "failover") and name != STALE_READS:
            text = f"{name}: {figure.format_spread()}"
            clause = f"{name} {'reach' if name.endswith('s') else 'reaches'} {figure.format_spread()}"
            yield Effect(Harm.MEASURE, name, figure.low, figure.high, text, clause, "it is not measured")


def _list_own_figures(cell: Cell, suffix: str) -> Iterator[tuple[str, Figure]]:
    """Yield each operation of the workload, rather than of the probes, with its figure of this kind."""
    for name, figure in cell.figures.items():
        if name.endswith(suffix) and not name.startswith("probe "):
            yield name.removesuffix(suffix), figure


def is_measured(cell: Cell, harm: Harm, subject: str) -> bool:
    """Return True if a cell without this effect is known not to have had it."""
    if harm is Harm.STOP:
        return STOPS[subject] in cell.figures
    if harm is Harm.FAILED:
        return any(subject + suffix in cell.figures for suffix in FAILURES)
    return cell.is_conclusive


def merge_stops(effects: Sequence[Effect]) -> list[Effect]:
    """Return the effects, with the longer one in place of the stops of writes and reads if they are alike."""
    pair = [effect for effect in effects if effect.harm is Harm.STOP and effect.subject != "output"]
    if len(pair) < 2 or abs(pair[0].low - pair[1].low) > MAX_MARGIN_S:
        return list(effects)
    longer = max(pair, key=lambda effect: effect.low)
    both = longer._replace(label=longer.label.replace(longer.subject, "writes and reads", 1))
    return [both if effect is pair[0] else effect for effect in effects if effect is not pair[1]]
