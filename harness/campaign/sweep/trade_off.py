"""Puts into words what one configuration gains over another, and what that costs.

Every clause comes from the cells. A matrix contributes only the names and the order of its rows, and
optionally the names of the figures to compare. The sentences lack their capital letter and their period.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from ...api import anomalies
from ...api.formatting import format_count
from .cells import Cell
from .figures import LOST, Change, Figure, compare_figures

MAX_PAIRS = 2


class Pair(NamedTuple):
    """Two configurations under the same nemesis."""

    base: Cell
    other: Cell

    @property
    def is_safer(self) -> bool:
        return bool(self.base.found) and _is_clean(self.other)

    def select(self, change: Change, measures: Sequence[str]) -> list[str]:
        """Return the names of the figures that changed in this way."""
        return [
            name
            for name in _list_names(self, measures)
            if compare_figures(self.base.figures.get(name), self.other.figures.get(name)) is change
        ]


def pick_pairs(cells: Sequence[Cell], measures: Sequence[str] = ()) -> list[Pair]:
    """Return the comparisons that tell most. Under each nemesis, the base is the first row. If not all rows
    can be compared, it is the first one with an anomaly, and the cheapest rows that avoid it are preferred.
    """
    columns: dict[str, list[Cell]] = {}
    for cell in cells:
        if cell.figures:
            columns.setdefault(cell.nemesis, []).append(cell)
    pairs = []
    for column in columns.values():
        base = column[0]
        if len(column) > MAX_PAIRS + 1:
            base = next((cell for cell in column if cell.found), base)
        pairs += [Pair(base, cell) for cell in column if cell is not base]

    def rank(pair: Pair) -> tuple[bool, bool, int]:
        higher, lower = (len(pair.select(change, measures)) for change in (Change.HIGHER, Change.LOWER))
        is_alike = bool(pair.base.found) == bool(pair.other.found)
        return is_alike, not pair.is_safer, higher if pair.is_safer else -higher - lower

    return sorted(pairs, key=rank)[:MAX_PAIRS]


def describe_trade_offs(pairs: Sequence[Pair], measures: Sequence[str], *, name_nemesis: bool) -> list[str]:
    """Return a sentence for each pair, and then those on the loss and on the figures that did not differ."""
    sentences = []
    is_safe = all(_is_clean(cell) for pair in pairs for cell in pair)
    for position, pair in enumerate(pairs):
        base = pair.base
        is_new = position == 0 or base is not pairs[0].base
        if is_new and not is_safe:
            opening = f"'{base.row}' {describe_outcome(base)}; "
        else:
            opening = f"compared with '{base.row}', "
        under = f"{describe_faults(base.nemesis)}, " if name_nemesis and is_new else ""
        changes = _describe_changes(pair, measures, with_outcome=not is_safe)
        same = [
            name for name in pair.select(Change.SAME, measures) if name not in _list_same(pairs, measures)
        ]
        same = [name for name in same if base.figures[name].high]
        if same:
            changes += f", while {join_words([f'the {name}' for name in same])} stayed about the same"
        sentences.append(f"{under}{opening}'{pair.other.row}' {changes}")
    if len(pairs) == 1:
        sentences += [
            f"the largest loss with '{cell.row}' covered {seconds}"
            for cell in pairs[0]
            if LOST in cell.figures and (seconds := cell.figures[LOST].format_longest())
        ]
    if rest := "; ".join(_describe_rest(pairs, measures)):
        sentences.append(rest)
    return sentences


def describe_figures(cells: Sequence[Cell], measures: Sequence[str]) -> Iterator[str]:
    """Yield a clause for each cell that has no other to be compared with. Unless `measures` names others, it
    gives the loss, the outages and the workload's own figures that are not zero.
    """
    for cell in cells:
        names = measures or [
            name for name, each in cell.figures.items() if each.high and each.kind != "latency"
        ]
        if values := [f"the {n} came to {_summarize(cell.figures[n])}" for n in names if n in cell.figures]:
            where = f" {describe_faults(cell.nemesis)}" if len(cells) > 1 else ""
            yield f"with '{cell.row}'{where}, {join_words(values)}"


def _is_clean(cell: Cell) -> bool:
    return cell.is_conclusive and not cell.found


def _list_names(cells: Sequence[Cell], measures: Sequence[str]) -> list[str]:
    """Return the figures to compare. The loss is not among them, because it is part of the outcome."""
    names = measures or dict.fromkeys(name for cell in cells for name in cell.figures)
    return [name for name in names if name != LOST]


def describe_outcome(cell: Cell) -> str:
    if not cell.found:
        return "showed no anomaly" if cell.is_conclusive else "was inconclusive"
    name = sort_anomalies(cell.found)[0]
    runs = f"{cell.found[name]} of {format_count(cell.runs, 'run')}"
    lost = cell.figures.get(LOST)
    if lost and lost.high and anomalies.get_anomaly_definition(name).loss:
        return f"lost {_spread(lost)} acknowledged write{'s' * (lost.high != 1)} per run ({name} in {runs})"
    return f"showed {name} in {runs} ({get_meaning(name)})"


def _describe_changes(pair: Pair, measures: Sequence[str], *, with_outcome: bool) -> str:
    before, after = pair.base.figures, pair.other.figures

    def describe(verb: str, change: Change) -> list[str]:
        steps = [
            f"the {name} from {_median(before[name])} to {_median(after[name])}"
            for name in pair.select(change, measures)
        ]
        return [f"{verb} {join_words(steps)}"] if steps else []

    gains, costs = describe("lowered", Change.LOWER), describe("raised", Change.HIGHER)
    if with_outcome:
        (gains if _is_clean(pair.other) else costs).insert(0, describe_outcome(pair.other))
    text = ", but ".join(" and ".join(side) for side in (gains, costs) if side)
    apart: list[str] = []
    unranked: list[str] = []
    for name in pair.select(Change.UNCLEAR, measures):
        old, new = before[name], after[name]
        values = f"{_spread(new)} against {_spread(old)}"
        # What occurred in only one of the rows is a fact, however much it varies.
        if bool(old.high) != bool(new.high):
            apart.append(f"{values} for the {name}")
        else:
            unranked.append(f"the {name} ({values})")
    if apart:
        text += f"{', with' if text else 'had'} {join_words(apart)}"
    text = text or "made no clear difference"
    if unranked:
        text += f", and these runs cannot rank {join_words(unranked)}"
    return text


def _list_same(pairs: Sequence[Pair], measures: Sequence[str]) -> list[str]:
    first, *others = (pair.select(Change.SAME, measures) for pair in pairs)
    return [name for name in first if all(name in each for each in others)]


def _describe_rest(pairs: Sequence[Pair], measures: Sequence[str]) -> Iterator[str]:
    cells = [cell for pair in pairs for cell in pair]
    names = _list_names(cells, measures)
    if same := _list_same(pairs, measures):
        has_one_base = pairs[0].base is pairs[-1].base
        values = [f"the {name}" + f" ({_median(cells[0].figures[name])})" * has_one_base for name in same]
        yield f"{join_words(values)} stayed about the same"
    for name in names:
        if lacking := list(dict.fromkeys(cell.row for cell in cells if name not in cell.figures)):
            known = {f"{_spread(c.figures[name])} with '{c.row}'": None for c in cells if name in c.figures}
            # Only a row that may look safe needs the warning that a cost is unknown.
            unknown = [row for row in lacking if any(c.row == row and not c.found for c in cells)]
            parts = [f"was {join_words(list(known))}"] if known else []
            if unknown or not known:
                parts.append(f"was not measured with {quote_rows(lacking)}")
            yield f"the {name} {', and '.join(parts)}"
    if all(map(_is_clean, cells)):
        yield "none of these runs showed an anomaly"
    if any(cell.runs == 1 for cell in cells):
        yield "one seed gives no range, so any difference may be chance"


def _median(figure: Figure) -> str:
    return figure.format_median() + " for some requests" * (figure.partial and figure.median > 0)


def _summarize(figure: Figure) -> str:
    span = figure.format_range()
    return _median(figure) + (span and f" ({span})")


def _spread(figure: Figure) -> str:
    if span := figure.format_range(" to "):
        return f"{span} {figure.unit}".strip() + " or more" * figure.at_least
    return figure.format_median()


def sort_anomalies(found: Collection[str]) -> tuple[str, ...]:
    """Sort by severity, but put a special case before the anomaly that includes it, because it is plainer."""
    general = {anomalies.SUBSUMED_BY.get(name) for name in found}
    return tuple(sorted(found, key=lambda name: (name in general, anomalies.severity_sort_key(name))))


def get_meaning(anomaly: str) -> str:
    return anomalies.get_anomaly_definition(anomaly).meaning.partition(";")[0] or "a guarantee is violated"


def describe_faults(nemeses: str) -> str:
    return {"none": "without a nemesis", "schedule": "under the schedule"}.get(nemeses, f"under {nemeses}")


def quote_rows(rows: Sequence[str]) -> str:
    return join_words([f"'{row}'" for row in rows])


def join_words(words: Sequence[str]) -> str:
    return " and ".join(filter(None, (", ".join(words[:-1]), words[-1])))
