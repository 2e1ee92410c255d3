"""Root causes of duplicate outputs outside Kafka. Brokers cannot see those writes, so the analysis uses
the reads of the input.
"""

from __future__ import annotations

from collections.abc import Collection

from ....harness.api.client_activity import ClientActivity, SentWithoutAcks, Wrote
from ....harness.api.formatting import format_seconds
from ....harness.app.comparison import DOUBLED, Input, InputAnomaly
from ....harness.app.endpoints import RECORDER
from ..groups import diagnose_new_group
from .context import DiagnosisContext
from .diagnosis import Diagnosis, first_commit_past, make_anomaly_timeline_entry

IDEMPOTENCY_KEY_ADVICE = (
    "send every request for an input with the same Idempotency-Key, such as the input's id, "
    "and deduplicate in the receiver: state in the application's memory is lost on a restart"
)


def diagnose_external_duplicate(finding: InputAnomaly, around: DiagnosisContext) -> Diagnosis | None:
    """Explain a duplicate output in a system other than Kafka: either the input was delivered again, or
    the application retried the write.

    Return None if an output is in a topic, or if it is unclear how often the input was read before its
    commit.
    """
    program = around.program
    input = finding.input
    places = {output.place for output in finding.outputs}
    if finding.name != DOUBLED or input is None:
        return None
    if any(
        isinstance(deed, Wrote | SentWithoutAcks) and deed.partition in places for _, deed in program.deeds
    ):
        return None
    reads = [
        (time, read)
        for time, read in program.partition_read_start_events
        if read.partition == input.place and read.offset <= input.offset
    ]
    if len(reads) < 2:
        return _diagnose_retried_write(input, places, program) if reads else None
    (first, before), (again, after) = reads[:2]
    if (regrouped := diagnose_new_group(input, again, (), around.whole)) is not None:
        return regrouped
    done = first_commit_past(input, program)
    if done is not None and done[0] < again:
        return None
    return Diagnosis(
        "no-key",
        f"the input's offset was not yet committed when {input.place} was read again at "
        f"{format_seconds(again)}, and nothing prevented a second output",
        IDEMPOTENCY_KEY_ADVICE
        if RECORDER in places
        else "upsert by key, reject duplicates with a unique key, "
        "or store the offsets together with the outputs and resume from those offsets",
        tuple(
            make_anomaly_timeline_entry(
                time, f"{read.client} starts reading {input.place} at offset {read.offset}"
            )
            for time, read in ((first, before), (again, after))
        ),
    )


def _diagnose_retried_write(
    input: Input, places: Collection[str], program: ClientActivity
) -> Diagnosis | None:
    """Explain a duplicate as a retried write, if the input was read only once before it was committed."""
    done = first_commit_past(input, program)
    begun = [
        (time, read) for time, read in program.partition_read_start_events if read.partition == input.place
    ]
    begun = [(time, read) for time, read in begun if done is None or time < done[0]]
    if len(begun) != 1:
        return None
    time, read = begun[0]
    return Diagnosis(
        "sent-again",
        "the input was read only once, so the output was resent, probably by a client that got no response",
        IDEMPOTENCY_KEY_ADVICE
        if RECORDER in places
        else "upsert by key, or reject duplicates with a unique key: "
        "a client that retries cannot know whether its first attempt succeeded",
        (
            make_anomaly_timeline_entry(
                time, f"{read.client} starts reading {read.partition} at offset {read.offset}"
            ),
        ),
    )
