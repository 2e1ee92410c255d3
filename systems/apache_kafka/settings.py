"""The `--set` settings of Apache Kafka: the broker properties that it shares with chaos's own broker, and
where to get the Kafka JAR files.
"""

from __future__ import annotations

from msgspec.structs import replace

from ...harness.api.settings import Scope
from ...harness.nodes.faketime import SETTING as FAKETIME
from ...harness.nodes.jars import Jars
from ..broker.protocol.request_matching import API_KEYS
from ..broker.settings import AS_KAFKA, BROKER
from ..clients.kafka.settings import CLIENT_SETTINGS

PARTS = [f"org.apache.kafka:{part}:{{}}" for part in ("kafka_2.13", "kafka-server", "kafka-tools")]
JARS = Jars("kafka", "4.4.0", (*PARTS, "org.slf4j:slf4j-simple:1.7.36"))
ROLES = Scope("broker")(
    "process.roles",
    "broker,controller",
    "With `broker`, a single controller runs as a separate process and can elect any surviving broker",
    choices=("broker,controller", "broker"),
)
KAFKA = tuple(
    # Apache Kafka 4 rejects the tiny segments that the bundled broker tries.
    replace(setting, varies=(setting.default,)) if setting.name == "log.segment.bytes" else setting
    for setting in BROKER
    if setting.name not in AS_KAFKA
)
FEATURES: tuple[str, ...] = ("transaction.version", "eligible.leader.replicas.version")
"""The Kafka settings that are applied when a node's log directory is formatted."""
LATE_REQUEST = Scope("harness")(
    "late.request",
    "EndTxn",
    "The type of request that `--nemesis late-requests` delays",
    choices=tuple(API_KEYS),
)
SETTINGS = (JARS.setting, ROLES, LATE_REQUEST, *KAFKA, *CLIENT_SETTINGS, FAKETIME)
