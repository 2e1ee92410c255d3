"""Root causes of missing outputs that the application did send: the write failed or was discarded, and the
application committed the input's offset regardless.
"""

from __future__ import annotations

from collections.abc import Sequence

from ....harness.api.client_activity import FailedCall, SentWithoutAcks, SequenceReused, Wrote
from ....harness.api.formatting import format_seconds
from ....harness.app.calls import SinkFailure
from ....harness.app.comparison import Input
from ....harness.app.input_ids import find_input_ids_in_text
from ....harness.histories.timeline import RankedEntry
from .client_settings import (
    ClientMisconfiguration,
    detect_client_library,
    fixing_setting,
)
from .context import DiagnosisContext
from .diagnosis import Diagnosis, make_anomaly_timeline_entry

SEQUENCE_REUSED = "sequence-reused"
IGNORED_HTTP_ERROR = "ignored-http-error"
SEND_DELAY_NS = 3_000_000_000
"""How long after an offset commit a producer that does not wait for responses may send the output."""
STALE_CONNECTION_NS = 15_000_000_000
"""How long after a fault a producer that gets no responses may keep sending to the wrong broker."""


def diagnose_failed_write(
    input: Input, since: int, committed: int, beats: Sequence[RankedEntry], around: DiagnosisContext
) -> Diagnosis | None:
    """Explain a missing output by a failed or discarded write, or return None if the events show none.

    The input's offset was committed at the time `committed`, and the previous commit was at `since`.
    """
    return (
        _diagnose_ignored_http_error(input, since, committed, beats, around)
        or _diagnose_reused_sequence(input, since, committed, beats, around)
        or diagnose_write_without_acks(since, committed, beats, around)
    )


def _diagnose_ignored_http_error(
    input: Input, since: int, committed: int, beats: Sequence[RankedEntry], around: DiagnosisContext
) -> Diagnosis | None:
    calls = [pair for pair in around.program.failed_calls if pair[1].how != SinkFailure.TIMEOUT_AFTER]
    named = [(time, call, _find_input_ids(call)) for time, call in calls]
    if any(ids for *_, ids in named):
        own = [(time, call) for time, call, ids in named if input.id in ids]
        request = f"the request for {input.id}"
    else:
        own = [(time, call) for time, call in calls if since <= time <= committed]
        request = "a request"
    if not own:
        return None
    time, call = own[-1]
    if committed < time and any(time <= hit <= time + SEND_DELAY_NS for hit in around.hits):
        # The instance was hit before it could retry, so the early commit is to blame.
        return None
    failure = SinkFailure(call.how)
    failed = "timed out" if failure is SinkFailure.TIMEOUT_BEFORE else f"failed with status {failure}"
    return Diagnosis(
        IGNORED_HTTP_ERROR,
        f"{request} {failed} at {format_seconds(time)}, and the application committed the input's offset "
        f"at {format_seconds(committed)} without a successful retry",
        "retry a failed request until it succeeds, or exit without committing its offset; "
        "commit an offset only after a successful response",
        (make_anomaly_timeline_entry(time, f"{call.method} {call.path} {failure.outcome}"), *beats),
    )


def _find_input_ids(call: FailedCall) -> Sequence[str]:
    return find_input_ids_in_text(f"{call.path} {call.body}")


def _diagnose_reused_sequence(
    input: Input, since: int, committed: int, beats: Sequence[RankedEntry], around: DiagnosisContext
) -> Diagnosis | None:
    homes = around.homes.get(input.key)
    for time, reused in around.program.iter_events_of_type(SequenceReused):
        if since <= time <= committed and (not homes or reused.partition in homes):
            what = (
                f"producer {reused.producer_id} reuses sequence number "
                f"{reused.sequence} of {reused.partition}"
            )
            return Diagnosis(
                SEQUENCE_REUSED,
                f"at {format_seconds(time)}, producer {reused.producer_id} sent "
                "different records with a sequence number that it had already used, "
                "so the broker acknowledged them as a duplicate and did not store them",
                "the client library assigns sequence numbers incorrectly: "
                "upgrade it, or wait for each send to finish before you start the next one",
                (make_anomaly_timeline_entry(time, f"{what} for different records"), *beats),
            )
    return None


def diagnose_write_without_acks(
    since: int, committed: int, beats: Sequence[RankedEntry], around: DiagnosisContext
) -> Diagnosis | None:
    """Blame `acks=0` if the application uses it for its outputs and a fault could have dropped the write."""
    topics = {place.rpartition("/")[0] for places in around.homes.values() for place in places}
    sends = around.program.iter_events_of_type(SentWithoutAcks)
    sent = next((each for _, each in sends if each.partition.rpartition("/")[0] in topics), None)
    start, end = since - STALE_CONNECTION_NS, committed + SEND_DELAY_NS
    if sent is None or not any(fault.overlaps(start, end) for fault in around.faults):
        return None
    return Diagnosis(
        "no-acks",
        f"the producer uses acks=0, so the input was confirmed as processed at {format_seconds(committed)} "
        "without any response from a broker",
        _advise_acks_all(sent.client, around),
        tuple(beats),
    )


def diagnose_unreplicated_write(
    time: int, wrote: Wrote, beats: Sequence[RankedEntry], around: DiagnosisContext
) -> Diagnosis | None:
    """Explain an acknowledged write that is missing from the log. Return None if the producer waited for
    all in-sync replicas, because the cluster is then responsible for the loss.
    """
    # Idempotent and transactional producers always use acks=all. Events of 0.2 do not have `acks`.
    if wrote.acks == -1 or (wrote.acks is None and wrote.producer_id >= 0):
        return None
    name = f"offset {wrote.first} of {wrote.partition}"
    setting = "the producer uses acks=1, so " if wrote.acks == 1 else ""
    truncations = [
        make_anomaly_timeline_entry(
            event.time,
            f"{event.node} truncates {wrote.partition} to offset {event.fields['end']}, "
            "which removes the output",
        )
        for event in around.program.truncations
        if event.time >= time
        and event.fields["partition"] == wrote.partition
        and event.fields["end"] <= wrote.first < event.fields["was"]
    ]
    return Diagnosis(
        ClientMisconfiguration.LEADER_ALONE,
        f"{setting}{name} was acknowledged at {format_seconds(time)} before it was replicated, "
        "and was lost with the leader",
        _advise_acks_all(wrote.client, around),
        (
            make_anomaly_timeline_entry(time, f"{name} is acknowledged, but is later missing"),
            *beats,
            *truncations[:1],
        ),
    )


def _advise_acks_all(client: str, around: DiagnosisContext) -> str:
    library = detect_client_library(around.program, client)
    setting = fixing_setting(ClientMisconfiguration.LEADER_ALONE, library)
    return f"wait for all in-sync replicas to acknowledge each write, with {setting}"
