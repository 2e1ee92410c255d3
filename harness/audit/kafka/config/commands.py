"""The commands of Kafka's tools that apply a change to a running cluster."""

from __future__ import annotations

import json
import shlex
from collections.abc import Sequence

from .document import Document

BOOTSTRAP = '--bootstrap-server "$BROKER"'


def format_config_command(entity_type: str, names: Sequence[str], name: str, value: str) -> str:
    """Return the command that sets a dynamic setting of topics or brokers.

    Without `names`, it sets the cluster-wide value.
    """
    start = f"kafka-configs {BOOTSTRAP} --alter --entity-type {entity_type}"
    setting = f"--add-config {shlex.quote(f'{name}={value}')}"
    if len(names) > 1:
        return f'for name in {shlex.join(names)}; do {start} --entity-name "$name" {setting}; done'
    return f"{start} {f'--entity-name {shlex.quote(names[0])}' if names else '--entity-default'} {setting}"


def format_feature_command(name: str, level: str) -> str:
    return f"kafka-features {BOOTSTRAP} {'downgrade' if level == '0' else 'upgrade'} --feature {name}={level}"


def format_reassignment_commands(document: Document, topics: Sequence[str], factor: int) -> list[str]:
    """Return the commands that add replicas to the partitions of `topics`, or nothing if the brokers are
    not known.

    Each partition keeps its replicas and its preferred leader, and the new replicas go to the
    brokers in turn.
    """
    brokers = sorted(int(broker) for broker in document.broker_ids)
    plan: list[dict[str, object]] = []
    for topic in topics:
        for partition in document.partitions.get(topic, ()):
            if (missing := factor - len(partition.replicas)) > 0:
                turn = len(plan) % max(1, len(brokers))
                free = [each for each in (*brokers[turn:], *brokers[:turn]) if each not in partition.replicas]
                if len(free) < missing:
                    return []
                plan.append(
                    {
                        "topic": topic,
                        "partition": partition.number,
                        "replicas": [*partition.replicas, *free[:missing]],
                    }
                )
    if not plan:
        return []
    file = shlex.quote(f"reassign-{topics[0]}.json")
    text = json.dumps({"version": 1, "partitions": plan}, separators=(",", ":"))
    return [
        f"printf '%s\\n' {shlex.quote(text)} > {file}",
        f"kafka-reassign-partitions {BOOTSTRAP} --execute --additional --reassignment-json-file {file}",
    ]
