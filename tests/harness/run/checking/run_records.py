"""Builders of the histories, results and failures from which a verdict is derived. Times are in seconds."""

from chaos_harness.harness.api.failures import Failure
from chaos_harness.harness.api.history.history import History
from chaos_harness.harness.api.history.ops import NEMESIS, Op
from chaos_harness.harness.api.results import Anomaly, Result, Verdict

SECOND = 10**9
VALID, INVALID, UNKNOWN = Verdict.VALID, Verdict.INVALID, Verdict.UNKNOWN


def call(f, start, end=None, outcome="ok", *, process=0, key=None, value=None, error=None, **extra):
    """Return the events of a client's operation. With `outcome=None`, it never completes."""
    fields = {"process": process, "f": f, "key": key, "value": value, "extra": extra}
    done = (start + 0.01 if end is None else end, {**fields, "type": outcome, "error": error})
    return [(start, {**fields, "type": "invoke"}), *([done] if outcome else [])]


def calls(count, f="write", start=0, outcome="ok", seconds=0.01, **fields):
    """Return the events of one operation each tenth of a second, each from a process of its own."""
    times = (start + number / 10 for number in range(count))
    return [
        event
        for at in times
        for event in call(f, at, at + seconds, outcome, **{"process": round(at * 1000), **fields})
    ]


def act(number, f, at, outcome="ok", *, targets=("n1",), took=0.1, **value):
    """Return the events of one action of the nemesis, which starts or heals the fault with this number."""
    value = {"fault": number, "targets": list(targets), "verified": True, **value}
    fields = {"process": NEMESIS, "f": f, "value": value}
    return [(at, {**fields, "type": "invoke"}), (at + took, {**fields, "type": outcome})]


def build(*parts):
    events = sorted((event for part in parts for event in part), key=lambda event: event[0])
    return History([Op(index=n, time=round(at * SECOND), **fields) for n, (at, fields) in enumerate(events)])


def anomaly(name="duplicate", ops=(), **fields):
    return Anomaly(name=name, summary="", ops=ops, **fields)


def result(*anomalies, checker="log", verdict=None, **fields):
    is_violated = not all(each.allowed for each in anomalies)
    verdict = verdict or (INVALID if is_violated else VALID)
    return Result(checker=checker, verdict=verdict, anomalies=anomalies, **fields)


def failure(kind="crash", at=5, **fields):
    return Failure(**{"kind": kind, "node": "n1", "time": at * SECOND, "summary": kind} | fields)
