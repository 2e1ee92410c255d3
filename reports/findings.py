"""What held or broke in a run, in plain words, for the terminal and the HTML report."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from ..harness.api.anomalies import checker_anomalies
from ..harness.api.errors import UserError
from ..harness.api.registry import Group, is_adapter_file_path, load

MAX_LINE_LENGTH = 160
"""A longer summary is split into a headline and details, and a longer step is truncated. The HTML report
has the full text.
"""
_HEADLINE = re.compile(r"(\S+ \(\w+\) -> [^:]+|(?:`[^`]*`|\([^()]*\)|[^`(]){40,}?)[:;] (.+)")
"""Splits a summary after the path of a cycle, or else at the first colon or semicolon that follows
its subject.
"""


def describe_held(result: Mapping[str, Any], *, names_checkers: bool = True) -> str:
    """Return what a valid `result.json` shows: the statement of its first checker, if that has made one."""
    checkers = list_deciding_checkers(result)
    if not checkers:
        return "no checker ran that can find a violation"
    if claim := get_claim(result):
        return claim
    anomalies = (each for checked in get_checker_results(result) for each in checked.get("anomalies") or ())
    by = f" by {', '.join(checkers)}" if names_checkers else ""
    return f"no violation found{by}" + (", apart from the allowed anomalies" if any(anomalies) else "")


def get_claim(result: Mapping[str, Any]) -> str:
    """Return what held according to the first checker, or an empty string if a part was left unchecked."""
    held, first = result.get("held"), get_checker_results(result)[:1]
    if not (isinstance(held, Mapping) and first) or result.get("unread_because") or result.get("unchecked"):
        return ""
    return str(held.get(str(first[0].get("checker")), ""))


def is_unacknowledged(anomaly: Mapping[str, Any]) -> bool:
    """Return True for a loss of only such writes as were read, but never acknowledged."""
    return anomaly.get("unacknowledged") == (anomaly.get("affected") or 1)


def split_summary(summary: str) -> tuple[str, str]:
    """Split the summary of an anomaly into a headline and its details, which a short one does not have."""
    parts = _HEADLINE.fullmatch(summary) if len(summary) > MAX_LINE_LENGTH else None
    return (parts[1], parts[2]) if parts else (summary, "")


def collect_definitions(result: Mapping[str, Any]) -> dict[str, str]:
    """Map each anomaly name to the definitions given by the checkers that found it. Different checkers may
    define the same name differently.
    """
    found: dict[str, dict[str, None]] = {}
    for answer in get_checker_results(result):
        checker = load_optional_plugin("checkers", str(answer.get("checker", "")))
        named = {str(a.get("name")) for a in answer.get("anomalies") or () if isinstance(a, Mapping)}
        for name in sorted(named):
            if checker is not None and name in checker.anomalies:
                found.setdefault(name, {})[checker_anomalies(checker)[name]] = None
    return {name: "; or ".join(definitions) for name, definitions in found.items()}


def get_checker_results(result: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    return [r for r in result.get("results") or () if isinstance(r, Mapping)]


def list_deciding_checkers(result: Mapping[str, Any]) -> list[str]:
    """Return the names of the checkers in `result.json`, except those that cannot find a violation."""
    names = (str(each.get("checker")) for each in result.get("results") or ())
    return [name for name in names if getattr(load_optional_plugin("checkers", name), "can_fail", True)]


def load_optional_plugin(group: Group, name: str) -> Any:
    """Load a plugin so that the report can show its descriptions. Return None if the plugin is not
    installed.
    """
    try:
        # A run directory may have been downloaded, so a file that it names is not executed.
        return None if is_adapter_file_path(name) else load(group, name)
    except UserError:
        return None
