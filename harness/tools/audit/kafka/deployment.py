"""Describes a Kafka configuration for a review or a study."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Iterator, Mapping, Sequence
from typing import Any

from ....api.errors import UserError
from ....api.text.masking import MASK
from ..experiments.deployment import Line, Model, Topic, Use, Value, digest, select_limits
from ..experiments.limits import Limit
from ..model import Origin, RiskName, Status
from .cluster import BUNDLED, choose_commit_policy, choose_size
from .config import Configuration
from .config.client_rules import apply_implied_defaults
from .config.cluster import infer_cluster
from .config.defaults import (
    AUTO_COMMIT,
    CLIENT_LABELS,
    ELR,
    MAX_TRANSACTION_TIMEOUT,
    MIN_ISR,
    OFFSET_RESET,
    OFFSET_STORE,
    OFFSETS_REPLICATION,
    REPLICATION,
    RULES,
    TIERED_STORAGE,
    TRANSACTIONS_MIN_ISR,
    TRANSACTIONS_REPLICATION,
    UNIT_ALIASES,
    VOTERS,
    Rule,
)
from .config.disclosure import format_value_or_mask_if_secret, is_name_safe_to_show
from .config.document import Entry
from .config.expiry import Expiry
from .config.files import Files
from .config.listing import classify_unused
from .config.precedence import Precedence, Resolution
from .config.precedence import Value as Resolved
from .config.racks import Racks
from .config.releases import RELEASES
from .config.stand_ins import CLIENT, TRANSACTION_VERSION

VERSION = "kafka-version"
COMMIT_POLICY = "group.policy"
_INTERNAL = (OFFSETS_REPLICATION, TRANSACTIONS_REPLICATION, TRANSACTIONS_MIN_ISR)
_TARGETS = {
    AUTO_COMMIT: (COMMIT_POLICY,),
    OFFSET_STORE: (COMMIT_POLICY,),
    REPLICATION: ("replication.factor", MIN_ISR),
    "transaction.timeout.ms": ("transaction.timeout.ms", MAX_TRANSACTION_TIMEOUT),
    **{name: (name,) for name in _INTERNAL},
    # It applies only after an offset has expired, or was lost. A risk and the limits cover that.
    OFFSET_RESET: (),
}
_USES: Mapping[Status, Use] = {"tested": "run", "not-modelled": "unmodelled", "irrelevant": "irrelevant"}
_OF_TOPIC = [rule for rule in RULES.values() if rule.topic_name]
_AS_FACTS = (VOTERS, "process.roles")
"""These name hosts and IDs, of which only the number matters."""


def describe_topics(
    files: Files,
    configuration: Configuration,
    expiry: Expiry,
    racks: Racks | None,
    names: Sequence[str],
    limits: Sequence[Limit],
) -> dict[str, Topic]:
    """Describe a group of topics with equal safety settings, of which `configuration` has the first."""
    precedence = Precedence(files)
    resolution = precedence.resolve(configuration.topic)
    apply_implied_defaults(resolution)
    # The expiries have the defaults of old releases.
    resolved = resolution.values | {n: v for n, v in expiry.cluster.items() if RULES[n].use == "limit"}
    shared = {name: _describe(RULES[name], each) for name, each in resolved.items() if name not in _AS_FACTS}
    shared |= {fact.name: fact for fact in _list_facts(resolution, configuration, racks)}
    model = _build_model(configuration, resolution.values, racks)

    def describe(topic: str, own: Sequence[Limit]) -> Topic:
        scope = Resolution(files, topic or None)
        values = {rule.name: _describe(rule, precedence.resolve_value(rule, scope)) for rule in _OF_TOPIC}
        return Topic(shared | values, model, configuration.risks, own, list(_list_moot_risks(configuration)))

    return {topic: describe(topic, own) for topic, own in select_limits(limits, names or [""]).items()}


def list_lines(files: Files, topics: Mapping[str, Topic]) -> dict[Line, list[Value]]:
    precedence = Precedence(files)
    deciding = {(value.origin, name) for topic in topics.values() for name, value in topic.values.items()}
    lines: dict[Line, list[Value]] = defaultdict(list)
    for entry in files.list_setting_assignments():
        if entry.origin.file is None or (entry.note and entry.ignored):
            continue
        use, reason = _classify(entry, precedence, deciding)
        name = entry.name if is_name_safe_to_show(entry) else MASK
        text, content = format_value_or_mask_if_secret(entry), digest(files.expand(entry).strip())
        value = Value(name, text, entry.origin, use, reason=reason, digest=content)
        lines[Line(entry.topic or "", entry.role, entry.name)].append(value)
    return lines


def _classify(
    entry: Entry, precedence: Precedence, deciding: Container[tuple[Origin, str]]
) -> tuple[Use, str]:
    files = precedence.files
    rule = None if entry.ignored else precedence.assigned_definition(entry)
    if rule is None:
        status, note = classify_unused(entry)
        return _USES[status], note
    if rule.name in _AS_FACTS or (entry.origin, rule.name) in deciding:
        return "run", ""
    if entry.topic and files.options.topic not in (None, entry.topic):
        return "irrelevant", "--topic selects another topic"

    scope = Resolution(files, entry.topic)
    try:
        winner = precedence.resolve_value(rule, scope).entry
    except UserError:
        return "unmodelled", "its value is invalid or unresolved"
    if entry in scope.unusable:
        return "unmodelled", scope.unusable[entry]
    if winner and files.expand(winner) == files.expand(entry):
        if (winner.origin, rule.name) in deciding:
            return "run", ""
        if files.options.topic:
            return "irrelevant", "the topic has a value of its own"
        return "unmodelled", "it applies only to topics that are not audited"

    # The weakest of several programs or nodes decides the runs, but the others keep their own values.
    is_stacked = winner and precedence.are_stacked(entry, winner) and entry.node in (None, winner.node)
    if is_stacked or files.options.service or (winner and winner.level > entry.level):
        return "irrelevant", "another line takes precedence"
    return "unmodelled", "the runs have the value of another program or node, so review this one alone"


def _describe(rule: Rule, resolved: Resolved) -> Value:
    entry = resolved.entry
    targets = _TARGETS.get(rule.name, tuple(filter(None, [rule.setting_name_in_chaos])))
    use: Use = "run" if targets else "limit" if rule.use == "limit" else "risk"
    alias = entry.name if entry and entry.name != rule.name else ""
    cause_of_default = VERSION if rule.component == "broker" else f"{rule.component}-library"
    is_text = rule.minimum is None and entry is not None
    return Value(
        rule.name,
        format_value_or_mask_if_secret(entry, resolved.text) if entry and is_text else resolved.text,
        resolved.origin,
        "unmodelled" if rule.name == TIERED_STORAGE else use,
        targets,
        follows=resolved.cause or (cause_of_default if entry is None else ""),
        alias=alias,
        unit=UNIT_ALIASES.get(alias, ("", 1))[1],
        digest=digest(resolved.text),
    )


def _list_facts(resolution: Resolution, configuration: Configuration, racks: Racks | None) -> Iterator[Value]:
    files, cluster = resolution.files, infer_cluster(resolution)
    declared = (group.origin for each in files.documents for group in each.node_groups if group.is_broker)
    reason = "the runs have only the brokers that hold one partition"
    yield Value(
        "brokers",
        str(cluster.brokers),
        next(declared, Origin(source=cluster.evidence)),
        "run",
        ("nodes", *_INTERNAL),
        reason,
        may_grow=True,
    )

    controllers = f"{cluster.controllers or 'unknown'}{' in brokers' * cluster.combined}"
    yield Value("controllers", controllers, cluster.controllers_origin, "risk")

    entries = (entry for entry in files.list_setting_assignments() if entry.name == "broker.rack")
    origin = next(
        (entry.origin for entry in entries), Origin(source=racks.evidence if racks else "no rack is named")
    )
    yield Value("racks", " + ".join(map(str, racks.sizes)) + " brokers" if racks else "none", origin, "risk")

    version = files.find_version()
    release = (RELEASES.setting, RELEASES.without, TRANSACTION_VERSION)
    origin = version[1] if version else Origin(source="no input shows it")
    yield Value(
        VERSION,
        configuration.kafka_version or "unknown",
        origin,
        "run",
        release,
        "the same model stands for both",
    )
    source = Origin(source=cluster.without_elr or "the version of Kafka")
    yield Value(
        ELR, configuration.chaos_settings[ELR], source, "run", (ELR, RELEASES.setting), follows=VERSION
    )
    yield Value(
        "metadata",
        "ZooKeeper" if (zookeeper := files.find_zookeeper()) else "KRaft",
        zookeeper or origin,
        "unmodelled",
    )

    for role, targets in (("producer", (CLIENT,)), ("consumer", ("detect.truncation", COMMIT_POLICY))):
        library = configuration.client if role == "producer" else configuration.consumer_client
        source = Origin(source="the names in the files")
        yield Value(f"{role}-library", CLIENT_LABELS[library], source, "run", targets)
    guarantee = "exactly-once" if configuration.commits_in_transactions else "at-least-once"
    entries = (entry for entry in files.list_setting_assignments() if entry.name == "processing.guarantee")
    origin = next((entry.origin for entry in entries), resolution.values["transactional.id"].origin)
    yield Value(
        "processing",
        guarantee,
        origin,
        "unmodelled",
        reason="the runs do not compare your program's two modes",
    )


def _build_model(configuration: Configuration, values: Mapping[str, Resolved], racks: Racks | None) -> Model:
    nodes = choose_size(configuration)
    settings: dict[str, Any] = {**configuration.chaos_settings, **configuration.model_settings}
    del settings[OFFSET_RESET]
    # Kafka would not create these topics with more replicas than brokers. A run must still start.
    settings |= {name: str(min(int(values[name]), nodes)) for name in _INTERNAL}
    if (policy := choose_commit_policy(configuration)) != "eos":
        settings[COMMIT_POLICY] = policy
    return Model(BUNDLED, nodes, settings)


def _list_moot_risks(configuration: Configuration) -> Iterator[str]:
    if configuration.brokers == 1:
        yield from (
            RiskName.OFFSETS_REPLICATION,
            RiskName.TRANSACTION_LOG_REPLICATION,
            RiskName.SINGLE_CONTROLLER,
        )
    if configuration.replication_factor == 1:
        yield RiskName.UNCLEAN_ELECTION
    if configuration.chaos_settings[MIN_ISR] == "1":
        yield RiskName.LAST_REPLICA
