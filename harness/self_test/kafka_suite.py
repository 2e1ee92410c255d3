"""The suite of `chaos client`: one ordinary run for each guarantee of a Kafka client.

Each run has a fixed schedule, so that a result does not depend on which faults a seed draws. Where a guarantee
concerns one side, the other side is chaos's own client. Only guarantees that involve replication get three brokers.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Literal

import msgspec

from ..api.error_response import ERROR_RESPONSE
from ..api.history.history import History
from ..api.history.ops import Op
from ..api.results import Verdict
from ..api.schedule import Fault, Schedule
from ..api.spec import Spec
from ..run.execute import Outcome

Status = Literal["pass", "fail", "unknown", "unsupported"]
Finding = tuple[Status, str]

RECOVERY_S = 15
"""How long after the last fault a client may still fail. It is above the longest backoff of common libraries."""
CATCH_UP_S = 5
COMMON: Mapping[str, Any] = {
    # An operation must outlast the library's own timeout, or chaos would replace the client before it reports.
    "op.timeout.ms": 20_000,
    "delivery.timeout.ms": 6_000,
    "transaction.timeout.ms": 8_000,
}
ONE_BROKER: Mapping[str, Any] = {"replication.factor": 1, "min.insync.replicas": 1}
NOT_IDEMPOTENT = frozenset({"duplicate", "nonmonotonic-send", "int-nonmonotonic-send"})


class Guarantee(msgspec.Struct, frozen=True, kw_only=True):
    """A property of a client, and the run that tests it. Any anomaly that is not `tolerated` violates it.

    `inspect` looks for what the workload's checkers do not.
    """

    description: str
    workload: str
    role: str
    clients: int
    seconds: int
    needs: frozenset[str] = frozenset({"log"})
    brokers: int = 1
    faults: tuple[Fault, ...] = ()
    settings: Mapping[str, Any] = {}
    tolerated: frozenset[str] = frozenset()
    inspect: Callable[[Outcome, History], Finding | None] | None = None


def _fault(kind: str, selector: str, at_s: float, for_s: float, **params: Any) -> Fault:
    return Fault(
        at_ms=int(at_s * 1000), kind=kind, selector=selector, duration_ms=int(for_s * 1000), params=params
    )


def _errors(at_s: float, for_s: float, **params: Any) -> Fault:
    return _fault(ERROR_RESPONSE, "brokers", at_s, for_s, **params)


def _list_completions(outcome: Outcome, history: History) -> list[Op]:
    phases = outcome.result.phases
    end_ns = (phases and phases.healed_ns) or 0
    return [op for op in history if op.type != "invoke" and not op.is_fault and op.time <= end_ns]


def _require_failed_send(outcome: Outcome, history: History) -> Finding | None:
    sends = [op for op in _list_completions(outcome, history) if op.f == "send"]
    if any(op.type != "ok" and op.error != "timeout" for op in sends):
        return None
    return "unknown", "no send reported an error, so the handling of errors was not tested"


def _require_recovery(outcome: Outcome, history: History) -> Finding | None:
    """Require that no operation fails or hangs long after the faults, and that every consumer catches up."""
    spec, phases = outcome.spec, outcome.result.phases
    if phases is None or phases.main_end_ns is None:
        return None
    healed_ns = max((op.time for op in history if op.is_fault and op.time < phases.main_end_ns), default=0)
    due_ns, completions = healed_ns + RECOVERY_S * 10**9, _list_completions(outcome, history)
    if due_ns > phases.main_end_ns:
        return "unknown", f"the run ended less than {RECOVERY_S} s after its last fault"
    for op in completions:
        if op.type != "ok" and op.time > due_ns and op.f in ("send", "poll"):
            return (
                "fail",
                f"a {op.f} failed {(op.time - healed_ns) / 1e9:.0f} s after the last fault: {op.error}",
            )
    old_ns = phases.main_end_ns - CATCH_UP_S * 10**9
    sent = {op.key: op.value for op in completions if op.f == "send" and op.type == "ok" and op.time < old_ns}
    polls = [op for op in completions if op.f == "poll" and op.type == "ok"]
    for slot in range(1, spec.concurrency, 2):
        seen = {
            record[2] for op in polls if int(op.process) % spec.concurrency == slot for record in op.value
        }
        for partition in sorted(key for key, value in sent.items() if value not in seen):
            return "fail", f"client-{slot} had not caught up with {partition} when the run ended"
    return None


TRANSACTIONS = frozenset({"log-transactions"})
GUARANTEES: Mapping[str, Guarantee] = {
    "acks": Guarantee(
        description="With acks=all and no idempotence, an acknowledged record survives the loss of its leader",
        workload="produce",
        role="producer",
        clients=2,
        seconds=14,
        brokers=3,
        faults=(_fault("partition", "leader(orders/0)", 5, 7),),
        settings={"enable.idempotence": False, "produce.partitions": 1},
        tolerated=NOT_IDEMPOTENT,
    ),
    "idempotence": Guarantee(
        description="Retries after errors and lost responses lose, repeat and reorder nothing",
        workload="produce",
        role="producer",
        clients=4,
        seconds=20,
        faults=(
            _errors(3, 9, request="Produce", share=0.25),
            _fault("partition", "b1", 13, 4, shape="clients", direction="out"),
        ),
        settings={"produce.batch.records": 20, "batch.size": 200, "max.in.flight.requests.per.connection": 5},
    ),
    "read-committed": Guarantee(
        description="read_committed hides aborted and open transactions, and skips nothing else",
        workload="txn",
        role="consumer",
        clients=3,
        seconds=12,
        settings={"txn.abort.probability": 0.3, "txn.crash.probability": 0.01, "txn.stall.probability": 0.0},
    ),
    "atomicity": Guarantee(
        description="A committed transaction is complete and an aborted one is invisible, despite errors",
        workload="txn",
        role="producer",
        clients=3,
        seconds=16,
        needs=TRANSACTIONS,
        faults=(_errors(5, 9, share=0.15),),
        settings={"txn.abort.probability": 0.2, "txn.crash.probability": 0.0, "txn.stall.probability": 0.0},
    ),
    "fencing": Guarantee(
        description="A pipeline that was replaced while it stalled cannot commit",
        workload="eos",
        role="both",
        clients=4,
        seconds=20,
        needs=frozenset({"transactional-offsets", "groups"}),
        settings={"eos.stall.probability": 0.3, "eos.crash.probability": 0.0, "eos.partitions": 2},
    ),
    "rebalances": Guarantee(
        description="While members pause, get errors and are replaced, each record is committed exactly once",
        workload="queue",
        role="consumer",
        clients=4,
        seconds=20,
        needs=frozenset({"groups"}),
        faults=(
            _errors(5, 3, request="OffsetCommit", share=0.2),
            # A kill would leave a commit of an unknown record, and with it an unknown verdict.
            _fault("pause", "client-1", 9, 8),
        ),
    ),
    "failures": Guarantee(
        description="A send that fails permanently, or outlasts the retries, is reported as failed",
        workload="produce",
        role="producer",
        clients=2,
        seconds=18,
        faults=(
            _errors(4, 2, request="Produce", error="MESSAGE_TOO_LARGE"),
            _errors(7, 9, request="Produce", when="before"),
        ),
        tolerated=NOT_IDEMPOTENT,
        inspect=_require_failed_send,
    ),
    "recovery": Guarantee(
        description=f"Producers and consumers work again within {RECOVERY_S} s of a restart of all brokers",
        workload="produce",
        role="both",
        clients=2,
        seconds=36,
        faults=(_fault("kill", "brokers", 6, 1),),
        tolerated=NOT_IDEMPOTENT,
        inspect=_require_recovery,
    ),
}


def build_spec(
    guarantee: Guarantee, driver: str, system: str, settings: Mapping[str, Any], seed: int = 0
) -> Spec:
    """Return the run that tests the guarantee. `settings` override the suite's."""
    replication = ONE_BROKER if guarantee.brokers == 1 else {}
    return Spec(
        system=system,
        workload=guarantee.workload,
        backend="local",
        nodes=guarantee.brokers,
        concurrency=guarantee.clients,
        time_limit_ms=guarantee.seconds * 1000,
        seed=seed,
        settings={**COMMON, **replication, "driver.role": guarantee.role, **guarantee.settings, **settings},
        schedule=Schedule(guarantee.faults) if guarantee.faults else None,
        driver=driver,
    )


def check_outcome(guarantee: Guarantee, outcome: Outcome) -> Finding:
    result = outcome.result
    if violations := [a for a in result.anomalies if a.name not in guarantee.tolerated]:
        return "fail", ", ".join(dict.fromkeys(anomaly.name for anomaly in violations))
    assert outcome.history is not None
    if guarantee.inspect is not None and (finding := guarantee.inspect(outcome, outcome.history)):
        return finding
    # Tolerated anomalies make the verdict `invalid`, which hides the reasons for `unknown`.
    undecided = [each.reason for each in result.results if each.verdict is Verdict.UNKNOWN]
    if result.verdict is Verdict.UNKNOWN or result.problems or undecided:
        reasons = (result.reason, *(problem.reason for problem in result.problems), *undecided)
        return "unknown", next(filter(None, reasons), "")
    return "pass", ""
