"""The differences between the supported releases of Apache Kafka."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from ...harness.api.errors import UserError
from .settings import FEATURES, JARS

OLDEST = (3, 7)
FIRST_WITH_FEATURES = (4, 0)
"""The first release with the `FEATURES` and with a generally available consumer protocol (KIP-848)."""
FIRST_WITH_LARGE_SEGMENTS = (4, 1)
"""The first release that rejects a `segment.bytes` below `MIN_SEGMENT_BYTES`."""
FIRST_WITH_SHARE_GROUPS = (4, 2)
SHARE_GROUP_PREFIX = "group.share."
MIN_SEGMENT_BYTES = 1 << 20
CONSUMER_PROTOCOL_PREFIX = "group.consumer."


def read_kafka_version(config: Mapping[str, Any]) -> tuple[int, int]:
    """Return the major and minor version that `kafka.version` selects.

    Raises `UserError` if it names none.
    """
    given = str(config.get(JARS.setting.name, JARS.version))
    version = JARS.read_installed_version(JARS.locate_directory(config)) if "/" in given else given
    found = re.match(r"(\d+)\.(\d+)", version)
    if found is None:
        raise UserError(
            f"{JARS.setting.name}={given}: expected a version such as {JARS.version}, "
            "or the directory of a Kafka installation"
        )
    return int(found[1]), int(found[2])


def release_defaults(given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the setting defaults to override for the selected Kafka release: features that the release
    does not have are set to 0.
    """
    return dict.fromkeys(FEATURES, 0) if read_kafka_version(given) < FIRST_WITH_FEATURES else {}


def adapt_topic_config(config: Mapping[str, Any], topic: Mapping[str, str]) -> dict[str, str]:
    """Return a topic's configuration as the selected release accepts it.

    Only closed segments are compacted, and a run writes too little to fill a large one. Kafka keeps an
    internal setting for such tests.
    """
    adapted = dict(topic)
    is_small = int(topic.get("segment.bytes", MIN_SEGMENT_BYTES)) < MIN_SEGMENT_BYTES
    if is_small and read_kafka_version(config) >= FIRST_WITH_LARGE_SEGMENTS:
        adapted["internal.segment.bytes"] = adapted.pop("segment.bytes")
    return adapted


def validate_kafka_release(config: Mapping[str, Any]) -> None:
    """Raise `UserError` if the selected Kafka release is too old for chaos, or too old to support one of
    the configured settings.
    """
    release = read_kafka_version(config)
    selected = f"{JARS.setting.name}={config.get(JARS.setting.name)}"
    if release < OLDEST:
        raise UserError(f"{selected} is not supported: use Kafka {OLDEST[0]}.{OLDEST[1]} or later")
    if release < FIRST_WITH_FEATURES:
        for name, supported in (
            *release_defaults(config).items(),
            ("group.protocol", "classic"),
        ):
            if config[name] != supported:
                raise UserError(
                    f"{name}={config[name]} needs Kafka 4.0 or later, but {selected}: "
                    f"pass --set {name}={supported}"
                )
