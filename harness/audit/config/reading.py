"""Builds the `Configuration` of an audit from its files."""

from __future__ import annotations

from collections.abc import Iterator

from ...api.masking import mask_secrets_in_text
from .client_rules import apply_implied_defaults
from .cluster import Cluster, infer_cluster
from .contradictions import check_for_contradictory_settings
from .defaults import ELR, KAFKA_VERSION, REPLICATION
from .files import Files
from .listing import find_configuration_mistakes, list_settings_for_audit_report
from .model import ConfigFile, Configuration
from .precedence import Precedence, Resolution
from .translation import Translation, translate_settings

MAX_LISTED_TOPICS = 5


def build_configuration(files: Files) -> Configuration:
    precedence = Precedence(files)
    resolution = precedence.resolve(precedence.choose_topic_to_audit())
    apply_implied_defaults(resolution)
    cluster = infer_cluster(resolution)
    check_for_contradictory_settings(resolution, cluster)
    translation = translate_settings(resolution, cluster)
    values, consumer = resolution.values, files.clients["consumer"]
    auto_commit = values["enable.auto.commit"].text == "true"
    # The Java client and kafka-python commit inside poll, after the application has processed the previous records.
    commits_in_background = consumer == "aiokafka" or (
        consumer == "librdkafka" and values["enable.auto.offset.store"].text == "true"
    )
    warnings = [
        *(warning for document in files.documents for warning in document.warnings),
        *find_configuration_mistakes(precedence, resolution),
        *resolution.warnings,
        *_warn_of_unaudited_topics(precedence, resolution),
    ]
    return Configuration(
        files=tuple(
            ConfigFile(each.path, each.format, each.roles or ("broker",), each.reason)
            for each in files.documents
        ),
        settings=tuple(list_settings_for_audit_report(precedence, resolution, translation)),
        assumptions=tuple(dict.fromkeys(_list_audit_assumptions(resolution, cluster, translation))),
        warnings=tuple(dict.fromkeys(map(mask_secrets_in_text, warnings))),
        client=files.clients["producer"],
        topic=resolution.topic,
        brokers=cluster.brokers,
        replication_factor=int(values[REPLICATION]),
        chaos_settings=translation.settings,
        scaled_timeouts=tuple(translation.scaled),
        controllers=cluster.controllers,
        combined_controllers=cluster.combined,
        auto_commit=auto_commit,
        commits_before_processing=auto_commit and commits_in_background,
        offsets_replication_factor=int(values["offsets.topic.replication.factor"]),
        transactional=values["transactional.id"].text != "",
    )


def _warn_of_unaudited_topics(precedence: Precedence, resolution: Resolution) -> Iterator[str]:
    others = [topic for topic in precedence.list_topics() if topic != resolution.topic]
    if others and resolution.files.options.topic is None:
        more = f" and {len(others) - MAX_LISTED_TOPICS} more" if others[MAX_LISTED_TOPICS:] else ""
        yield (
            f"only topic {resolution.topic} is audited, because no other topic has weaker replication settings: "
            f"pass --topic for {', '.join(others[:MAX_LISTED_TOPICS])}{more}"
        )


def _list_audit_assumptions(
    resolution: Resolution, cluster: Cluster, translation: Translation
) -> Iterator[str]:
    files = resolution.files
    yield f"The cluster has {cluster.brokers} broker{'s' * (cluster.brokers != 1)}: {cluster.evidence} (--brokers)."
    yield from files.assumptions
    roles = {role for document in files.documents for role in document.roles}
    if "topic" not in roles:
        replicas = resolution.values[REPLICATION]
        yield (
            f"The topic has no settings of its own, and its replication factor is {replicas.text}: {replicas.origin} "
            "(pass the output of kafka-topics --describe, or --set replication.factor)."
        )
    elif resolution.topic is not None:
        yield f"The topic is {resolution.topic} (--topic)."
    if missing := [role for role in ("broker", "producer", "consumer") if role not in roles]:
        yield f"No file configures the {' or the '.join(missing)}, so the defaults apply (pass a file, or --set)."
    if ELR not in files.options.overrides:
        yield (
            f"Eligible leader replicas are off: {cluster.without_elr} (--set {ELR}=1)."
            if cluster.without_elr
            else f"The brokers behave like a new cluster of Kafka {KAFKA_VERSION}, with eligible leader replicas (--set {ELR}=0)."
        )
    for document in files.documents:
        yield from document.assumptions
    yield from resolution.assumptions
    if translation.scaled:
        scaled = ", ".join(
            f"{each.name} {each.configured_ms} to {each.tested_ms}" for each in translation.scaled
        )
        yield f"The test runs shorten these timeouts so that faults of a few seconds exceed them: {scaled}."
