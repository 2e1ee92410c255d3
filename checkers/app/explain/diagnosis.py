"""The result type of root-cause analysis, and the queries on client activity that several diagnoses share."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import pairwise

import msgspec

from ....harness.api.client_activity import ClientActivity, Committed, Wrote
from ....harness.api.results import TimelineEntry
from ....harness.app.comparison import Input, InputAnomaly, Output
from ....harness.histories.timeline import ESSENTIAL, RankedEntry
from .client_settings import (
    AUTO_COMMIT_INTERVALS_NS,
    SAFE_SETTINGS,
    ClientMisconfiguration,
    detect_client_library,
    revoke_callback_name,
)

AUTO_COMMIT_NS = 5_000_000_000
"""The default auto-commit interval of most Kafka clients."""
FEW_COMMITS = 3
MAX_OUTPUTS_SHOWN = 3


class Diagnosis(msgspec.Struct, frozen=True):
    """The explanation of one anomaly.

    `cause` identifies the root cause and `advice` describes the fix; both are empty if the cause is
    uncertain. `sentence` is appended to the finding after a colon.
    """

    cause: str
    sentence: str
    advice: str
    beats: tuple[RankedEntry, ...]


def diagnose_early_commit(
    commit: Committed, program: ClientActivity, at: str, then: str, beats: Sequence[RankedEntry]
) -> Diagnosis:
    """Explain an anomaly caused by committing an input's offset, outside a transaction, before its output
    was written. The commit may be manual or automatic.
    """
    kind = detect_client_library(program, commit.client)
    if is_auto_commit(commit, program):
        return Diagnosis(
            ClientMisconfiguration.AUTO_COMMIT,
            f"{at} by auto-commit, {then}",
            "commit an offset only after its output is acknowledged, "
            f"not on a timer{_advise_disabling_auto_commit(kind)}",
            tuple(beats),
        )
    if program.precedes_revocation(commit):
        return Diagnosis(
            "committed-first",
            f"{at}, when the partition was revoked, {then}",
            f"in the callback for revoked partitions ({revoke_callback_name(kind)}), write the pending "
            "outputs before you commit, or commit only the offsets whose outputs are written",
            tuple(beats),
        )
    return Diagnosis(
        "committed-first",
        f"{at}, {then}",
        "commit an offset only after the outputs of all earlier records are acknowledged"
        f"{_describe_auto_commit(commit, program, kind)}",
        tuple(beats),
    )


def _advise_disabling_auto_commit(library: str) -> str:
    """Return a clause with the library's auto-commit setting, or an empty string for an unknown library."""
    setting = SAFE_SETTINGS[ClientMisconfiguration.AUTO_COMMIT].get(library)
    return f"; if the timer is the client's auto-commit, disable it with {setting}" if setting else ""


def first_commit_past(input: Input, program: ClientActivity) -> tuple[int, Committed] | None:
    """Return the time and event of the first offset commit that covers the input, or None."""
    return next(
        ((t, c) for t, c in program.effective_offset_commits if c.offsets.get(input.place, 0) > input.offset),
        None,
    )


def get_commit_effective_time(done: tuple[int, Committed], program: ClientActivity) -> int:
    """Return the time at which a commit took effect: immediately, or when its transaction committed.

    `program.commits` excludes aborted transactions.
    """
    time, commit = done
    return (
        time
        if commit.producer_id < 0
        else program.get_transaction_commit_time(commit.producer_id, time) or time
    )


def is_auto_commit(commit: Committed, program: ClientActivity) -> bool:
    """Return True if an offset commit was probably automatic, because its consumer group mostly commits at
    the usual auto-commit interval.

    Faults and rebalances add irregular commits, which are tolerated. The mean interval is checked too,
    because a consumer that commits every second also has commits five seconds apart.
    """
    return _commits_periodically(commit, program, AUTO_COMMIT_NS)


def _describe_auto_commit(commit: Committed, program: ClientActivity, library: str) -> str:
    """Return a remark for the user if the time between offset commits equals the client library's default
    auto-commit interval. Otherwise return an empty string.

    This is not proof of auto-commit, because inputs also arrive in bursts that are one second apart.
    """
    interval = AUTO_COMMIT_INTERVALS_NS.get(library)
    if interval is None or not _commits_periodically(commit, program, interval):
        return ""
    return (
        f" (the commits are {interval / 1e9:g} s apart, "
        f"which is the default auto-commit interval of {library})"
        f"{_advise_disabling_auto_commit(library)}"
    )


def _commits_periodically(commit: Committed, program: ClientActivity, interval: int) -> bool:
    times: dict[str, list[int]] = {}
    for time, other in program.iter_events_of_type(Committed):
        if other.group == commit.group:
            times.setdefault(other.member, []).append(time)
    gaps = [after - before for own in times.values() for before, after in pairwise(own)]
    regular = sum(
        any(_is_auto_commit_interval(after - before, interval) for before in own)
        for own in times.values()
        for after in own
    )
    return regular >= FEW_COMMITS and 2 * regular > len(gaps) and len(gaps) * interval <= 2 * sum(gaps)


def _is_auto_commit_interval(gap: int, interval: int) -> bool:
    return abs(gap - interval) < interval // 20


def find_output_write(output: Output, program: ClientActivity) -> tuple[int, Wrote] | None:
    writes: Iterable[tuple[int, Wrote]] = program.iter_events_of_type(Wrote)
    return next(
        (
            (time, wrote)
            for time, wrote in writes
            if wrote.partition == output.place and wrote.first <= output.offset < wrote.first + wrote.count
        ),
        None,
    )


def describe_output_origin(wrote: Wrote, outputs: Sequence[Output]) -> str:
    offset = next(
        o.offset
        for o in outputs
        if o.place == wrote.partition and wrote.first <= o.offset < wrote.first + wrote.count
    )
    how = f", by producer {wrote.producer_id}" if wrote.producer_id >= 0 else ""
    return f"offset {offset} of {wrote.partition}{how}"


def describe_output_writes(finding: InputAnomaly, program: ClientActivity) -> list[RankedEntry]:
    """Return a timeline entry for the write of each of a finding's first outputs, if the brokers
    reported it.
    """
    entries = []
    for number, output in enumerate(finding.outputs[:MAX_OUTPUTS_SHOWN]):
        if (written := find_output_write(output, program)) is not None:
            id = finding.swapped[number].id if finding.swapped else finding.id
            where = describe_output_origin(written[1], [output])
            entries.append(
                make_anomaly_timeline_entry(written[0], f"an output of {id} is acknowledged: {where}")
            )
    return entries


def describe_offset_commit(commit: Committed, input: Input) -> str:
    text = f"group {commit.group} commits offset {commit.offsets[input.place]} of {input.place}"
    if commit.producer_id >= 0:
        return f"{text} in a transaction: {input.id} counts as processed once the transaction commits"
    return f"{text}: {input.id} counts as processed"


def make_anomaly_timeline_entry(time: int, text: str) -> RankedEntry:
    return RankedEntry(TimelineEntry(time, text), ESSENTIAL)
