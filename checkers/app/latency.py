"""End-to-end latency and backlog metrics, which show how faults slow down even a correct application."""

from __future__ import annotations

from itertools import groupby
from typing import Any

import msgspec

from ...harness.api.history.history import History
from ...harness.api.impact import END_TO_END
from ...harness.impact.service import measure_end_to_end
from .final_reads import Observations

MIN_STALL_S = 1.0
"""The shortest gap between outputs, in seconds, that is reported as a stall."""


def measure_input_to_output_latency(known: Observations) -> dict[str, Any]:
    """Return metrics on the time from each input's acknowledgement until its output was first seen. The
    result includes a summary sentence under the key `text`.
    """
    spans = [
        (send.end, seen)
        for id, seen in known.seen.items()
        if (send := known.sends.get(id)) is not None and send.end is not None
    ]
    if not spans:
        return {}
    waited = sorted(seen - sent for sent, seen in spans)
    half, longest = waited[len(waited) // 2] / 1e9, waited[-1] / 1e9
    most, still = _measure_backlog(spans)
    text = f"latency from input to output: maximum {longest:.1f} s, median {half:.1f} s"
    if still >= MIN_STALL_S:
        text += f"; up to {most} inputs were pending at once, and the output stalled for {still:.1f} s"
    return {
        "late_p50_s": round(half, 3),
        "late_most_s": round(longest, 3),
        "waiting_most": most,
        "still_s": round(still, 3),
        "told": text,
    }


def measure_calm_latency(known: Observations, history: History) -> dict[str, Any]:
    """Return the metric that gives the run's measures their end-to-end latency."""
    spans = ((known.sends[id].start, seen) for id, seen in known.seen.items() if id in known.sends)
    latency = measure_end_to_end(history, spans)
    return {END_TO_END: msgspec.to_builtins(latency)} if latency else {}


def _measure_backlog(spans: list[tuple[int, int]]) -> tuple[int, float]:
    """Return the peak number of pending inputs, and the longest time in seconds with pending inputs but no
    output.
    """
    changes = sorted([(sent, 1) for sent, _ in spans] + [(max(sent, seen), -1) for sent, seen in spans])
    waiting = most = since = longest = 0
    for time, group in groupby(changes, key=lambda change: change[0]):
        steps = [step for _, step in group]
        if waiting and -1 in steps:
            longest = max(longest, time - since)
        if not waiting or -1 in steps:
            since = time
        waiting += sum(steps)
        most = max(most, waiting)
    return most, longest / 1e9
