"""Root causes of wrong totals in a Kafka Streams state store. An instance that takes over restores the
store from its changelog, so inputs that it reads again are counted twice.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import pairwise

from ....harness.api.client_activity import ClientActivity, Wrote
from ....harness.api.formatting import format_seconds
from ....harness.app.comparison import Input
from ..final_reads import Observations
from .client_settings import ClientMisconfiguration
from .diagnosis import Diagnosis, make_anomaly_timeline_entry

_INTERNAL_TOPIC = re.compile(r"-(?:changelog|repartition)/\d+")
"""Matches partitions of the changelog and repartition topics of Kafka Streams."""


def diagnose_double_count(
    inputs: Sequence[Input], known: Observations, program: ClientActivity
) -> Diagnosis | None:
    """Explain a total that is too high because inputs were read again after the state store had counted
    them. `inputs` belong to one key.
    """
    writes = [
        (time, wrote)
        for time, wrote in program.iter_events_of_type(Wrote)
        if _INTERNAL_TOPIC.search(wrote.partition)
    ]
    if not writes or any(wrote.transactional for _, wrote in writes):
        return None
    begun = [
        (time, read)
        for time, read in program.partition_read_start_events
        if read.partition == inputs[0].place
    ]
    for (since, before), (time, read) in pairwise(begun):
        kept = [(at, wrote) for at, wrote in writes if since < at < time]
        again = [
            each
            for each in inputs
            if each.offset >= max(read.offset, before.offset)
            and kept
            and known.sends[each.id].start < kept[-1][0]
        ]
        if not again:
            continue
        written_ns, wrote = kept[-1]
        return Diagnosis(
            ClientMisconfiguration.NO_TRANSACTION,
            f"{again[0].id} and later inputs were read again at {format_seconds(time)} because their offset "
            f"was not yet committed, but the earlier writes to {wrote.partition} were kept",
            "update state stores, outputs and offsets in one transaction, "
            "with processing.guarantee=exactly_once_v2, or test with --expect at-least-once",
            (
                make_anomaly_timeline_entry(
                    since, f"{before.client} reads {before.partition} from offset {before.offset}"
                ),
                make_anomaly_timeline_entry(written_ns, f"{wrote.client} writes to {wrote.partition}"),
                make_anomaly_timeline_entry(
                    time, f"{read.client} reads {read.partition} from offset {read.offset}"
                ),
            ),
        )
    return None
