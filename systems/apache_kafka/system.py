"""Harness adapter for Apache Kafka."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import Any

from ...harness.adapters.external_system import ExternalSystem
from ...harness.api.cluster import Cluster, Evidence
from ...harness.api.events import Event
from ...harness.api.failures import IntentionalExit
from ...harness.api.node import NodeEvent
from ...harness.api.permitted_anomalies import Cost, Strain
from ...harness.api.settings import Value
from ...harness.api.system import Change
from ...harness.api.topology import NodeInfo, Topology
from ...harness.nodes.jars import JAVA
from ..broker.kafka_system import KafkaSystem
from ..broker.observation.health import query_broker_health
from ..broker.permitted_anomalies import REPLICATED_DATA_LOSS
from .events import EVENTS
from .settings import JARS, SETTINGS
from .situations import REQUIRES, SITUATIONS, count_situations
from .versions import adapt_topic_config, release_defaults, validate_kafka_release


class ApacheKafkaSystem(ExternalSystem, KafkaSystem):
    """Adapter for Apache Kafka, registered as `kafka` in the `chaos.systems` entry point group."""

    name = "kafka"
    client_module = "aiokafka"
    module = "chaos_harness.systems.apache_kafka.node"
    description = (
        "Apache Kafka in KRaft mode, from Maven Central or a local installation (cannot be simulated)"
    )
    programs = JAVA
    jars = JARS
    intentional_exits = (
        IntentionalExit(
            "unable to register with the controller quorum",
            "Broker Configs: initial.broker.registration.timeout.ms",
            # The shutdown cancels the steps of the startup that are still waiting.
            followed_by="java.util.concurrent.CancellationException",
        ),
        IntentionalExit(
            "Shutdown broker because all log dirs .* have failed|couldn't communicate offline log dir",
            "Broker Configs: log.dirs and log.dir.failure.timeout.ms",
        ),
    )
    settings = SETTINGS
    explored_settings: Mapping[str, Sequence[Value]] = {
        "process.roles": ("broker,controller", "broker", "broker"),
        "replica.lag.time.max.ms": (2_000, 1_000, 1_000, 6_000),
    }
    declared_events: Sequence[type[Event]] = EVENTS
    situations: Mapping[str, str] = SITUATIONS
    situation_requires: Mapping[str, str] = REQUIRES
    changes = frozenset({"hand-over"})

    def nodes(self, count: int, config: Mapping[str, Any]) -> tuple[NodeInfo, ...]:
        ports = {"quorum": 9093} if config["process.roles"] != "broker" else {}
        controllers = () if ports else (NodeInfo("c1", "controller", 101, 9093),)
        return (
            *(NodeInfo(f"b{i}", "broker", i, 9092, ports=ports) for i in range(1, count + 1)),
            *controllers,
        )

    def get_dependent_defaults(self, given: Mapping[str, Any]) -> Mapping[str, Any]:
        return release_defaults(given)

    def validate(self, topology: Topology, config: Mapping[str, Any]) -> None:
        super().validate(topology, config)
        validate_kafka_release(config)

    def get_permitted_anomalies(self, config: Mapping[str, Any], strain: Strain) -> Iterator[Cost]:
        yield from KafkaSystem.get_permitted_anomalies(self, config, strain)
        # Without eligible leader replicas, the last in-sync replica leads again after it has lost its
        # page cache.
        setting = "eligible.leader.replicas.version"
        if (
            strain.without_power
            and int(config[setting]) < 1
            and int(config["log.flush.interval.messages"]) != 1
        ):
            yield Cost(setting, config[setting], 1, REPLICATED_DATA_LOSS)

    def client(self, capability: str, cluster: Cluster, host: str, config: Mapping[str, Any]) -> Any:
        log = super().client(capability, cluster, host, config)
        log.adapt_topic_config = partial(adapt_topic_config, config)
        return log

    def count_situations(self, events: Sequence[NodeEvent]) -> dict[str, int]:
        return count_situations(events)

    def describe_cluster(
        self,
        bootstrap: str,
        login: str,
        topic: str | None,
        broker_keys: Sequence[str],
        topic_keys: Sequence[str],
    ) -> dict[str, Any]:
        """Describe a running cluster for `chaos audit --bootstrap`."""
        from ..clients.kafka.cluster_description import describe_cluster

        return describe_cluster(bootstrap, login, topic, broker_keys, topic_keys)

    async def is_healthy(self, cluster: Cluster) -> bool:
        """Return True if every broker reports that all brokers are in service and all replicas are in
        sync.
        """
        health = await query_broker_health(cluster)
        return all(each is not None and each.all_in_service and each.all_in_sync for each in health)

    async def administer(
        self, cluster: Cluster, change: Change, node: str, *, replaced: str | None = None
    ) -> Evidence:
        from .leadership import move_leadership_away

        return await move_leadership_away(cluster, node)
