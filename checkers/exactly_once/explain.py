"""Conversion of the `exactly-once` checker's findings into explained anomalies."""

from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from typing import Any

from ...harness.api.checker import CheckContext
from ...harness.api.history.ops import Op
from ...harness.api.results import Anomaly
from ..findings import AnomalyInstance, Explanation, group_findings_into_anomalies
from ..log.observations import Observations
from ..log.timeline import build_explanation_context
from .case import FindingContext
from .explain_inputs import explain_duplicated_input, explain_lost_input
from .explain_transactions import (
    explain_aborted_read,
    explain_offset_regression,
    explain_phantom_read,
    explain_torn_transaction,
)
from .outputs import Outputs, Place
from .transfers import Transfers, parse_output_record

EXPLANATIONS: Mapping[str, Callable[[FindingContext], Explanation]] = {
    "eos-duplicate": explain_duplicated_input,
    "eos-loss": explain_lost_input,
    "torn-txn": explain_torn_transaction,
    "aborted-read": explain_aborted_read,
    "phantom-read": explain_phantom_read,
    "offset-regression": explain_offset_regression,
}


def explain_findings(
    seen: Observations,
    transfers: Transfers,
    outputs: Outputs,
    findings: Sequence[AnomalyInstance],
    context: CheckContext,
) -> tuple[Anomaly, ...]:
    """Convert `findings` to anomalies with timelines, sorted by name and then by partition."""
    if not findings:
        return ()
    place = build_explanation_context(seen, context)

    def count_input_records_in_partition(finding: AnomalyInstance) -> tuple[int, str] | None:
        final = seen.partitions[finding.partition].final if finding.partition in seen.partitions else None
        if finding.name not in ("eos-loss", "eos-duplicate") or final is None:
            return None
        return len(final.values) + final.log_start, "inputs"

    duplicated_at = _date_duplicates(seen, transfers, outputs, findings)

    def find_proof_time(finding: AnomalyInstance, ops: list[Op]) -> int | None:
        if finding.name == "offset-regression":
            return max(op.time for op in ops)
        return duplicated_at.get(finding.partition) if finding.name == "eos-duplicate" else None

    return group_findings_into_anomalies(
        seen.history,
        findings,
        context,
        explain=lambda finding, ops: EXPLANATIONS[finding.name](
            FindingContext(place, transfers, outputs, finding, ops)
        ),
        faults=place.faults,
        find_proof_time=find_proof_time,
        out_of=count_input_records_in_partition,
    )


def _date_duplicates(
    seen: Observations, transfers: Transfers, outputs: Outputs, findings: Sequence[AnomalyInstance]
) -> dict[str, int]:
    """Return for each input partition when any of its inputs was first known to have two committed outputs.

    The anomaly stands for all of them, so a fault that followed the first proof does not explain it.
    """
    duplicates = [finding for finding in findings if finding.name == "eos-duplicate"]
    places = {(name, at) for finding in duplicates for name, at, _ in finding.detail["outputs"]}
    # A zombie's commit is never confirmed. Without the reads, a later power loss would excuse its duplicate.
    known = list(_list_reads(seen, outputs, places)) if outputs.read_committed else []
    for place in places:
        transaction = transfers.transactions.get(outputs.at[place].txn)
        if transaction and transaction.fate == "committed":
            known.append((seen.operations[transaction.operation].end, place))
    first = {place: time for time, place in sorted((x for x in known if x[0] is not None), reverse=True)}

    proven: dict[str, int] = {}
    for finding in duplicates:
        times = sorted(first[name, at] for name, at, _ in finding.detail["outputs"] if (name, at) in first)
        if len(times) > 1:
            proven[finding.partition] = min(times[1], proven.get(finding.partition, times[1]))
    return proven


def _list_reads(seen: Observations, outputs: Outputs, places: Set[Place]) -> Iterator[tuple[Any, Place]]:
    """Yield when these outputs were read as committed. Another record may have had their offsets before."""
    for name in {name for name, _ in places}:
        reads = seen.partitions[name].reads
        for offset, value, position in zip(reads.offset, reads.value, reads.operation, strict=True):
            if (
                (name, offset) in places
                and position not in seen.uncommitted
                and parse_output_record(value) == outputs.at[name, offset]
            ):
                yield seen.operations[position].end, (name, offset)
