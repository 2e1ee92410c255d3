"""Finds what each topic is for, and whether its cleanup policy suits that."""

from __future__ import annotations

import re
from collections.abc import Mapping
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING

from ...model import Risk, RiskName
from ...quantities import format_duration
from .defaults import CLEANUP_POLICY, MAX_LONG, RETENTION_BYTES, RETENTION_MS
from .model import Purpose, PurposeName

if TYPE_CHECKING:
    from .files import Files
    from .precedence import Value

CLEANUP_SETTINGS = (CLEANUP_POLICY, RETENTION_MS, RETENTION_BYTES)
_CHANGELOG = "the name of a changelog of Kafka Streams"
_CONVENTIONS: tuple[tuple[str, PurposeName, str], ...] = (
    (
        r".+-repartition|.+-subscription-(?:registration|response)(?:-\d+)?-topic",
        "events",
        "the name of a repartition topic of Kafka Streams",
    ),
    # Its store keeps duplicates within a window, so Kafka Streams sets cleanup.policy=delete itself.
    (
        r".+-(?:KSTREAM-(?:JOIN|OUTER)(?:THIS|OTHER)-\d+|(?:this|other)-join)-store-changelog",
        "cache",
        "the name of a changelog of a join of two streams",
    ),
    (r".+-changelog", "state", _CHANGELOG),
    (
        r"(?:.*[._-])?(?:connect|mirrormaker2)(?:-cluster)?[._-](?:offsets?|configs?|status(?:es)?)",
        "state",
        "the name of an internal topic of Kafka Connect",
    ),
    (
        r"mm2-(?:offsets|configs|status|offset-syncs)\..+\.internal|.+\.checkpoints\.internal",
        "state",
        "the name of an internal topic of MirrorMaker",
    ),
    ("_schemas", "state", "the name of the topic of a schema registry"),
)


def find_purpose(files: Files, topic: str, policy: str) -> Purpose | None:
    """Return the purpose of a topic with the cleanup policy `policy`, or None if nothing shows it."""
    for pattern, name in reversed(files.facts.purposes):
        if fnmatchcase(topic, pattern):
            return Purpose(topic, name, "--assume")
    for created in files.programs.topics:
        if created.purpose and fnmatchcase(topic, created.name):
            return Purpose(topic, created.purpose, f"a topic of {created.creator}")
    for pattern, name, reason in _CONVENTIONS:
        if re.fullmatch(pattern, topic, re.IGNORECASE):
            # Kafka Streams gives both policies only to the changelog of a windowed store.
            is_windowed = reason == _CHANGELOG and "compact" in policy and "delete" in policy
            return Purpose(topic, "cache" if is_windowed else name, reason)
    return None


def find_cleanup_risk(files: Files, topic: str | None, values: Mapping[str, Value]) -> Risk | None:
    """Return the risk that the `CLEANUP_SETTINGS` in `values` delete records that the topic needs."""
    policy = values[CLEANUP_POLICY]
    if topic is None or (purpose := find_purpose(files, topic, policy.text)) is None:
        return None
    evidence = f"{purpose.reason}; --assume purpose.TOPIC=PURPOSE overrides it"
    if purpose.reason == "--assume":
        evidence = "as given"
    if purpose.name == "events" and "compact" in policy.text:
        return Risk(
            RiskName.COMPACTED_EVENTS,
            policy.origin,
            f"every record of {topic} is needed ({evidence}), "
            "but compaction keeps only the latest record of each key, read or not",
            "Set cleanup.policy=delete on that topic, with a retention that covers its consumers",
        )
    retention_ms, size = int(values[RETENTION_MS]), int(values[RETENTION_BYTES])
    is_timed = 0 <= retention_ms < int(MAX_LONG)
    if purpose.name == "state" and "delete" in policy.text and (is_timed or size >= 0):
        when = f"after {format_duration(retention_ms)}" if is_timed else f"beyond {size} bytes"
        return Risk(
            RiskName.EXPIRING_STATE,
            policy.origin if policy.entry else values[RETENTION_MS if is_timed else RETENTION_BYTES].origin,
            f"{topic} holds state ({evidence}), but retention deletes the only value of a key {when}",
            "Set cleanup.policy=compact on that topic"
            + (", unless its store has windows" if purpose.reason == _CHANGELOG else ""),
        )
    return None
