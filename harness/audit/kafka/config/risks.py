"""Finds the known ways to lose data that the settings of a topic and its producer do not show."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from ....api.errors import make_unknown_name_error
from ...files.deletion import find_deletion_risks
from ...model import Origin, Risk, RiskName
from .cluster import Cluster
from .defaults import (
    ELR,
    LOG_DIRS,
    MIN_ISR,
    OFFSET_RESET,
    OFFSETS_REPLICATION,
    REPLICATION,
    RETENTION_BYTES,
    RETENTION_MS,
    TRANSACTIONS_MIN_ISR,
    TRANSACTIONS_REPLICATION,
    UNCLEAN,
    VOTERS,
)
from .document import TRANSACTIONS_TOPIC
from .precedence import Resolution
from .purposes import find_cleanup_risk
from .storage import find_storage_risks
from .strength import SCALES, rank
from .unread import KAFKA

LAST_REPLICA_LIMIT = (
    "Without eligible leader replicas, even 3 replicas with min.insync.replicas=2 and acks=all have "
    "a known limit (KIP-966): a leader that is the last in-sync replica and then loses power or "
    "its disk is elected again, and its followers drop the records that it lacks. This is unlikely, "
    "because all followers must first fall behind for replica.lag.time.max.ms (30 s by default), "
    "and the leader must lose data before one of them catches up"
)
LAST_REPLICA_ADVICE = (
    "No setting of this version removes the limit. Upgrade to Kafka 4.0 or later in KRaft "
    "mode and enable eligible leader replicas. Until then, alert on UnderMinIsrPartitionCount, "
    "and do not restart a broker that has lost data while it is the only in-sync replica of a partition"
)


def list_risks(resolution: Resolution, cluster: Cluster, current: Mapping[str, str]) -> list[Risk]:
    """Return the first finding of each kind of risk.

    Raises `UserError` if `--accept` names an unknown risk.
    """
    accepted = resolution.files.options.accepted
    names = [name.value for name in RiskName]
    for name in accepted:
        if name not in names:
            raise make_unknown_name_error("risk", name, names)
    found: dict[str, Risk] = {}
    for risk in (
        *_find_in_documents(resolution),
        *find_storage_risks(resolution),
        *find_deletion_risks(resolution.files.sources.values(), KAFKA, resolution.files.ignored),
        *filter(None, [find_cleanup_risk(resolution.files, resolution.topic, resolution.values)]),
        *_find_in_settings(resolution, cluster, current),
    ):
        found.setdefault(risk.name, replace(risk, accepted=risk.name in accepted))
    return list(found.values())


def _find_in_documents(resolution: Resolution) -> Iterator[Risk]:
    for document in resolution.files.documents:
        yield from document.risks
        for partition in document.partitions.get(resolution.topic or "", ()):
            if partition.is_shrunk:
                yield Risk(
                    RiskName.SHRUNK_ISR,
                    partition.origin,
                    f"partition {partition.number} of {resolution.topic} has "
                    f"{len(partition.isr)} of {len(partition.replicas)} replicas in sync, "
                    "so its latest records may have only one copy",
                    "Bring the other replicas back in sync",
                )


def _find_in_settings(resolution: Resolution, cluster: Cluster, current: Mapping[str, str]) -> Iterator[Risk]:
    values = resolution.values
    documents = resolution.files.documents

    def is_weak(name: str) -> bool:
        return not rank(name, current[name])

    # With one broker, the loss of its disk already covers the next three.
    replicas = str(min(3, cluster.brokers))
    if cluster.brokers > 1 and is_weak(OFFSETS_REPLICATION):
        yield Risk(
            RiskName.OFFSETS_REPLICATION,
            values[OFFSETS_REPLICATION].origin,
            "committed offsets have one replica, so one lost disk resets consumer groups",
            f"Give __consumer_offsets {replicas} replicas",
            {OFFSETS_REPLICATION: replicas},
        )
    uses_transactions = (
        values["transactional.id"].text
        or resolution.files.programs.exactly_once
        or any(TRANSACTIONS_TOPIC in document.partitions for document in documents)
    )
    if cluster.brokers > 1 and uses_transactions and is_weak(TRANSACTIONS_REPLICATION):
        yield Risk(
            RiskName.TRANSACTION_LOG_REPLICATION,
            values[TRANSACTIONS_REPLICATION].origin,
            "the transaction log has one replica, "
            "so one lost disk can leave a committed transaction unfinished",
            f"Give {TRANSACTIONS_TOPIC} {replicas} replicas",
            {
                TRANSACTIONS_REPLICATION: replicas,
                **({TRANSACTIONS_MIN_ISR: "2"} if is_weak(TRANSACTIONS_MIN_ISR) else {}),
            },
        )
    if cluster.brokers > 1 and uses_transactions and is_weak(TRANSACTIONS_MIN_ISR):
        yield Risk(
            RiskName.TRANSACTION_LOG_REPLICATION,
            values[TRANSACTIONS_MIN_ISR].origin,
            "the transaction log accepts a commit on one replica, "
            "so one lost disk can leave a committed transaction unfinished",
            f"Set {TRANSACTIONS_MIN_ISR}=2, and min.insync.replicas=2 on {TRANSACTIONS_TOPIC} if it exists",
            {TRANSACTIONS_MIN_ISR: "2"},
        )
    if cluster.brokers > 1 and cluster.controllers == 1:
        yield Risk(
            RiskName.SINGLE_CONTROLLER,
            cluster.controllers_origin,
            "one controller holds the only copy of the cluster's metadata",
            "Run three controllers",
        )
    if is_weak(OFFSET_RESET):
        yield Risk(
            RiskName.OFFSET_RESET,
            values[OFFSET_RESET].origin,
            "with auto.offset.reset=latest, a consumer skips the records of a partition for which its "
            "group has no committed offset",
            "Set auto.offset.reset=earliest",
            {OFFSET_RESET: "earliest"},
        )
    if is_weak(ELR) and min(int(values[REPLICATION]), int(values[MIN_ISR])) > 1:
        yield Risk(
            RiskName.LAST_REPLICA,
            Origin(source=cluster.without_elr or "--set"),
            LAST_REPLICA_LIMIT,
            "Enable eligible leader replicas" if cluster.supports_elr else LAST_REPLICA_ADVICE,
            {ELR: "1"} if cluster.supports_elr else {},
        )
    if is_weak(UNCLEAN) and int(values[REPLICATION]) > 1:
        yield Risk(
            RiskName.UNCLEAN_ELECTION,
            values[UNCLEAN].origin,
            "if the last in-sync replica fails, a replica that lacks acknowledged "
            "records can become the leader",
            f"Set {UNCLEAN}=false",
            {UNCLEAN: "false"},
        )
    for name, unit in ((RETENTION_MS, "ms"), (RETENTION_BYTES, "bytes per partition")):
        if is_weak(name):
            yield Risk(
                RiskName.SHORT_RETENTION,
                values[name].origin,
                f"records are deleted after {current[name]} {unit}, even if no consumer has read them",
                f"Raise {name.removeprefix('log.')} to cover the longest outage of a consumer",
            )


def list_current_values(resolution: Resolution, cluster: Cluster) -> dict[str, str]:
    """Return the value that the audit takes for each setting that can decide whether data is lost."""
    files = resolution.files
    current = {name: value.text for name, value in resolution.values.items()}
    current[ELR] = "0" if cluster.without_elr else "1"
    # Whether a directory is safe depends on the mounts, so an unresolved one always counts.
    current[LOG_DIRS] = ""
    if 1 in (cluster.brokers, cluster.controllers):
        current[VOTERS] = SCALES[VOTERS].weakest
    if not files.has_consumer():
        current[OFFSET_RESET] = "earliest"
    if "delete" not in current["log.cleanup.policy"]:
        current[RETENTION_MS] = current[RETENTION_BYTES] = "-1"
    return current
