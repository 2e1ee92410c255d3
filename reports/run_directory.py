"""Loading of a run directory for the report, tolerating missing and damaged files.

A run that crashed, was interrupted or has a damaged history still gets a report. Problems are collected as
messages instead of being raised.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import msgspec

from ..harness.api.errors import UserError
from ..harness.api.history.file_history import FileHistory
from ..harness.api.history.history import History, parse_line, read_history
from ..harness.api.history.ops import Op
from ..harness.api.node import NodeEvent
from ..harness.api.text.masking import mask_secrets_in_nested_settings
from ..harness.files.server_logs import LogLine
from ..harness.run.checking.result import RunResult
from ..harness.run.stored.crash_state import CrashState, read_crash_state
from .excerpt import MAX_OPERATIONS_SHOWN, read_history_around_anomalies, select_history_around_anomalies
from .server_logs import read_timed_log_lines
from .totals import Tally, Totals

READABLE_VERSION = 1
ORIGIN = "origin.txt"
STEP_NS = 1_000_000
"""A history shorter than this is treated as having no timestamps, and its events are drawn this far apart."""


class Run(msgspec.Struct, frozen=True, kw_only=True):
    """The contents of a run directory. `missing` has a message for each part that could not be read."""

    name: str
    spec: dict[str, Any] = msgspec.field(default_factory=dict)
    result: dict[str, Any] = msgspec.field(default_factory=dict)
    schedule: dict[str, Any] = msgspec.field(default_factory=dict)
    history: History = msgspec.field(default_factory=lambda: History(()))
    events: tuple[NodeEvent, ...] = ()
    missing: tuple[str, ...] = ()
    excerpt: bool = False
    """Whether `history` is only part of the history that was checked."""
    timed: bool = True
    """False if only the order of events is known. They are then drawn one millisecond apart."""
    server_logs: tuple[LogLine, ...] = ()
    crash_state: CrashState | None = None
    origin: str = ""
    """The audit or search that made the run."""
    totals: Totals | None = None
    """The chart data of the whole history, if `history` is an excerpt."""


def input_from_check(what: Path, folder: Path | None, history: History, result: RunResult) -> Run:
    """Build the report's input (a `Run`) from a check result that is still in memory. The checked history
    may come from a run directory or from a standalone file.
    """
    encoded = msgspec.to_builtins(result)
    if folder is not None:
        return msgspec.structs.replace(read_run_directory(folder), result=encoded)
    excerpt = sum(result.ops.values()) > MAX_OPERATIONS_SHOWN
    tally = Tally()
    if excerpt:
        indices = {index for found in result.anomalies for index in found.ops}
        # Only a fast loader reads the file as it is; any other history may have been mapped.
        is_unmapped = isinstance(history, FileHistory)
        history = (
            read_history_around_anomalies(what, history, indices, tally)
            if is_unmapped
            else select_history_around_anomalies(history, indices, tally)
        )
    run = Run(name=what.resolve().name, result=encoded, history=history, excerpt=excerpt)
    if history.end_ns < STEP_NS:
        return _space_times_evenly(run)
    return msgspec.structs.replace(run, totals=tally.summarize(history.operations))


def _space_times_evenly(run: Run) -> Run:
    """Give evenly spaced times to the events of a history that has no usable timestamps."""
    places = {op.index: place * STEP_NS for place, op in enumerate(run.history.ops)}
    ops = [msgspec.structs.replace(op, time=places[op.index]) for op in run.history.ops]
    for result in run.result["results"]:
        for anomaly in result["anomalies"]:
            for moment in anomaly["story"]:
                moment["time"] = places.get(moment.get("op"), moment["time"])
    return msgspec.structs.replace(run, history=History(ops, run.history.warnings), timed=False)


def read_run_directory(folder: Path) -> Run:
    missing: list[str] = []
    spec = read_json_object(folder / "spec.json", missing, "the run's options are unknown")
    result = read_json_object(folder / "result.json", missing, "the run was not checked; run `chaos check`")
    schedule = read_json_object(
        folder / "schedule.json", missing, "the report cannot show which faults were planned"
    )
    history = _read_history_leniently(folder / "history.jsonl", missing)
    events = _read_node_events(folder / "events.jsonl", missing)
    missing += history.warnings
    try:
        crash_state = read_crash_state(folder)
    except UserError as error:
        crash_state = None
        missing.append(str(error))
    return Run(
        name=folder.resolve().name,
        spec=mask_secrets_in_nested_settings(spec),
        result=result,
        schedule=schedule,
        history=history,
        events=events,
        missing=tuple(missing),
        server_logs=read_timed_log_lines(folder),
        crash_state=crash_state,
        origin=(folder / ORIGIN).read_text("utf-8", "replace")[:300] if (folder / ORIGIN).is_file() else "",
    )


def read_json_object(path: Path, missing: list[str], consequence: str) -> dict[str, Any]:
    try:
        found = msgspec.json.decode(path.read_bytes())
    except OSError:
        missing.append(f"{path.name} is missing: {consequence}")
        return {}
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        missing.append(f"{path.name} is damaged ({error}): {consequence}")
        return {}
    if not isinstance(found, dict):
        missing.append(f"{path.name} does not contain a JSON object: {consequence}")
        return {}
    if found.get("version", READABLE_VERSION) != READABLE_VERSION:
        missing.append(
            f"{path.name} has format version {found['version']}, this report reads {READABLE_VERSION}"
        )
    return found


def _read_history_leniently(path: Path, missing: list[str]) -> History:
    """Read the history. If it is damaged, return the events before the first invalid line."""
    try:
        return read_history(path)
    except UserError as error:
        missing.append(f"{error}" if path.exists() else "history.jsonl is missing: there are no operations")
    ops: list[Op] = []
    if path.exists():
        for number, line in enumerate(path.read_bytes().split(b"\n"), start=1):
            try:
                op = parse_line(line, number)
            except UserError:
                break
            if ops and (op.index <= ops[-1].index or op.time < ops[-1].time):
                break
            ops.append(op)
        missing.append(f"the page shows the first {len(ops)} events of the history")
    return History(ops)


def _read_node_events(path: Path, missing: list[str]) -> tuple[NodeEvent, ...]:
    if not path.exists():
        missing.append("events.jsonl is missing: the state of the cluster is not shown")
        return ()
    decoder = msgspec.json.Decoder(NodeEvent)
    events: list[NodeEvent] = []
    for line in path.read_bytes().split(b"\n"):
        if not line.strip():
            continue
        try:
            events.append(decoder.decode(line))
        except msgspec.MsgspecError:
            missing.append(f"events.jsonl is damaged after {len(events)} lines")
            break
    return tuple(events)
