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
from ..api.results import Verdict
from ..api.schedule import Fault, Schedule
from ..api.spec import Spec
from ..run.execute import Outcome
from .kafka_progress import RECOVERY_S, are_commits_behind, list_quiet_periods, list_stalls
from .kafka_zombies import list_zombies

Status = Literal["pass", "fail", "unknown", "unsupported"]
Finding = tuple[Status, str]

COMMON: Mapping[str, Any] = {
    # An operation must outlast the library's own timeout, or chaos would replace the client before it reports.
    "op.timeout.ms": 20_000,
    "delivery.timeout.ms": 6_000,
    "transaction.timeout.ms": 8_000,
    "final.timeout.ms": 60_000,
}
ONE_BROKER: Mapping[str, Any] = {"replication.factor": 1, "min.insync.replicas": 1}
PATIENT: Mapping[str, Any] = {"op.timeout.ms": 35_000, "driver.resend.ms": 30_000}
"""Keeps a client that hangs or reports errors until a quiet period has ended, because a new one would recover."""
NO_CRASHES: Mapping[str, Any] = {"txn.crash.probability": 0.0, "txn.stall.probability": 0.0}
FOREVER_S = 60
NOT_IDEMPOTENT = frozenset({"duplicate", "nonmonotonic-send", "int-nonmonotonic-send"})


class Guarantee(msgspec.Struct, frozen=True, kw_only=True):
    """A property of a client, and the run that tests it. Any anomaly that is not `tolerated` violates it.

    `inspect` looks for what the workload's checkers do not. The faults leave `quiet_periods`, at the end of which
    all clients must work again.
    """

    description: str
    workload: str
    role: str
    clients: int
    seconds: int
    needs: frozenset[str] = frozenset({"log"})
    brokers: int = 1
    rate: float = 0.0
    faults: tuple[Fault, ...] = ()
    quiet_periods: int = 0
    settings: Mapping[str, Any] = {}
    tolerated: frozenset[str] = frozenset()
    inspect: Callable[[Outcome, History], Finding | None] | None = None


def _fault(kind: str, selector: str, at_s: float, for_s: float, **params: Any) -> Fault:
    return Fault(
        at_ms=int(at_s * 1000), kind=kind, selector=selector, duration_ms=int(for_s * 1000), params=params
    )


def _errors(at_s: float, for_s: float, **params: Any) -> Fault:
    return _fault(ERROR_RESPONSE, "brokers", at_s, for_s, **params)


def _cut_clients(at_s: float, for_s: float, **params: Any) -> Fault:
    return _fault("partition", "brokers", at_s, for_s, shape="clients", **params)


def _require_failed_send(outcome: Outcome, history: History) -> Finding | None:
    if any(op.f == "send" and op.type in ("fail", "info") and op.error != "timeout" for op in history):
        return None
    return "unknown", "no send reported an error, so the handling of errors was not tested"


def _require_stored_commits(outcome: Outcome, history: History) -> Finding | None:
    if are_commits_behind(list(history)):
        return "fail", "the group's offsets are behind the records that the library reported as committed"
    return None


def _require_fenced_zombies(outcome: Outcome, history: History) -> Finding | None:
    zombies = list_zombies(history, outcome.spec.config["transaction.timeout.ms"])
    if any(op.type == "ok" for op in zombies):
        return "fail", "a pipeline committed after its successor had started"
    return (
        None if zombies else ("unknown", "no stalled pipeline was replaced in time, so none had to be fenced")
    )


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
        seconds=26,
        faults=(
            # The latency keeps requests in flight, so that a reset loses their responses.
            _fault("slow", "brokers", 1, 24, latency_ms=15, to="clients"),
            _errors(2, 8, request="Produce", share=0.25),
            *(_cut_clients(at_s, 0.1, how="reject") for at_s in (12, 13.5, 15, 16.5, 18)),
            _cut_clients(20, 4, direction="out"),
        ),
        settings={
            "produce.batch.records": 20,
            "driver.send.interval.ms": 10,
            "batch.size": 200,
            "max.in.flight.requests.per.connection": 5,
        },
    ),
    "read-committed": Guarantee(
        description="read_committed hides aborted and open transactions, and skips nothing else",
        workload="txn",
        role="consumer",
        clients=4,
        seconds=22,
        rate=15,
        # A paused transaction holds the consumers back. Small fetches then split the backlog at any batch, so that
        # some contain only markers or aborted records.
        faults=(_fault("pause", "client-0", 3, 3),),
        quiet_periods=1,
        settings={
            **NO_CRASHES,
            "txn.abort.probability": 0.4,
            "txn.partitions": 2,
            "txn.length": 6,
            "max.partition.fetch.bytes": 300,
        },
    ),
    "atomicity": Guarantee(
        description="A committed transaction is complete and an aborted one is invisible, despite errors",
        workload="txn",
        role="producer",
        clients=3,
        seconds=16,
        needs=TRANSACTIONS,
        faults=(_errors(5, 9, share=0.15),),
        settings={**NO_CRASHES, "txn.abort.probability": 0.2},
    ),
    "fencing": Guarantee(
        description="A pipeline that was replaced while it stalled cannot commit",
        workload="eos",
        role="both",
        clients=8,  # three are spares, which take over from stalled pipelines
        seconds=24,
        needs=frozenset({"transactional-offsets", "groups"}),
        settings={"eos.stall.probability": 0.2, "eos.crash.probability": 0.0, "eos.partitions": 2},
        inspect=_require_fenced_zombies,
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
        inspect=_require_stored_commits,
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
        description=f"Producers and consumers work again within {RECOVERY_S} s of an outage or a restart",
        workload="produce",
        role="both",
        clients=2,
        seconds=48,
        rate=15,
        faults=(_errors(3, 8, request="Produce"), _fault("kill", "brokers", 28, 1)),
        quiet_periods=2,
        settings={**PATIENT, "produce.batch.records": 3},
        tolerated=NOT_IDEMPOTENT,
    ),
    "failover": Guarantee(
        description="Producers and consumers follow a leader that moves, or that is lost for good",
        workload="produce",
        role="both",
        clients=2,
        seconds=34,
        brokers=3,
        rate=20,
        faults=(_fault("stop", "leader(orders/0)", 3, 1), _fault("kill", "leader(orders/0)", 13, FOREVER_S)),
        quiet_periods=1,
        settings=PATIENT,
        tolerated=NOT_IDEMPOTENT,
    ),
    "transaction-recovery": Guarantee(
        description="Transactions commit again after an outage, and after the loss of their coordinator",
        workload="txn",
        role="producer",
        clients=3,
        seconds=50,
        needs=TRANSACTIONS,
        brokers=3,
        rate=8,
        faults=(_errors(4, 8, request="Produce"), _fault("kill", "coordinator(txn-0)", 29, FOREVER_S)),
        quiet_periods=2,
        settings={**PATIENT, **NO_CRASHES},
    ),
    "group-recovery": Guarantee(
        description="A group reads all partitions again after its sessions expire, and after the loss of its coordinator",
        workload="queue",
        role="consumer",
        clients=4,
        seconds=56,
        needs=frozenset({"groups"}),
        brokers=3,
        rate=12,
        faults=(
            _cut_clients(7, 8, how="reject"),
            _fault("kill", "group-coordinator(workers)", 34, FOREVER_S),
        ),
        quiet_periods=2,
        settings=PATIENT,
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
        rate=guarantee.rate,
        time_limit_ms=guarantee.seconds * 1000,
        seed=seed,
        settings={**COMMON, **replication, "driver.role": guarantee.role, **guarantee.settings, **settings},
        schedule=Schedule(guarantee.faults) if guarantee.faults else None,
        driver=driver,
    )


def list_violations(guarantee: Guarantee, outcome: Outcome) -> tuple[str, ...]:
    """Return the names of the run's anomalies that the guarantee does not tolerate."""
    names = dict.fromkeys(anomaly.name for anomaly in outcome.result.anomalies)
    return tuple(name for name in names if name not in guarantee.tolerated)


def check_outcome(guarantee: Guarantee, outcome: Outcome) -> Finding:
    result = outcome.result
    if violations := list_violations(guarantee, outcome):
        return "fail", ", ".join(violations)
    assert outcome.history is not None
    if guarantee.inspect is not None and (finding := guarantee.inspect(outcome, outcome.history)):
        return finding
    if guarantee.quiet_periods and (finding := _check_progress(guarantee, outcome, outcome.history)):
        return finding
    # Tolerated anomalies make the verdict `invalid`, which hides the reasons for `unknown`.
    undecided = [each.reason for each in result.results if each.verdict is Verdict.UNKNOWN]
    if result.verdict is Verdict.UNKNOWN or result.problems or undecided:
        reasons = (result.reason, *(problem.reason for problem in result.problems), *undecided)
        return "unknown", next(filter(None, reasons), "")
    return "pass", ""


def _check_progress(guarantee: Guarantee, outcome: Outcome, history: History) -> Finding | None:
    spec, phases = outcome.spec, outcome.result.phases
    if phases is None or phases.main_ns is None or phases.main_end_ns is None:
        return None
    operations = list(history)
    end_ns = min(phases.main_end_ns, phases.main_ns + spec.time_limit_ms * 1_000_000)
    periods = list_quiet_periods(operations, end_ns)
    for period in periods:
        for stall in list_stalls(operations, period, spec.concurrency):
            return "fail", stall
    if len(periods) < guarantee.quiet_periods:
        return "unknown", f"a fault took so long that the clients had less than {RECOVERY_S} s to recover"
    return None
