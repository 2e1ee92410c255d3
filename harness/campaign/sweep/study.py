"""The prose summary that `chaos study` prints: which anomalies were found, and the statistical confidence
for configurations that showed no anomaly.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from ...api import anomalies
from .cells import Cell, list_unshown_by_rows

CONFIDENCE = 0.95


def summarize_study(cells: Iterable[Cell], unused: Iterable[str] = ()) -> list[str]:
    """Return one paragraph per configuration, followed by an overall conclusion. `unused` has the unsafe
    options of the workload that no configuration switched on.
    """
    by_row: dict[str, list[Cell]] = {}
    for cell in cells:
        by_row.setdefault(cell.row, []).append(cell)
    return [
        *(f"{row} {_describe_configuration_results(in_row)}" for row, in_row in by_row.items()),
        _format_study_conclusion(by_row, list(unused)),
    ]


def _format_study_conclusion(by_row: Mapping[str, Sequence[Cell]], unused: Sequence[str]) -> str:
    losing: dict[str, tuple[str, ...]] = {}
    for row, cells in by_row.items():
        if under := tuple(
            c.nemesis for c in cells if any(anomalies.get_anomaly_definition(name).loss for name in c.found)
        ):
            losing[row] = under
    # Name these anomalies instead of claiming "no loss", because an ordering violation may be caused by a
    # lost write.
    wrong: dict[tuple[tuple[str, ...], str], list[str]] = {}
    for row, cells in by_row.items():
        if row not in losing and (names := _sort_anomalies({name for c in cells for name in c.found})):
            nemeses = _join_with_and([c.nemesis for c in cells if names[0] in c.found])
            wrong.setdefault((names, nemeses), []).append(row)
    silent = [row for row, cells in by_row.items() if not any(c.found for c in cells)]
    proven = [row for row in silent if all(cell.is_conclusive for cell in by_row[row])]
    parts = [f"data is lost {'; '.join(_describe_lossy_configs(losing))}"] if losing else []
    parts += [
        f"under {nemeses} with {_join_quoted_configuration_names(rows)}, {_describe_anomalies(*names)}"
        for (names, nemeses), rows in wrong.items()
    ]
    parts += [f"nothing was found with {_join_quoted_configuration_names(proven)}"] if proven else []
    unknown = [row for row in silent if row not in proven]
    parts += (
        [f"the results are inconclusive for {_join_quoted_configuration_names(unknown)}"] if unknown else []
    )
    hazards = list_unshown_by_rows([cell for cells in by_row.values() for cell in cells])
    settings = list(dict.fromkeys(each.settings[0] for each in hazards))
    caveats = []
    if hazards:
        permitted = " or ".join(dict.fromkeys(each.anomalies[0] for each in hazards))
        verb = "permits" if len(settings) == 1 else "permit"
        caveats.append(f"{_join_with_and(settings)} {verb} {permitted}, which these runs did not show")
    if unused and len(silent) == len(by_row):
        caveats.insert(0, f"no run tested {' or '.join(unused)}")
    parts += [f"however, {', and '.join(caveats)}"] if caveats else []
    return f"In short: {'; '.join(parts)}."


def _sort_anomalies(found: set[str]) -> tuple[str, ...]:
    """Sort by severity, but put a special case before the anomaly that includes it, because it is plainer."""
    general = {anomalies.SUBSUMED_BY.get(name) for name in found}
    return tuple(sorted(found, key=lambda name: (name in general, anomalies.severity_sort_key(name))))


def _describe_anomalies(name: str, *others: str) -> str:
    meaning = anomalies.get_anomaly_definition(name).meaning.partition(";")[0]
    also = f"; also {_join_with_and(others)}" if others else ""
    return f"{meaning or 'a guarantee is violated'} ({name}{also})"


def _describe_lossy_configs(losing: Mapping[str, tuple[str, ...]]) -> Iterator[str]:
    """Describe the configurations that lose data, grouped by the nemeses that cause the loss."""
    for under in dict.fromkeys(losing.values()):
        yield (
            f"under {_join_with_and(under)} with "
            f"{_join_quoted_configuration_names([row for row, its in losing.items() if its == under])}"
        )


def _join_quoted_configuration_names(rows: Sequence[str]) -> str:
    return _join_with_and([f"'{row}'" for row in rows])


def _join_with_and(words: Sequence[str]) -> str:
    return " and ".join(filter(None, (", ".join(words[:-1]), words[-1])))


def anomaly_rate_bound(runs: int) -> float:
    """Return the 95% upper confidence bound on an anomaly's rate if none of `runs` runs showed it (Clopper
    and Pearson 1934; about 3 / runs).
    """
    return 1.0 if runs == 0 else 1.0 - (1.0 - CONFIDENCE) ** (1.0 / runs)


def _describe_configuration_results(cells: Sequence[Cell]) -> str:
    by_anomaly: dict[str, list[Cell]] = {}
    for cell in cells:
        for name in cell.found:
            by_anomaly.setdefault(name, []).append(cell)
    parts = [
        (f"loses data ({name})" if anomalies.get_anomaly_definition(name).loss else f"shows {name}")
        + " under "
        + ", ".join(_format_anomaly_rate(cell, name) for cell in found)
        for name, found in sorted(
            by_anomaly.items(),
            key=lambda item: (
                not anomalies.get_anomaly_definition(item[0]).loss,
                anomalies.severity_sort_key(item[0]),
            ),
        )
    ]
    proven = [cell for cell in cells if not cell.found and cell.is_conclusive]
    if proven:
        runs = min(cell.verdicts["valid"] for cell in proven)
        parts.append(
            f"shows no anomaly under {', '.join(cell.nemesis for cell in proven)} "
            f"({runs} valid run{'s' * (runs != 1)} or more each: at {CONFIDENCE:.0%} confidence, "
            f"fewer than {anomaly_rate_bound(runs):.0%} of such runs would show one)"
        )
    parts += [
        f"is inconclusive under {cell.nemesis} ({_explain_inconclusive(cell)})"
        for cell in cells
        if not cell.is_conclusive
    ]
    return "; ".join(parts)


def _explain_inconclusive(cell: Cell) -> str:
    if not cell.runs:
        return "not run"
    return cell.unrecovered or cell.missed or f"all {cell.runs} runs are unknown: {'; '.join(cell.unknown)}"


def _format_anomaly_rate(cell: Cell, name: str) -> str:
    lost = ""
    if cell.lost is not None and cell.lost.value and anomalies.get_anomaly_definition(name).writes:
        lost = f", {100 * cell.lost.value:.2g} % of acknowledged writes"
    return f"{cell.nemesis} ({cell.found[name]} of {cell.runs} runs{lost})"
