"""The settings and results of a stored run as flat tables, for listing and comparing runs.

Only `spec.json` and `result.json` are read, so no code from a run directory is executed.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import msgspec

from ..harness.api.impact import Impact
from ..harness.api.spec import Spec
from ..harness.api.text.masking import mask_secrets_in_nested_settings
from ..harness.run.checking.result import RunResult
from ..harness.run.stored.store import RESULT, SPEC
from .account.build import build_answer, list_violations
from .account.failure import describe_extent, group_by_name
from .account.outcome import Answer, decide_stored
from .run_directory import read_json_object

NO_VERDICT = "not checked"
"""Shown instead of the verdict of a run that has no readable result."""


class RunSummary(msgspec.Struct, frozen=True):
    """The settings and results of one run as text, grouped by section and then by name. `problems`
    describes the run's files that could not be read.
    """

    sections: dict[str, dict[str, str]]
    problems: tuple[str, ...]
    chosen: tuple[str, ...] = ()
    """The profile, settings and bugs that the user chose, such as `acks=1`."""
    impact: Impact | None = None
    outcome: str = NO_VERDICT
    """That of the run's test: `passed`, `failed` or `unknown`."""
    headline: str = NO_VERDICT
    """The first line of the run's account."""
    extents: dict[str, str] = {}
    """How much each violation affected, by its name, as in `31 of 412 acknowledged records`."""

    @property
    def verdict(self) -> str:
        """The first word of `headline`: `invalid` for a violation, and `failed` for a broken limit."""
        return self.headline.partition(":")[0]


class Difference(msgspec.Struct, frozen=True):
    """A value that differs between two runs. `first` or `second` is None if that run has no such value."""

    section: str
    name: str
    first: str | None
    second: str | None


class _Anomaly(msgspec.Struct):
    name: str
    affected: int | None = None
    allowed: bool = False


class _CheckerResult(msgspec.Struct):
    checker: str
    anomalies: list[_Anomaly] = []
    measures: dict[str, Any] = {}


class _RunResult(msgspec.Struct):
    verdict: str = NO_VERDICT
    reason: str | None = None
    results: list[_CheckerResult] = []
    ops: dict[str, int] = {}
    faults: dict[str, int] = {}
    versions: list[str] = []
    impact: Impact | None = None


def read_run_summary(directory: Path) -> RunSummary:
    """Summarize a run directory, tolerating missing and damaged files."""
    problems: list[str] = []
    spec = mask_secrets_in_nested_settings(
        read_json_object(directory / SPEC, problems, "the run's options are unknown")
    )
    stored = read_json_object(directory / RESULT, problems, "the run was not checked; run `chaos check`")
    stored = mask_secrets_in_nested_settings(stored)
    try:
        result = msgspec.convert(stored, _RunResult)
    except msgspec.ValidationError as error:
        problems.append(f"{RESULT} is damaged ({error}); run `chaos check`")
        result = _RunResult()
    options = {name: value for name, value in spec.items() if name not in ("config", "settings", "version")}
    schedule = options.get("schedule")
    if options.get("nemesis") == "none" and isinstance(schedule, Mapping) and schedule.get("faults"):
        options["nemesis"] = "schedule"
    faults = {"effective" if name == "bitten" else name: count for name, count in result.faults.items()}
    outcome, answer, extents = _read_outcome(stored, spec, problems, is_checked=result.verdict != NO_VERDICT)
    why = result.reason if answer.verdict == result.verdict else answer.headline.partition(": ")[2] or None
    decided = {"outcome": outcome, "verdict": answer.verdict, "reason": why}
    sections = {
        "Options": options,
        "Settings": spec.get("config") or spec.get("settings") or {},
        "Result": decided | {"server versions": result.versions, "operations": result.ops, "faults": faults},
        "Anomalies": _count_anomalies(result),
        "Metrics": {each.checker: each.measures for each in result.results},
    }
    return RunSummary(
        {title: dict(_flatten_nested_values(values)) for title, values in sections.items()},
        tuple(problems),
        tuple(_list_choices(spec)),
        result.impact,
        outcome,
        answer.headline,
        extents,
    )


def _read_outcome(
    result: Mapping[str, Any], spec: Mapping[str, Any], problems: list[str], *, is_checked: bool
) -> tuple[str, Answer, dict[str, str]]:
    """Return the outcome of a run, the first line of its account, and the extent of each violation."""
    if is_checked:
        try:
            msgspec.convert(result, RunResult)
        except msgspec.ValidationError as error:
            problems.append(f"{RESULT} is damaged ({error}); run `chaos check`")
        else:
            decision = decide_stored(result, spec)
            groups = group_by_name(list_violations(result)).items()
            extents = {name: describe_extent(alike).removeprefix(f"{name} in ") for name, alike in groups}
            return decision.outcome, build_answer(result, spec, decision), extents
    return NO_VERDICT, Answer(NO_VERDICT, NO_VERDICT), {}


def _list_choices(spec: Mapping[str, Any]) -> Iterator[str]:
    if profile := spec.get("profile"):
        yield f"profile {profile}"
    for name, value in _flatten_nested_values(spec.get("settings") or {}):
        # The plan adds the client library to the settings of every run.
        if (name, value) != ("client", Spec().client):
            yield f"{name}={value}"
    bugs = spec.get("bugs")
    yield from (f"bug {bug}" for bug in (bugs if isinstance(bugs, list) else ()))


def find_differences_between_runs(first: RunSummary, second: RunSummary) -> list[Difference]:
    """Return the settings and results that differ between two run summaries, grouped by section."""
    return [
        Difference(section, name, values.get(name), second.sections[section].get(name))
        for section, values in first.sections.items()
        for name in values | second.sections[section]
        if values.get(name) != second.sections[section].get(name)
    ]


def _count_anomalies(result: _RunResult) -> dict[str, int]:
    counts: dict[str, int] = {}
    for anomaly in (found for each in result.results for found in each.anomalies):
        name = f"{anomaly.name} (allowed)" if anomaly.allowed else anomaly.name
        counts[name] = counts.get(name, 0) + (anomaly.affected or 1)
    return counts


def _flatten_nested_values(value: Any, name: str = "") -> Iterator[tuple[str, str]]:
    """Yield the dotted name and the text of each value in nested mappings, except for None and empty
    lists.
    """
    if isinstance(value, Mapping):
        for key, inner in value.items():
            yield from _flatten_nested_values(inner, f"{name}.{key}" if name else key)
    elif value is not None and value != []:
        yield name, value if isinstance(value, str) else msgspec.json.encode(value).decode()
