"""Withdraws the anomalies that are unproven because chaos ended the run before its final reads did."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from msgspec.structs import replace

from ...api.anomalies import Severity, get_anomaly_definition
from ...api.failures import MAY_BE_LOSS, WITHOUT_FAULT
from ...api.history.history import History
from ...api.results import NO_FINAL_READ, Anomaly, Result, Verdict

_OF_SETTLED_STATE = frozenset({"divergence", "under-replication", "lost-topic"})
"""Anomalies that rest on the last of several attempts, like those of liveness."""
_OBSERVED_LOSSES = frozenset({"lost-update", "damaged-value"})
"""Losses that rest on what a read returned, instead of on what no read has returned yet."""


def withdraw_unproven(
    results: Sequence[Result], history: History, final_ns: int | None
) -> tuple[list[Result], list[str]]:
    """Remove the anomalies that further operations could have refuted, and return their names too.
    `final_ns` is the start of the final reads, if they began.
    """
    final_reads = {
        op.index
        for each in history.operations
        if final_ns is not None and each.start >= final_ns and each.outcome == "ok" and each.completion
        for op in (each.invoke, each.completion)
    }

    def is_proven(anomaly: Anomaly) -> bool:
        row = get_anomaly_definition(anomaly.name)
        if row.severity >= Severity.STUCK or row.at_end or anomaly.name in _OF_SETTLED_STATE:
            return anomaly.allowed  # It claims no violation.
        if anomaly.name == "nonlinearizable" and anomaly.data.get("label") == "lost-write":
            return _is_key_settled(anomaly, history, final_reads)
        return not row.loss or anomaly.name in _OBSERVED_LOSSES or not final_reads.isdisjoint(anomaly.ops)

    def soften(anomaly: Anomaly) -> Anomaly:
        """Suspect no loss while a later read could still return the value. The run is not valid anyway."""
        if not anomaly.data.get(MAY_BE_LOSS) or _is_key_settled(anomaly, history, final_reads):
            return anomaly
        return replace(
            anomaly, data={k: v for k, v in anomaly.data.items() if k not in (MAY_BE_LOSS, WITHOUT_FAULT)}
        )

    def withdraw(result: Result) -> Result:
        result = replace(result, anomalies=tuple(map(soften, filter(is_proven, result.anomalies))))
        if result.verdict is not Verdict.INVALID or not all(each.allowed for each in result.anomalies):
            return result
        reason = "its findings need complete final reads"
        return replace(result, verdict=Verdict.UNKNOWN, reason=reason, reason_code=NO_FINAL_READ, thin=False)

    names = {_name(each) for result in results for each in result.anomalies if not is_proven(each)}
    kept = [withdraw(result) for result in results]
    return kept, sorted(names - {_name(each) for result in kept for each in result.anomalies})


def _is_key_settled(anomaly: Anomaly, history: History, final_reads: Collection[int]) -> bool:
    """Return True if no later read could show that a register's lost write was only a stale read."""
    last = history.ops[max(anomaly.ops)]
    return any(
        each.invoke.index in final_reads or (each.f in ("write", "cas") and each.invoke.index > last.index)
        for each in history.operations
        if each.invoke.key == last.key and each.outcome == "ok"
    )


def _name(anomaly: Anomaly) -> str:
    return str(anomaly.data.get("label") or anomaly.name)
