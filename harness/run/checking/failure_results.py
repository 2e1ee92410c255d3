"""Turns the evidence of crashes, failed recoveries, stalls and inconsistent storage into checker results."""

from __future__ import annotations

from collections.abc import Collection, Sequence

import msgspec

from ...api.failures import CHECKERS, IMPOSSIBLE_REPLY, SIGNATURE, STALL, Failure, is_accepted
from ...api.history.history import History
from ...api.results import Anomaly, Result, TimelineEntry, Verdict
from ...api.scenarios import SCENARIOS_KEY
from ...histories.analysis.fault_intervals import find_fault_intervals
from ...histories.analysis.timeline import fault_entries
from ..recording import CLIENT_ERROR, Problem

MAX_FAULTS_SHOWN = 5


def to_anomaly(failure: Failure, history: History, accepted: Collection[str] = ()) -> Anomaly:
    """Return the anomaly that a failure proves, with the faults before it as its timeline."""
    before = [fault for fault in find_fault_intervals(history) if fault.start <= failure.time]
    # The last fault on the node itself is the likeliest cause, however long ago it was.
    own = [fault for fault in before if failure.node in fault.targets][-1:]
    shown = list(dict.fromkeys(fault.index for fault in (*own, *reversed(before))))[:MAX_FAULTS_SHOWN]
    faults = [fault for fault in before if fault.index in shown]
    steps = [each.moment for each in fault_entries(faults, 0, failure.time)]
    steps = sorted((step for step in steps if step.time <= failure.time), key=lambda step: step.time)
    last = next(
        (op.index for op in reversed(history.ops) if op.time <= failure.time and not op.is_fault), None
    )
    places = {SCENARIOS_KEY: {failure.scenario: 1}} if failure.scenario else {}
    return Anomaly(
        name=failure.kind,
        summary=failure.describe(),
        ops=(() if last is None else (last,)) if failure.ops is None else failure.ops,
        blame=failure.blame,
        where=failure.node or None,
        faults=tuple(fault.index for fault in faults),
        story=(
            *steps,
            *(TimelineEntry(failure.time, line) for line in failure.steps),
            TimelineEntry(failure.time, failure.summary, node=failure.node or None),
        ),
        allowed=is_accepted(failure.signature, accepted),
        data={SIGNATURE: failure.signature, **places},
    )


def review_stalls(
    failures: Sequence[Failure], problems: Sequence[Problem], accepted: Collection[str]
) -> Sequence[Failure]:
    """Return the failures, without blame for a stall that the clients' own reports can explain."""
    if any(problem.code == CLIENT_ERROR for problem in problems):
        reason = {"doubt": "the client's exception may have caused that"}
    elif any(
        each.kind == IMPOSSIBLE_REPLY and not (each.may_be_symptom or is_accepted(each.signature, accepted))
        for each in failures
    ):
        reason = {"excuse": "this may follow from the impossible replies"}
    else:
        return failures
    return [msgspec.structs.replace(each, **reason) if each.kind == STALL else each for each in failures]


def add_failures(
    results: Sequence[Result], failures: Sequence[Failure], history: History, accepted: Collection[str] = ()
) -> list[Result]:
    """Return the results with one anomaly for each signature among the proven failures."""
    alike: dict[str, list[Failure]] = {}
    for failure in sorted(failures, key=lambda failure: failure.time):
        if not (failure.doubt or failure.excuse):
            alike.setdefault(failure.signature, []).append(failure)
    merged = list(results)
    for first, *others in alike.values():
        anomaly = msgspec.structs.replace(to_anomaly(first, history, accepted), affected=1 + len(others))
        checker = first.checker or CHECKERS.get(first.kind, "liveness")
        if all(result.checker != checker for result in merged):
            merged.append(Result(checker=checker, verdict=Verdict.VALID))
        merged = [_add_anomaly(each, anomaly) if each.checker == checker else each for each in merged]
        if anomaly.name == IMPOSSIBLE_REPLY and not anomaly.allowed:
            merged = [_without_isolation_summary(each) for each in merged]
    return merged


def _without_isolation_summary(result: Result) -> Result:
    """Remove the claim that the history fits a model, because the history lacks the impossible reads."""
    if result.checker != "elle" or result.verdict is Verdict.INVALID:
        return result
    return msgspec.structs.replace(result, measures={k: v for k, v in result.measures.items() if k != "told"})


def _add_anomaly(result: Result, anomaly: Anomaly) -> Result:
    result = msgspec.structs.replace(result, anomalies=(*result.anomalies, anomaly))
    if anomaly.allowed:
        return result
    return msgspec.structs.replace(result, verdict=Verdict.INVALID, reason=None, thin=False)
