"""Compares the configurations of a study: its answer, its table and its notes."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import NamedTuple

from ...api.bugs.hazards import UnshownHazard
from ...api.impact import END_TO_END
from ...api.standard_failures import NO_FAULT, StandardFailure
from ...api.text.formatting import format_count
from .cells import Cell
from .effects import STALE_READS, Effect, Harm, is_measured, list_effects, merge_stops
from .figures import LOST, STOPS
from .matrix import NO_FAULTS, SCHEDULE
from .phrases import describe_faults, join_words

SEPARATOR = "; "
MAX_DIFFERENCES = 4
MARGINS: Mapping[Harm, tuple[float, float]] = {
    Harm.LOSS: (2, 10),
    Harm.ANOMALY: (2, 10),
    Harm.STOP: (1.2, 2),
    Harm.FAILED: (1.5, 5),
    Harm.LATENCY: (1.1, 0.5),
    Harm.MEASURE: (2, 5),
}
"""The factor, and the amount in the effect's unit, by which one row must exceed another. Two runs take
different courses whatever the setting does, so less may be chance.
"""
END_TO_END_MARGIN = (1.5, 0.5)
"""The time from an input to its result varies more, since it includes the wait for a consumer's turn."""


class Trial(NamedTuple):
    """The cells of all configurations under one failure, schedule or nemesis."""

    label: str
    when: str
    cells: Sequence[Cell]
    effects: Mapping[str, Sequence[Effect]]
    """Those of each row that was run."""
    is_timed: bool


@dataclass(eq=False)
class Contrast:
    """One kind of effect in one trial. A row that did not have it has None."""

    trial: Trial
    by_row: Mapping[str, Effect | None]

    @cached_property
    def worst_row(self) -> str:
        return max(self.by_row, key=lambda row: effect.high if (effect := self.by_row[row]) else -1)

    @cached_property
    def worst(self) -> Effect:
        return max(filter(None, self.by_row.values()), key=lambda effect: effect.high)

    @cached_property
    def gap(self) -> float:
        """By how much the worst row clearly exceeds the best one, or 0."""
        worst = self.worst

        # With nothing to compare it with, a harmful effect counts in full.
        if len(self.trial.cells) == 1:
            is_slight = worst.harm is Harm.FAILED and worst.high < MARGINS[Harm.FAILED][1]
            return 0 if is_slight or worst.harm >= Harm.LATENCY else worst.high
        if len(self.by_row) == 1:
            return worst.high if worst.harm <= Harm.ANOMALY else 0

        if worst.kind == (Harm.STOP, "output") and self._may_lack_inputs():
            return 0
        if None in self.by_row.values():
            # An event that only some rows had is a fact, however rare. A measure may just be missing.
            is_slight = worst.harm is Harm.STOP and worst.high < MARGINS[Harm.STOP][1]
            return 0 if is_slight or worst.harm is Harm.MEASURE else worst.high

        # All rows had the effect. Stops that all lasted until the fault ended show only the fault's length.
        if all(effect and effect.is_endless for effect in self.by_row.values()):
            return 0
        least = min(effect.high for effect in self.by_row.values() if effect)
        factor, amount = END_TO_END_MARGIN if worst.subject == END_TO_END else MARGINS[worst.harm]
        return worst.low - least if worst.low > max(factor * least, least + amount) else 0

    def _may_lack_inputs(self) -> bool:
        """Return True if a stop of writes can explain a row's shorter stop of the output.

        No input arrives while writes stop, so it is chance whether one waits for its result then.
        """

        def get_ceiling(row: str) -> float:
            kinds = ((Harm.STOP, "writes"), (Harm.STOP, "output"))
            return sum(effect.high for effect in self.trial.effects[row] if effect.kind in kinds)

        return self.worst.low <= min(map(get_ceiling, self.by_row)) + MARGINS[Harm.STOP][1]


class Comparison:
    """The trials of a study. `studied` has the names of the settings that it is about."""

    def __init__(
        self,
        cells: Iterable[Cell],
        failures: Sequence[StandardFailure] = (),
        studied: Collection[str] = (),
        *,
        crashes_clients: bool = False,
    ) -> None:
        """Group the cells into one trial for each nemesis or failure, and contrast the rows within each."""
        self._cells = list(cells)
        self._studied = studied
        self._crashes_clients = crashes_clients
        self.rows = list(dict.fromkeys(cell.row for cell in self._cells))
        by_name = {failure.name: failure for failure in failures}
        columns = dict.fromkeys(cell.nemesis for cell in self._cells)
        self.trials = [self._build_trial(column, by_name.get(column)) for column in columns]
        self._contrasts = [contrast for trial in self.trials for contrast in _list_contrasts(trial)]

    def _build_trial(self, column: str, failure: StandardFailure | None) -> Trial:
        cells = [cell for cell in self._cells if cell.nemesis == column]
        is_calm = column in (NO_FAULTS, NO_FAULT.name)
        # The workload's own crashes belong to a search, if standard failures give the times.
        has_failures = any(cell.nemesis == NO_FAULT.name for cell in self._cells)
        is_timed = failure is not None or (column in (NO_FAULTS, SCHEDULE) and not has_failures)
        effects = {c.row: list_effects(c, is_timed=is_timed, is_calm=is_calm) for c in cells if c.runs}
        if failure is not None:
            return Trial(failure.name, failure.when, cells, effects, is_timed)
        if column == NO_FAULTS and has_failures and self._crashes_clients:
            return Trial("clients' own crashes", "when the clients crash at random", cells, effects, False)
        label = {NO_FAULTS: "no nemesis", SCHEDULE: SCHEDULE}.get(column, f"nemesis {column}")
        return Trial(label, describe_faults(column), cells, effects, is_timed)

    def answer(self) -> list[str]:
        """Return the summary, and then what the settings permit beyond it."""
        return [*self.summarize(), *self._describe_hazards()]

    def summarize(self) -> list[str]:
        """Return the paragraphs that say what the runs showed, the most important difference first."""
        lines = [self._describe_difference(first, others) for first, others in self._differences]
        lines += self._describe_twins()
        if not lines:
            lines = [self._describe_sameness()]
        elif summary := f"{self._describe_equal_stops()} {self._describe_safety()}".strip():
            lines.append(summary)
        return [*lines, *self._describe_doubts()]

    def find_leading_cell(self) -> Cell | None:
        """Return the worst cell of the first difference under a fault, or else that of the first stop."""
        stops = [contrast for contrast in self._contrasts if contrast.worst.harm is Harm.STOP]
        for contrast in [first for first, _ in self._differences] + stops:
            if contrast.trial.is_timed and contrast.trial.cells[0].nemesis not in (NO_FAULTS, NO_FAULT.name):
                return next(cell for cell in contrast.trial.cells if cell.row == contrast.worst_row)
        return None

    @cached_property
    def _differences(self) -> list[tuple[Contrast, list[Contrast]]]:
        """The most important kinds of difference, each with the other trials that show it."""
        groups: dict[tuple[Harm, str, str], list[Contrast]] = {}
        for contrast in (contrast for contrast in self._contrasts if contrast.gap):
            worst = contrast.worst
            # Writes and reads usually stop together, and several anomalies have one cause.
            subject = worst.subject if worst.harm is Harm.MEASURE else ""
            groups.setdefault((worst.harm, subject, contrast.worst_row), []).append(contrast)

        chosen = []
        for group in groups.values():
            # Failures are declared from the most common to the rarest, so an earlier one wins a near tie.
            largest = max(contrast.gap for contrast in group)
            first = next(c for c in group if 2 * c.gap >= largest or c.worst.harm is Harm.LATENCY)
            same = [c for c in group if c.trial is not first.trial and c.worst.subject == first.worst.subject]
            chosen.append((first, same))
        chosen.sort(key=lambda pair: _rank(pair[0]))
        return chosen[:MAX_DIFFERENCES]

    def _describe_difference(self, contrast: Contrast, others: Sequence[Contrast]) -> str:
        worst = contrast.worst
        by_clause: dict[str, list[str]] = {worst.clause: []}
        for row, effect in contrast.by_row.items():
            by_clause.setdefault(effect.clause if effect else worst.absence, []).append(row)

        (clause, rows), *rest = by_clause.items()
        comma = "," * (worst.harm is Harm.STOP and "," in clause)
        sentences = [f"With {_name_rows(rows)}, {clause}{comma} {contrast.trial.when}."]
        sentences += [f"With {_name_rows(rows)}, {clause}." for clause, rows in rest]
        if labels := ", ".join(other.trial.label for other in others):
            sentences.append(f"Also worse with {_name_rows([contrast.worst_row])}: {labels}.")
        return "\n  ".join(sentences)

    def _describe_twins(self) -> Iterator[str]:
        """Yield a sentence for each group of rows whose runs had the very same histories."""
        by_histories: dict[tuple[str | None, ...], list[str]] = {}
        for cells in zip(*(trial.cells for trial in self.trials), strict=False):
            by_histories.setdefault(tuple(cell.digest for cell in cells), []).append(cells[0].row)
        for digests, rows in by_histories.items():
            if len(rows) > 1 and all(digests):
                yield f"The setting had no effect in these runs: {_name_rows(rows)} have identical histories."

    def _describe_sameness(self) -> str:
        if not any(cell.runs for cell in self._cells):
            return "No run has finished."
        if len(self.rows) == 1:
            timed = " and no outage" * all(self._is_stop_measured(trial) for trial in self.trials)
            return f"With {self.rows[0]}, these runs showed no anomaly{timed}."
        what = "" if any(trial.is_timed for trial in self.trials) else " in their anomalies"
        return f"{_name_rows(self.rows)} did not clearly differ{what}. {self._describe_safety()}".strip()

    def _describe_equal_stops(self) -> str:
        stops = [contrast for contrast in self._contrasts if contrast.worst.harm is Harm.STOP]
        is_same = stops and self._differences and not any(contrast.gap for contrast in stops)
        return "The stops did not clearly differ." if is_same else ""

    def _is_stop_measured(self, trial: Trial) -> bool:
        return trial.is_timed and all(STOPS["writes"] in cell.figures for cell in trial.cells)

    def _describe_safety(self) -> str:
        """Return what all rows lost, unless a difference has said it."""
        harms = [contrast for contrast in self._contrasts if contrast.worst.harm <= Harm.ANOMALY]
        if any(contrast.gap for contrast in harms) or not all(cell.is_conclusive for cell in self._cells):
            return ""
        claim = "No anomaly was found"
        if all(LOST in cell.figures for cell in self._cells):
            claim = "No acknowledged write was lost"
            harms = [contrast for contrast in harms if contrast.worst.harm is Harm.LOSS]
        whens = list(dict.fromkeys(contrast.trial.when for contrast in harms))
        if len(whens) == len(self.trials):
            return ""
        return f"{claim}, except {join_words(whens)}." if whens else f"{claim}."

    def _describe_doubts(self) -> Iterator[str]:
        """Yield one sentence about the cells that show less than they should."""
        doubts = [
            (trial, cell, reason)
            for trial in self.trials
            for cell in trial.cells
            if (reason := explain_doubt(cell))
        ]
        for trial, cell, reason in doubts[:1]:
            more = f" The same goes for {format_count(len(doubts) - 1, 'other cell')}." * (len(doubts) > 1)
            yield f"The result with {cell.row} {trial.when} is incomplete: {reason}.{more}"

    def list_hazards(self) -> list[UnshownHazard]:
        """Return the anomalies that the studied settings permit but that no run showed, for the rows that the
        trials make look safe.
        """
        unsafe = {
            row
            for contrast in self._contrasts
            if contrast.worst.harm <= Harm.ANOMALY and contrast.gap and len(self.rows) > 1
            for row, effect in contrast.by_row.items()
            if effect
        }
        # An anomaly that every row has, as after a power loss, says nothing about the setting.
        shown = {name for cell in self._cells for name in cell.found} if len(self.rows) == 1 else set()

        by_setting: dict[str, UnshownHazard] = {}
        for cell in (cell for cell in self._cells if cell.row not in unsafe):
            for hazard in cell.not_shown or ():
                names = {setting.partition("=")[0] for setting in hazard.settings}
                is_studied = not self._studied or not names.isdisjoint(self._studied)
                if is_studied and shown.isdisjoint(hazard.anomalies):
                    by_setting.setdefault(hazard.settings[0], hazard)
        return list(by_setting.values())

    def _describe_hazards(self) -> Iterator[str]:
        for hazard in self.list_hazards():
            yield f"These runs did not show it, but {hazard.describe()}."

    def list_notes(self) -> list[str]:
        """Return the losses and the anomalies that all rows share."""
        notes = []
        for harm, verb in ((Harm.LOSS, "loses data"), (Harm.ANOMALY, "shows {}")):
            shared = [c for c in self._contrasts if c.worst.harm is harm and not c.gap]
            if shared:
                what = verb.format(join_words(list(dict.fromkeys(c.worst.subject for c in shared))))
                whens = list(dict.fromkeys(contrast.trial.when for contrast in shared))
                when = "under every failure" if len(whens) == len(self.trials) > 2 else join_words(whens)
                notes.append(f"Every configuration {what} {when}.")
        return notes

    def build_table(self) -> list[list[str]]:
        """Return the headings and the rows. The longer of the two dimensions runs downwards."""
        table = [["", *self.rows]]
        for trial in self.trials:
            table.append([trial.label, *(self._format_cell(trial, cell) for cell in trial.cells)])
        return (
            table if len(self.trials) >= len(self.rows) else [list(row) for row in zip(*table, strict=True)]
        )

    def _format_cell(self, trial: Trial, cell: Cell) -> str:
        """Return the text of one cell of the table: its effects, and whether anything was left undecided."""
        if not cell.runs:
            return "not run"
        differing = {c.worst.kind for c in self._contrasts if c.trial is trial and c.gap}

        def is_shown(effect: Effect) -> bool:
            # A workload's measure appears only if the answer names it, or if there is a single row.
            if effect.harm is Harm.MEASURE:
                is_named = any(first.worst.kind == effect.kind for first, _ in self._differences)
                return (is_named and effect.kind in differing) or (len(self.rows) == 1 and effect.high > 0)
            is_slight = effect.harm is Harm.FAILED and effect.high < MARGINS[Harm.FAILED][1]
            return effect.kind in differing or not is_slight

        parts = [effect.label for effect in merge_stops(list(filter(is_shown, trial.effects[cell.row])))]
        if not cell.is_conclusive:
            parts.append("inconclusive")
        elif trial.is_timed and STOPS["writes"] not in cell.figures:
            parts.append("outages not measured")
        no_effect = "-" if trial.is_timed else f"none in {format_count(cell.runs, 'run')}"
        return SEPARATOR.join(parts) or no_effect


def _rank(contrast: Contrast) -> tuple[Harm, int]:
    """Sort by kind, and then by the size of the gap in powers of two, so that near ties keep their order. So
    do a workload's measures, which have different units.
    """
    harm = contrast.worst.harm
    if contrast.worst.subject == STALE_READS and contrast.gap < MARGINS[Harm.ANOMALY][1]:
        harm = Harm.FAILED  # A few stale reads matter less than a stop.
    return harm, 0 if harm is Harm.MEASURE else -round(contrast.gap).bit_length()


def _list_contrasts(trial: Trial) -> Iterator[Contrast]:
    by_kind: dict[tuple[Harm, str], dict[str, Effect]] = {}
    for row, effects in trial.effects.items():
        for effect in effects:
            by_kind.setdefault(effect.kind, {})[row] = effect

    # The effects of a row with a loss or with stale reads leave out its other anomalies.
    losing, stale = by_kind.get((Harm.LOSS, ""), {}), by_kind.get((Harm.ANOMALY, STALE_READS), {})
    for (harm, subject), by_row in by_kind.items():
        # A row whose runs decided nothing must not pass for the better one.
        rows = [cell.row for cell in trial.cells if cell.row in by_row or is_measured(cell, harm, subject)]
        if harm is Harm.ANOMALY:
            rows = [row for row in rows if row in by_row or not (row in losing or row in stale)]
        yield Contrast(trial, {row: by_row.get(row) for row in rows})


def explain_doubt(cell: Cell) -> str:
    """Return why the runs of a cell show less than they should, or an empty string."""
    if not cell.runs:
        return "not run"
    if not cell.is_conclusive:
        return cell.unrecovered or cell.missed or "; ".join(cell.unknown) or "no run has a verdict"
    if not cell.found and (unknown := cell.verdicts.get("unknown")):
        return f"{unknown} of {cell.runs} runs were inconclusive"
    return cell.untested or ""


def _name_rows(rows: Sequence[str]) -> str:
    return join_words([f"'{row}'" if " " in row else row for row in rows])
