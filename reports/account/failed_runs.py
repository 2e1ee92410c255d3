"""The part of a series' account on the runs that did not pass: their table, and the explanation of one.

Each run is a `FailedRun` as `chaos ci --json` prints it. Its directory has the rest, unless it was deleted.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain
from pathlib import Path

import msgspec
from msgspec.structs import replace

from ...harness.api.errors import UserError
from ...harness.api.failures import SIGNATURE
from ...harness.api.text.formatting import format_count, shorten_path
from ...harness.campaign.limits import Reading
from ...harness.run.outcome import load_stored_run_outcome
from ..advice import Line
from ..checklist import build_checklist_rows
from ..impact import read_impact
from .build import build_account, list_violations
from .failure import Stored, build_failure, describe_extent, explain_other_causes, group_by_name
from .limits import LimitRow, describe_reading
from .model import FailedSeed, Table

_OWN_LABELS = {"recovery", "panic", "also", "try", "stuck", "request", "response", "stacks"}
_OWN_LABELS |= {"signature", "flaw", "randomized", "note", "confirm", "next"}
"""The lines of a run's account that a series has no total for."""


def read_stored_run(directory: str | None) -> tuple[Stored, Stored] | None:
    """Return the result and the specification of a run, or None if its directory is gone or damaged."""
    try:
        outcome = load_stored_run_outcome(Path(directory)) if directory else None
    except UserError:
        return None
    return (msgspec.to_builtins(outcome.result), msgspec.to_builtins(outcome.spec)) if outcome else None


def build_seed_table(failures: Sequence[Stored], total: int) -> Table | None:
    """Return a row for each run, or None if there is none. `total` includes those that are left out."""
    if not failures:
        return None
    rows = [
        (str(failed["run"]["seed"]), _describe_result(failed, is_row=True))
        for failed in sorted(failures, key=lambda failed: failed["run"]["seed"])
    ]
    more = f"{format_count(total - len(rows), 'more run')} did not pass either." * (total > len(rows))
    explained = f"Seed {failures[0]['run']['seed']} is explained below." * (len(rows) > 1)
    return Table(("seed", "result"), rows, right=[0], footnote=f"{more} {explained}".strip())


def _describe_result(failed: Stored, *, is_row: bool = False) -> str:
    """Return why a run did not pass, in the words of the first line of its own account.

    A row omits the value of a broken limit, which stands above the table.
    """
    run, names = failed["run"], _list_unexpected(failed)
    groups = group_by_name(_read_unexpected(failed))
    parts = [
        *(describe_extent(groups[name]) if name in groups else name for name in names),
        *(
            row.measured if is_row and row.outcome == "failed" else row.sentence
            for row in _list_limits(failed)
        ),
    ]
    if doubt := failed.get("doubt"):
        parts.insert(0, doubt)
    text = "; ".join(parts) or run.get("reason") or run["verdict"]

    if flaws := dict.fromkeys(name for found in run["anomalies"] for name in found.get("flaws") or ()):
        text += f" (flaw: {', '.join(flaws)})"
    # The seed alone does not repeat a run that began with the faults of other seeds.
    return f"{text} (with --episodes {run['episodes']})" if run.get("episodes") else text


def explain_run(failed: Stored, others: Sequence[Stored] = (), *, verbose: bool = False) -> FailedSeed:
    """Return the parts of a run's own account that explain why it did not pass, and the further causes that
    the `others` have.
    """
    run, names = failed["run"], _list_unexpected(failed)
    result, spec = read_stored_run(run.get("dir")) or (_sketch_result(run), {})
    report = failed.get("report")
    account = build_account(result, spec, Path(report) if report else None, verbose=verbose)
    # If a seed ran with probes and without, the command of the run that passed would not show the failure.
    if account.outcome == "passed" and (other := read_stored_run(run.get("other_dir"))):
        page = Path(run["other_dir"], "report.html")
        report = shorten_path(page) if page.exists() else None
        account = build_account(*other, page if report else None, verbose=verbose)

    failure = None
    violations = [anomaly for anomaly in list_violations(result) if anomaly["name"] in names]
    if anomaly := failed.get("anomaly"):
        violations.insert(0, anomaly)
    if violations:
        # The advice of all runs follows once, and the table has the other anomalies.
        causes = explain_other_causes([*violations, *chain(*map(_read_unexpected, others))])
        failure = replace(build_failure(result, violations, verbose=verbose), further=tuple(causes))

    own = [line for line in (*account.reasons, *account.notes) if line.label.strip() in _OWN_LABELS]
    repro = failed["repro"] or next(
        (line.text for line in account.next_steps if line.label == "reproduce"), ""
    )
    lines = [
        *(Line("fault", limit.fault) for limit in _list_limits(failed)),
        *_list_scenarios(run),
        *own,
        Line("rerun", failed["again"]),
        Line("reproduce", repro, is_command=True),
        *(line for line in account.next_steps if line.label in _OWN_LABELS and account.verdict != "valid"),
    ]
    if report:
        lines.append(Line("report", report, is_command=True))
    elif (folder := run.get("dir")) and Path(folder).exists():
        lines.append(Line("directory", shorten_path(folder), is_command=True))
    return FailedSeed(
        heading=f"seed {run['seed']}: {_describe_result(failed)}",
        failure=failure,
        lines=tuple(line for line in dict.fromkeys(lines) if line.text),
    )


def list_new_failures(failures: Sequence[Stored]) -> Iterator[Stored]:
    """Yield the first run, and each other one with only those anomalies that no earlier one has."""
    seen: set[str] = set()
    for place, failed in enumerate(failures):
        names = _list_unexpected(failed)
        found = {one.get("signature") or one["name"]: one["name"] for one in failed["run"]["anomalies"]}
        new = [*dict.fromkeys(name for key, name in found.items() if name in names and key not in seen)]
        seen.update(key for key, name in found.items() if name in names)
        if not place:
            yield failed
        elif new:
            anomaly = failed.get("anomaly")
            yield {
                **failed,
                "unexpected": new,
                "anomaly": anomaly if anomaly and anomaly["name"] in new else None,
            }


def _list_unexpected(failed: Stored) -> Sequence[str]:
    # Results of releases before 0.13 do not tell the expected anomalies apart.
    names: Sequence[str] = failed.get("unexpected", [found["name"] for found in failed["run"]["anomalies"]])
    return names


def _read_unexpected(failed: Stored) -> list[Stored]:
    names = _list_unexpected(failed)
    stored = read_stored_run(failed["run"].get("dir")) if names else None
    return [anomaly for anomaly in list_violations(stored[0]) if anomaly["name"] in names] if stored else []


def _list_limits(failed: Stored) -> list[LimitRow]:
    readings = msgspec.convert(failed.get("limits") or (), list[Reading])
    return [describe_reading(reading, read_impact(failed["run"])) for reading in readings]


def _list_scenarios(run: Stored) -> Iterator[Line]:
    for row in build_checklist_rows(run):
        if row.status == "failed":
            yield Line("scenario", ": ".join(filter(None, (row.name, row.description))))


def _sketch_result(run: Stored) -> Stored:
    """Return as much of a run's result as its summary has."""
    anomalies = [
        {"name": found["name"], "summary": found["summary"], "data": {SIGNATURE: found.get("signature")}}
        for found in run["anomalies"]
    ]
    return {"verdict": run["verdict"], "reason": run.get("reason"), "results": [{"anomalies": anomalies}]}
