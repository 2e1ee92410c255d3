"""Counts the acknowledged writes that the checkers found lost, and assigns them to faults."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from ..api import registry
from ..api.anomalies import SYMPTOM_OF, Cause, get_anomaly_definition
from ..api.failures import ACCEPT_AS, SIGNATURE
from ..api.history.history import History
from ..api.impact import Impact, Loss, LostWrites
from ..api.results import Anomaly, Result, Verdict
from .spans import SECOND, Spans, to_seconds
from .traffic import KINDS, WRITE

MAX_GAP_WRITES = 10
"""Two lost writes belong together if a second, or the time of this many writes, lies between them at most."""


def add_loss(
    impact: Impact,
    history: History,
    results: Sequence[Result],
    *,
    is_read_back: bool = True,
    kinds: Mapping[str, str] = KINDS,
) -> Impact:
    """Return `impact` with the loss, or with the reason why it was not measured."""
    loss = measure_loss(history, results, impact, is_read_back=is_read_back, kinds=kinds)
    if isinstance(loss, str):
        return replace(impact, unmeasured={"loss": loss, **impact.unmeasured})
    return replace(impact, loss=loss)


def is_accepted(anomaly: Anomaly) -> bool:
    """Return True if the anomaly is allowed only because the user accepts it."""
    return anomaly.allowed and bool(anomaly.flaw or {ACCEPT_AS, SIGNATURE} & anomaly.data.keys())


def measure_loss(
    history: History,
    results: Sequence[Result],
    service: Impact,
    *,
    is_read_back: bool = True,
    kinds: Mapping[str, str] = KINDS,
) -> Loss | str:
    """Return the loss, or the reason why it was not measured. `service` has the faults of the run."""
    losses = [(r.checker, a) for r in results for a in r.anomalies if get_anomaly_definition(a.name).loss]
    acknowledged = _index_writes(history, kinds) if losses else {}
    timed: dict[tuple[str, str], Counter[int]] = {}
    counts: Counter[tuple[str, str]] = Counter()
    for checker, anomaly in losses:
        writes = [index for index in anomaly.writes or () if index in acknowledged]
        if get_anomaly_definition(anomaly.name).writes:
            counts[checker, anomaly.name] += anomaly.affected
        else:
            # Such an anomaly counts observations, of which one write can have many.
            writes = list(dict.fromkeys(writes))
        timed.setdefault((checker, anomaly.name), Counter()).update(writes)
    # Several checkers may report one write.
    lost: Counter[int] = Counter()
    for each in timed.values():
        lost |= each
    total = max((lost.total(), *counts.values()))
    if not total:
        return _find_doubt(results, is_read_back=is_read_back) or Loss()
    if total > lost.total():
        return Loss(writes=total, largest=total, longest_s=None, is_lower_bound=not is_read_back)
    interval = (service.end_s - service.start_s) * SECOND / len(acknowledged)
    times = sorted(acknowledged[index] for index in lost.elements())
    faults = Spans((int(each.start_s * SECOND), int(each.end_s * SECOND)) for each in service.faults)
    groups = _group(times, max(SECOND, MAX_GAP_WRITES * interval), faults)
    by_fault = _assign_to_faults(groups, faults)
    # A single write spans no time, but stands for the usual time between two writes.
    seconds = (sum(max(group.seconds, interval / SECOND) for group in each) for each in by_fault)
    return Loss(
        writes=total,
        largest=max(sum(group.writes for group in each) for each in by_fault),
        longest_s=round(max(seconds), 3),
        groups=tuple(groups),
        is_lower_bound=not is_read_back,
    )


def _index_writes(history: History, kinds: Mapping[str, str]) -> dict[int, int]:
    """Map the invocation of each acknowledged write to the time of its acknowledgement."""
    return {
        operation.invoke.index: operation.completion.time
        for operation in history.operations
        if kinds.get(operation.f) == WRITE and operation.completion and operation.outcome != "fail"
        # A batch with an unknown outcome may have acknowledged records.
        if operation.outcome == "ok" or "offsets" in operation.completion.extra
    }


def _group(times: list[int], max_gap: float, faults: Spans) -> list[LostWrites]:
    groups: list[list[int]] = []
    for time in times:
        first, last = (groups[-1][0], groups[-1][-1]) if groups else (time, time)
        is_next_fault = faults.overlaps(time, time) and faults.count_ended(time) > faults.count_ended(first)
        if not groups or time - last > max_gap or is_next_fault:
            groups.append([])
        groups[-1].append(time)
    return [LostWrites(to_seconds(group[0]), to_seconds(group[-1]), len(group)) for group in groups]


def _assign_to_faults(groups: list[LostWrites], faults: Spans) -> list[list[LostWrites]]:
    """Assign each group to the fault that was active then, or else to the next."""
    by_fault: dict[int, list[LostWrites]] = {}
    for group in groups:
        middle = int((group.start_s + group.end_s) / 2 * SECOND)
        by_fault.setdefault(min(faults.count_ended(middle), len(faults) - 1), []).append(group)
    return list(by_fault.values())


def _find_doubt(results: Sequence[Result], *, is_read_back: bool) -> str:
    """Return why a run without a counted loss may have lost writes, or an empty string."""
    able = [result for result in results if _can_see_loss(result.checker)]
    if not able:
        return "no checker of this workload looks for lost writes"
    # Only a checker that accounts for each acknowledged write can tell a loss from other violations.
    is_counted = any("acknowledged" in result.measures for result in able)
    for anomaly in (anomaly for result in able for anomaly in result.anomalies):
        is_loss = get_anomaly_definition(anomaly.name).loss and anomaly.name not in SYMPTOM_OF
        is_permitted = anomaly.allowed and not is_accepted(anomaly)
        if is_loss or anomaly.name == "unseen" or not (is_counted or is_permitted):
            return f"{anomaly.name} does not show how many writes were lost, if any"
    if not is_read_back:
        return "the final reads did not finish"
    undecided = (result.checker for result in able if result.verdict is Verdict.UNKNOWN)
    return next((f"the checker {name} reached no verdict" for name in undecided), "")


def _can_see_loss(checker: str) -> bool:
    if checker not in registry.list_names("checkers"):
        return False
    rows = map(get_anomaly_definition, registry.load("checkers", checker).anomalies)
    return any(row.loss or Cause.GONE in row.causes for row in rows)
