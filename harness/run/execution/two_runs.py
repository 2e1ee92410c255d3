"""Runs a seed without probes and with them, if only its outages need probes and they could hide a bug.

Either run can fail the test. The one that found more represents the seed.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from msgspec import UNSET
from msgspec.structs import replace

from ...api.failures import identify_anomaly
from ...api.probes import PROBE_INTERVAL, omits_probes
from ...api.results import Verdict
from ...api.spec import Spec
from ...api.text.formatting import shorten_path
from ..checking.result import RunResult
from ..outcome import Outcome
from ..stored import store

_BEST_FIRST = (Verdict.VALID, Verdict.UNKNOWN, Verdict.INVALID)


def execute_both_ways(spec: Spec, execute: Callable[[Spec], Outcome]) -> Outcome:
    """Execute the run of a seed, or its two runs if `Spec.runs_twice` is set."""
    if not (spec.runs_twice and omits_probes(spec)):
        return execute(spec)
    spec = replace(spec, runs_twice=UNSET)

    # Only the run with probes decides on the outages, but a limit on loss applies to both.
    on_loss = {key: limit for key, limit in (spec.limits or {}).items() if key == "max-loss"}
    plain = execute(replace(spec, limits=on_loss or UNSET))
    if plain.result.interrupted:
        return plain
    probed = execute(replace(spec, settings={**spec.settings, PROBE_INTERVAL.name: PROBE_INTERVAL.default}))

    if _has_found_more(plain.result, probed.result):
        return _prefer_plain(plain, probed)
    return _prefer_probed(plain, probed)


def _prefer_plain(plain: Outcome, probed: Outcome) -> Outcome:
    """Let the run without probes represent the seed, although the other one is newer."""
    names = ", ".join(dict.fromkeys(anomaly.name for anomaly in probed.result.anomalies)) or "no anomaly"
    _add_remark(plain, f"a second run with probes measured the outages, and found {names}", probed.folder)
    if plain.folder is not None:
        store.link_latest(plain.folder)
    return replace(plain, other=probed)


def _prefer_probed(plain: Outcome, probed: Outcome) -> Outcome:
    """Let the run with probes represent the seed. Delete the other one if it is valid and lost nothing."""
    loss = plain.result.impact.loss if plain.result.impact else None
    if plain.folder is not None and plain.result.verdict is Verdict.VALID and not (loss and loss.writes):
        store.remove_run_directory(plain.folder)
        plain = replace(plain, folder=None)
    _add_remark(probed, "the seed also ran without probes, and found no other anomaly", plain.folder)
    return replace(probed, other=plain)


def _has_found_more(result: RunResult, other: RunResult) -> bool:
    if _BEST_FIRST.index(result.verdict) > _BEST_FIRST.index(other.verdict):
        return True
    return not {*map(identify_anomaly, result.anomalies)} <= {*map(identify_anomaly, other.anomalies)}


def _add_remark(outcome: Outcome, text: str, other: Path | None) -> None:
    place = "" if other is None else f" ({shorten_path(other)})"
    outcome.result.remarks += (f"probes change which messages this schedule hits, so {text}{place}",)
    if outcome.folder is not None:
        store.write_result(outcome.folder, outcome.result)
