"""The prose summary that `chaos study` prints: which anomalies were found, and the statistical confidence
for configurations that showed no anomaly.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from ...api import anomalies
from .answer import fill_slots, list_objections
from .cells import Cell, group_unshown
from .matrix import Matrix
from .trade_off import (
    describe_faults,
    describe_trade_offs,
    get_meaning,
    join_words,
    quote_rows,
    sort_anomalies,
)

CONFIDENCE = 0.95


def answer_matrix(matrix: Matrix, cells: Sequence[Cell], unused: Iterable[str] = ()) -> list[str]:
    """Return the summary of a sweep, which ends with the matrix's written answer if it has one."""
    summary = summarize_study(cells, unused, matrix.measures or ())
    if not matrix.answer:
        return summary
    if objections := list_objections(matrix.answer, matrix.claims or (), cells):
        return [*summary[:-1], " ".join(["These runs do not confirm the written answer.", *objections])]
    return [*summary[:-1], fill_slots(matrix.answer, cells)]


def summarize_study(
    cells: Iterable[Cell], unused: Iterable[str] = (), measures: Sequence[str] = ()
) -> list[str]:
    """Return one paragraph per configuration, followed by an overall conclusion. `unused` has the unsafe
    options of the workload that no configuration switched on, and `measures` limits the figures that the
    conclusion compares.
    """
    by_row: dict[str, list[Cell]] = {}
    for cell in cells:
        by_row.setdefault(cell.row, []).append(cell)
    return [
        *(f"{row} {_describe_configuration_results(in_row)}" for row, in_row in by_row.items()),
        _conclude(by_row, list(unused), measures),
    ]


def _conclude(by_row: Mapping[str, Sequence[Cell]], unused: Sequence[str], measures: Sequence[str]) -> str:
    cells = [cell for in_row in by_row.values() for cell in in_row]
    sentences = [*_list_findings(by_row), *describe_trade_offs(cells, measures)]
    untested: dict[str, list[Cell]] = {}
    for cell in cells:
        if cell.untested:
            untested.setdefault(cell.untested, []).append(cell)
    caveats = [f"{_name_cells(some, len(cells))}{reason}" for reason, some in untested.items()]
    # A question about particular measures leaves other hazards to the lines below the answer.
    caveats += () if measures else _list_caveats(cells, unused)
    sentences += [f"however, {each}" for each in caveats[:1]] + caveats[1:]
    first, *others = sentences
    return " ".join([f"In short: {first}.", *(f"{each[0].upper()}{each[1:]}." for each in others)])


def _name_cells(cells: Sequence[Cell], total: int) -> str:
    if len(cells) == total:
        return ""
    return f"with {join_words([f'{quote_rows([c.row])} {describe_faults(c.nemesis)}' for c in cells])}, "


def _list_findings(by_row: Mapping[str, Sequence[Cell]]) -> list[str]:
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
        if row not in losing and (names := sort_anomalies({name for c in cells for name in c.found})):
            nemeses = join_words([c.nemesis for c in cells if names[0] in c.found])
            wrong.setdefault((names, nemeses), []).append(row)
    silent = [row for row, cells in by_row.items() if not any(c.found for c in cells)]
    proven = [row for row in silent if all(cell.is_conclusive for cell in by_row[row])]
    parts = [f"data is lost {each}" for each in _describe_lossy_configs(losing)]
    parts += [
        f"{describe_faults(nemeses)} with {quote_rows(rows)}, {_describe_anomalies(*names)}"
        for (names, nemeses), rows in wrong.items()
    ]
    if proven:
        clean = [cell for row in proven for cell in by_row[row]]
        doubtful = sum(cell.verdicts.get("unknown", 0) for cell in clean)
        doubt = f", but {doubtful} of those {sum(cell.runs for cell in clean)} runs were inconclusive"
        parts.append(f"nothing was found with {quote_rows(proven)}{doubt * bool(doubtful)}")
    unknown = [row for row in silent if row not in proven]
    parts += [f"the results are inconclusive for {quote_rows(unknown)}"] if unknown else []
    return parts


def _list_caveats(cells: Sequence[Cell], unused: Sequence[str]) -> Iterator[str]:
    if unused and not any(cell.found for cell in cells):
        yield f"no run tested {' or '.join(unused)}"
    failing = {cell.row for cell in cells if cell.found}
    for rows, hazards in group_unshown(cells).items():
        if rows and failing.issuperset(rows):
            continue  # The conclusion does not make these rows look safe.
        settings = list(dict.fromkeys(each.settings[0] for each in hazards))
        permitted = " or ".join(dict.fromkeys(each.anomalies[0] for each in hazards))
        verb = "permits" if len(settings) == 1 else "permit"
        runs = f"the runs of {quote_rows(rows)}" if rows else "these runs"
        yield f"{runs} did not show {permitted}, which {join_words(settings)} {verb}"


def _describe_anomalies(name: str, *others: str) -> str:
    also = f"; also {join_words(others)}" if others else ""
    return f"{get_meaning(name)} ({name}{also})"


def _describe_lossy_configs(losing: Mapping[str, tuple[str, ...]]) -> Iterator[str]:
    """Describe the configurations that lose data, grouped by the nemeses that cause the loss."""
    for under in dict.fromkeys(losing.values()):
        yield (
            f"{describe_faults(join_words(under))} with "
            f"{quote_rows([row for row, its in losing.items() if its == under])}"
        )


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
        + " "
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
            f"shows no anomaly {describe_faults(', '.join(cell.nemesis for cell in proven))} "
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
    return f"{describe_faults(cell.nemesis)} ({cell.found[name]} of {cell.runs} runs{lost})"
