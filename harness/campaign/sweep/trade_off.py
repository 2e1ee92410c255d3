"""Puts the figures of a sweep into short sentences, for a matrix that has no written answer."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence

from ...api import anomalies
from .cells import Cell
from .figures import LOST, Change, Figure, choose_columns, compare_figures

MAX_LISTED = 4
"""A sentence about more rows gives only the lowest and the highest."""

Group = Mapping[str, Cell]
"""The cells that are compared with each other, each by the phrase that names it."""


def describe_trade_offs(cells: Sequence[Cell], measures: Sequence[str] = ()) -> list[str]:
    """Return a sentence for each figure that differs, and then one for all that do not. The sentences lack
    their capital letter and their period.
    """
    cells = [cell for cell in cells if cell.figures]
    columns = choose_columns([cell.figures for cell in cells], measures) if cells else []
    if len(cells) == 1:
        figures = cells[0].figures
        names = [name for name in columns if measures or figures[name].kind != "latency"]
        return [f"{name}: {_format(figures.get(name))}" for name in names]
    groups = _group_cells(cells)
    sentences: list[str] = []
    others: dict[str, list[str]] = {"about the same": [], "these runs cannot rank": []}
    for name in columns:
        gaps = {where: _measure_gap(name, group) for where, group in groups.items()}
        where = max(gaps, key=gaps.__getitem__)
        if gaps[where] or (measures and any(name not in cell.figures for cell in cells)):
            sentences.append(f"{name}{where}: {'; '.join(_list_values(name, groups[where]))}")
        elif all(_compare_extremes(name, group) is Change.SAME for group in groups.values()):
            others["about the same"].append(name)
        else:
            others["these runs cannot rank"].append(name)
    has_one_seed = sentences and any(cell.runs == 1 for cell in cells)
    sentences += [f"{verdict}: {', '.join(names)}" for verdict, names in others.items() if names]
    return sentences + ["with one seed, any difference may be chance"] * bool(has_one_seed)


def _group_cells(cells: Sequence[Cell]) -> dict[str, Group]:
    """Compare the rows under each nemesis, or else the nemeses of the only row."""
    if len({cell.row for cell in cells}) == 1:
        return {"": {describe_faults(cell.nemesis): cell for cell in cells}}
    groups: dict[str, dict[str, Cell]] = {}
    has_one_column = len({cell.nemesis for cell in cells}) == 1
    for cell in cells:
        where = "" if has_one_column else f" {describe_faults(cell.nemesis)}"
        groups.setdefault(where, {})[f"with '{cell.row}'"] = cell
    return dict(groups)


def _sort_figures(name: str, group: Group) -> list[tuple[str, Figure]]:
    figures = [(label, cell.figures[name]) for label, cell in group.items() if name in cell.figures]
    return sorted(figures, key=lambda each: (each[1].median, each[1].high))


def _compare_extremes(name: str, group: Group) -> Change:
    figures = [figure for _, figure in _sort_figures(name, group)]
    if len(figures) < len(group):
        return Change.UNMEASURED
    return compare_figures(figures[0], figures[-1])


def _measure_gap(name: str, group: Group) -> float:
    """Return by how much the rows clearly differ, or 0 if they do not."""
    if not (figures := [figure for _, figure in _sort_figures(name, group)]):
        return 0
    highest = figures[-1]
    for lower in figures[:-1]:
        # What occurred in only some of the rows is a fact, however much it varies.
        if lower.is_zero or compare_figures(lower, highest) is Change.HIGHER:
            return highest.high - lower.low
    return highest.high if name == LOST else 0


def _list_values(name: str, group: Group) -> Iterator[str]:
    if len(group) > MAX_LISTED and len(figures := _sort_figures(name, group)) > 1:
        (first, low), (last, high) = figures[0], figures[-1]
        yield f"from {_format(low)} {first} to {_format(high)} {last}"
    else:
        yield from (f"{_format(cell.figures.get(name))} {label}" for label, cell in group.items())


def _format(figure: Figure | None) -> str:
    if figure is None:
        return "not measured"
    return figure.format_spread().replace(", ", " ")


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
