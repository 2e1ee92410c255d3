"""Determines the number of brokers and controllers, and the version of Kafka, from the files."""

from __future__ import annotations

from dataclasses import dataclass

from ...api.errors import UserError
from .defaults import REPLICATION
from .document import NodeGroup
from .precedence import Resolution

USUAL_BROKERS = 3
FIRST_VERSION_WITH_ELR = (4, 1)


@dataclass(frozen=True)
class Cluster:
    brokers: int
    evidence: str
    """Where the number of brokers comes from."""
    controllers: int | None
    combined: bool
    without_elr: str | None
    """Why the cluster has no eligible leader replicas (KIP-966), or None if it has them."""


def infer_cluster(resolution: Resolution) -> Cluster:
    groups = _list_declared_kafka_node_groups(resolution)
    voters = [
        voter for voter in resolution.values["controller.quorum.voters"].text.split(",") if "@" in voter
    ]
    roles = resolution.values["process.roles"].text
    combined = any(group.is_broker and group.is_controller for group in groups) or (
        "broker" in roles and "controller" in roles
    )
    controllers = len(voters) or sum(group.count for group in groups if group.is_controller) or None
    brokers, evidence = _count_brokers(resolution, groups, len(voters) if combined else 0)
    return Cluster(
        brokers,
        evidence,
        controllers,
        combined,
        _explain_missing_elr(resolution),
    )


def _list_declared_kafka_node_groups(resolution: Resolution) -> list[NodeGroup]:
    by_name: dict[str, NodeGroup] = {}
    resources = []
    service = resolution.files.options.service
    for document in resolution.files.documents:
        if document.format == "compose":
            by_name |= {group.name: group for group in document.node_groups if group.name not in by_name}
        else:
            resources += document.node_groups
    if resources:
        cluster = service if any(group.name == service for group in resources) else resources[0].name
        resources = [group for group in resources if group.name == cluster]
    # Strimzi ignores the replicas of a Kafka resource that has node pools.
    return [group for group in resources if group.is_pool] or resources or list(by_name.values())


def _count_brokers(resolution: Resolution, groups: list[NodeGroup], combined_voters: int) -> tuple[int, str]:
    files = resolution.files
    if files.options.brokers is not None:
        if files.options.brokers < 1:
            raise UserError(f"--brokers {files.options.brokers}: expected at least 1")
        return files.options.brokers, "given"
    if declared := sum(group.count for group in groups if group.is_broker):
        return declared, f"declared in {next(group for group in groups if group.is_broker).origin}"
    ids = {broker for document in files.documents for broker in document.broker_ids}
    lower_bounds = (
        (len(ids), "the broker IDs in the files"),
        (combined_voters, f"the voters in {resolution.values['controller.quorum.voters'].origin}"),
        (
            USUAL_BROKERS,
            "the audit assumes the smallest usual number of brokers, because the files do not list all brokers",
        ),
        (int(resolution.values[REPLICATION]), "the replication factor"),
    )
    return max(lower_bounds, key=lambda bound: bound[0])


def _explain_missing_elr(resolution: Resolution) -> str | None:
    for document in resolution.files.documents:
        if document.version is not None and document.version[0] < FIRST_VERSION_WITH_ELR:
            (major, minor), origin = document.version
            return f"{origin} names Kafka {major}.{minor}"
        for entry in document.entries:
            if entry.name == "zookeeper.connect":
                return f"{entry.origin} uses ZooKeeper"
    return None
