"""One-line descriptions of the protocol and the consistency guarantee of a quorum store configuration."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from .replication import Replication


def quorums_overlap(config: Mapping[str, Any]) -> bool:
    """Return True if every read includes a replica that acknowledged each earlier write."""
    return Replication.from_config(config).levels_overlap(
        str(config["read.quorum"]),
        str(config["write.quorum"]),
        client_datacenter="" if config["client.remote.failover"] else str(config["client.datacenter"]),
    )


def describe_model(config: Mapping[str, Any]) -> str:
    """Name the protocol. Otherwise a pass under clock skew would read as a statement about Cassandra."""
    protocol = {"abd": "ABD", "raft": "Raft"}.get(config.get("conflict", "abd"))
    if protocol is None:
        return "a Dynamo-style store; in its registers the last write wins, as in Cassandra"
    return f"a Dynamo-style store; its registers use {protocol}, which unlike Cassandra ignores clocks"


def describe_guarantee(config: Mapping[str, Any]) -> str:
    lasting = "" if config["commitlog.sync"] == "batch" else "; a power loss drops unsynced writes"
    if lasting and config["commitlog.buffer.ms"]:
        lasting = "; a crash or a power loss drops a node's latest writes"
    if config.get("counter.style") == "native":
        return f"the replicas of a counter merge their increments, and converge{lasting}"
    if config["conflict"] == "raft":
        return (
            "every register is linearizable, compare-and-set included, "
            "because each key range is replicated by consensus"
        )
    if str(config["write.quorum"]).upper() == "ANY":
        return (
            "an acknowledged write may exist only as a hint "
            f"(a copy held for a replica that is down){lasting}"
        )
    if config["sloppy.quorum"]:
        return (
            "writes survive, but a read may miss them until they are handed off from a fallback node to "
            f"the key's replicas{lasting}"
        )
    if not quorums_overlap(config):
        return f"replicas converge; reads may be stale, updates may be lost{lasting}"
    if config["conflict"] == "abd":
        return (
            "every register is linearizable, regardless of clock skew; "
            f"read-modify-write is not atomic{lasting}"
        )
    if config["read.repair"] in ("blocking", "contacted"):
        return (
            "reads are monotonic; linearizable only with perfect clocks; "
            f"read-modify-write is not atomic{lasting}"
        )
    return f"a read sees the latest completed write if clocks agree, but reads are not monotonic{lasting}"
