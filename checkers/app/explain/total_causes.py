"""Root-cause analysis of a wrong total in an output topic, based on the client activity that the brokers
recorded.
"""

from __future__ import annotations

from ....harness.api.client_activity import ClientActivity, Committed
from ....harness.api.formatting import format_seconds
from ....harness.app.comparison import DOUBLED, InputAnomaly
from ....harness.histories.timeline import RankedEntry
from ..final_reads import Observations
from .client_settings import (
    ClientMisconfiguration,
    detect_client_library,
    fixing_setting,
)
from .diagnosis import (
    Diagnosis,
    describe_offset_commit,
    diagnose_early_commit,
    first_commit_past,
    make_anomaly_timeline_entry,
)
from .miscounts import Miscount, MiscountKind, find_miscounted_inputs
from .state_stores import diagnose_double_count


def diagnose_wrong_total(
    finding: InputAnomaly, known: Observations, program: ClientActivity
) -> Diagnosis | None:
    key = finding.id
    totals = [total for total in known.totals or () if total.key == key]
    inputs = [input for input in known.inputs if str(input.key) == key]
    if not totals or not inputs:
        return None
    running = not any(total.part for total in totals)
    found = find_miscounted_inputs(inputs, known.worth, totals, program) if running else None
    if found is None:
        return diagnose_double_count(inputs, known, program) if finding.name == DOUBLED else None
    beats = [
        make_anomaly_timeline_entry(
            found.written_ns, f"a total of {found.total.value:g} is acknowledged for key {key}"
        ),
        make_anomaly_timeline_entry(
            found.read_ns,
            f"{found.read.client} reads {found.read.partition} from offset {found.read.offset}",
        ),
    ]
    done = first_commit_past(found.input, program)
    if found.how is MiscountKind.FORGOTTEN:
        return _diagnose_zero_restart(found, beats)
    if found.how is MiscountKind.WRITTEN_OVER:
        return _diagnose_stale_instance(found, beats, program)
    if found.how is MiscountKind.TWICE:
        return (
            None
            if done is not None and done[0] < found.read_ns
            else _diagnose_inputs_counted_twice(found, beats, program)
        )
    return (
        None
        if done is None or done[0] > found.read_ns
        else _diagnose_skipped_inputs(found, *done, beats, program)
    )


def _diagnose_inputs_counted_twice(
    found: Miscount, beats: list[RankedEntry], program: ClientActivity
) -> Diagnosis:
    kind = detect_client_library(program, found.wrote.client)
    text = (
        f"{_describe_miscounted_inputs(found)} counted twice: "
        f"the total written at {format_seconds(found.written_ns)} included it, "
        f"its offset was not yet committed, and it was read again at {format_seconds(found.read_ns)}"
    )
    return Diagnosis(
        ClientMisconfiguration.NO_TRANSACTION,
        text,
        "write totals and offsets in one transaction, "
        f"with {fixing_setting(ClientMisconfiguration.NO_TRANSACTION, kind)}",
        tuple(beats),
    )


def _diagnose_skipped_inputs(
    found: Miscount, time: int, commit: Committed, beats: list[RankedEntry], program: ClientActivity
) -> Diagnosis:
    at = (
        f"{_describe_miscounted_inputs(found)} never counted: "
        f"offset {commit.offsets[found.input.place]} was committed at {format_seconds(time)}"
    )
    return diagnose_early_commit(
        commit,
        program,
        at,
        "before the total included it",
        (make_anomaly_timeline_entry(time, describe_offset_commit(commit, found.input)), *beats),
    )


def _diagnose_zero_restart(found: Miscount, beats: list[RankedEntry]) -> Diagnosis:
    return Diagnosis(
        "began-with-nothing",
        f"{_describe_miscounted_inputs(found)} dropped from the total: "
        f"the instance that took over at {format_seconds(found.read_ns)} started from zero",
        "restore a partition's totals before processing its records; read them from the output topic, "
        "or from a state store with a changelog",
        tuple(beats),
    )


def _diagnose_stale_instance(found: Miscount, beats: list[RankedEntry], program: ClientActivity) -> Diagnosis:
    kind = detect_client_library(program, found.wrote.client)
    over = make_anomaly_timeline_entry(
        found.over_ns, "another producer overwrites the key's total with a lower total"
    )
    return Diagnosis(
        "written-over",
        f"{_describe_miscounted_inputs(found)} dropped from the total: "
        f"the total written at {format_seconds(found.written_ns)} included it, and at "
        f"{format_seconds(found.over_ns)} an instance that was presumed dead overwrote it with a stale total",
        "to stop a replaced instance from overwriting newer totals, write totals and offsets in one "
        f"transaction, with {fixing_setting(ClientMisconfiguration.NO_TRANSACTION, kind)}",
        (beats[0], over, *beats[1:]),
    )


def _describe_miscounted_inputs(found: Miscount) -> str:
    more = found.count - 1
    return f"{found.input.id} and {more} more were" if more else f"{found.input.id} was"
