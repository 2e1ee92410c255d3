"""Applies changes of settings to in-memory copies of the user's Kafka configuration files."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from math import ceil
from pathlib import Path

from msgspec.structs import replace

from ....api.errors import UserError
from ...files.source import Edit, Source
from ...model import Change, ReadOptions
from .commands import format_config_command, format_feature_command, format_reassignment_commands
from .defaults import (
    CLIENT_LABELS,
    ELR,
    MIN_ISR,
    REPLICATION,
    TRANSACTIONS_MIN_ISR,
    UNIT_ALIASES,
    UNSUPPORTED,
    Rule,
    find_any_definition,
)
from .document import INTERNAL_TOPICS, TRANSACTIONS_TOPIC, Document, Entry, Level, Slot, component_of_role
from .files import Files, read_and_parse_config_files
from .precedence import Precedence
from .values import describe_valid_values, parse_kafka_setting_value

OPTIONS = "--set"
"""Stands for the path of a change that no file can hold."""
NEW_FILES = {"broker": "server", "producer": "producer", "consumer": "consumer"}
MAX_EDITS = 20
"""How many assignments of one setting can decide in turn, as those of several controllers do."""
_INTERNAL = {setting: topic for topic, setting in INTERNAL_TOPICS.items()}
_CLUSTER_WIDE = (
    "A cluster with eligible leader replicas has stored its own min.insync.replicas, "
    "which overrides the files, so run the command too."
)
_REASSIGN = "An existing topic keeps its replicas until you add more with kafka-reassign-partitions."


@dataclass
class ChangedFiles:
    """The configuration files before and after a change of settings, with any manual steps that the user
    must take in addition to editing them.
    """

    before: Files
    after: Files
    commands: dict[str, list[str]] = field(default_factory=lambda: defaultdict(list))
    notes: dict[str, list[str]] = field(default_factory=lambda: defaultdict(list))


def apply_to_copies(files: Files, change: Change, topics: Sequence[str] = ()) -> ChangedFiles:
    """Apply new setting values to in-memory copies of the files. For each broker, edit the assignment that
    currently takes precedence, or add an assignment if the setting is not set.

    The commands for a running cluster cover all `topics`, which have the same settings as the audited one.
    """
    topic = Precedence(files).choose_topic_to_audit()
    # The topic must stay the same, although it may no longer be the weakest.
    result = ChangedFiles(
        files, read_and_parse_config_files(replace(files.options, topic=topic), files.sources)
    )
    for name, value in change.items():
        rule = find_any_definition(name)
        if rule is None:
            _change_command_line_override(result, name, value)
            continue
        client = files.clients[rule.component]
        if rule.name in UNSUPPORTED[client]:
            raise UserError(f"{name}={value}: {CLIENT_LABELS[client]} does not have this setting")
        if (parsed := parse_kafka_setting_value(rule, name, value, client)) is None:
            raise UserError(f"{name}={value}: expected {describe_valid_values(rule)}")
        wanted = parsed if name in UNIT_ALIASES else value
        for node in Precedence(result.after).component_nodes(rule.component):
            for _ in range(MAX_EDITS):
                if not _change_setting_in_files(
                    result, rule, wanted, topic, node, topics or ([topic] if topic else [])
                ):
                    break
    return result


def _override(result: ChangedFiles, name: str, value: str) -> None:
    options = result.after.options
    result.after = read_and_parse_config_files(
        replace(options, overrides={**options.overrides, name: value}), result.after.sources
    )


def _change_command_line_override(result: ChangedFiles, name: str, value: str) -> None:
    snapshot = result.after.effective.get("topic")
    is_reported = name == ELR and snapshot is not None and name not in result.after.options.overrides
    _override(result, name, value)
    if name == ELR:
        result.commands[snapshot.path if snapshot else OPTIONS].append(format_feature_command(name, value))
    if not is_reported:
        result.notes[OPTIONS].append(f"Pass --set {name}={value}.")


def _change_setting_in_files(
    result: ChangedFiles, rule: Rule, value: str, topic: str | None, node: str | None, topics: Sequence[str]
) -> bool:
    """Change the assignment that decides a setting, or add one.

    Return False if the setting already has the value.
    """
    files = result.after
    entry = Precedence(files).winning_assignment(rule, topic, node)
    is_editable = entry is not None and (entry.rewrite is not None or entry.level == Level.OPTION)
    if entry is not None and is_editable and entry.name in UNIT_ALIASES and int(value) > 0:
        value = str(ceil(int(value) / UNIT_ALIASES[entry.name][1]))
    if entry is not None and entry.value.strip() == value:
        return False
    if entry is not None and entry.level == Level.OPTION:
        _change_command_line_override(result, entry.spelling, value)
        return True
    documents = {document.path: document for document in files.documents}
    report = files.effective.get(rule.component) if entry is None else documents.get(entry.origin.file or "")
    if report is not None and (entry is None or entry.rewrite is None):
        _advise_change(result, report, rule, value, topics)
        _override(result, rule.name, value)
        return True
    target: Entry | Slot | None = entry or _choose_where_to_add_setting(files, rule, topic, node)
    name = rule.topic_name if target and target.role == "topic" and rule.topic_name else rule.name
    options = files.options
    if entry is not None and entry.rewrite is not None:
        edit = entry.rewrite(value)
    elif isinstance(target, Slot):
        edit = target.add(name, value)
    else:
        edit, options = _create_file_edit(files, rule, f"{name}={value}\n")
    source = files.sources.get(edit.path, Source(edit.path, ""))
    result.after = read_and_parse_config_files(options, {**files.sources, edit.path: source.apply(edit)})
    commands = result.commands[edit.path]
    notes = result.notes[edit.path]
    form = documents[edit.path].format if edit.path in documents else ""
    has_cluster_value = rule.name == MIN_ISR and not files.explain_missing_elr()
    if rule.name == REPLICATION or rule.name in _INTERNAL:
        notes.append(_REASSIGN)
    elif rule.name == TRANSACTIONS_MIN_ISR:
        commands.append(format_config_command("topics", [TRANSACTIONS_TOPIC], MIN_ISR, value))
    elif target and target.role == "topic":
        if form == "describe":
            commands.append(format_config_command("topics", topics, name, value))
    elif target and form == "describe":
        # Kafka rejects a value for one broker if the cluster has eligible leader replicas.
        brokers = [target.node.removeprefix("broker ")] if target.node and not has_cluster_value else []
        commands.append(format_config_command("brokers", brokers, name, value))
    elif has_cluster_value and form != "strimzi":
        commands.append(format_config_command("brokers", (), name, value))
        notes.append(_CLUSTER_WIDE)
    if topics[1:] and target and target.role == "topic" and (form != "describe" or rule.name == REPLICATION):
        notes.append(
            f"The diff covers {topic}. Change the other {len(topics) - 1} topics of "
            "its group in the same way."
        )
    return True


def _advise_change(
    result: ChangedFiles, report: Document, rule: Rule, value: str, topics: Sequence[str]
) -> None:
    """Add the commands or the note for a setting that a running program has reported, and that no file
    holds.
    """
    commands = result.commands[report.path]
    notes = result.notes[report.path]
    if rule.name in _INTERNAL:
        topics = [_INTERNAL[rule.name]] if _INTERNAL[rule.name] in report.partitions else []
    elif rule.name == TRANSACTIONS_MIN_ISR:
        topics = [TRANSACTIONS_TOPIC] if TRANSACTIONS_TOPIC in report.partitions else []
    elif rule.topic_name is None:
        topics = []
    if report.format == "log" or not topics:
        owner = (
            "every broker and controller, and restart them"
            if rule.component == "broker"
            else f"the {rule.component}"
        )
        if rule.component == "broker" and rule.topic_name == rule.name:
            commands.append(format_config_command("brokers", (), rule.name, value))
        else:
            notes.append(f"Set {rule.name}={value} in the configuration of {owner}.")
        if rule.name == REPLICATION or rule.name in _INTERNAL:
            notes.append(_REASSIGN)
    elif rule.name == REPLICATION or rule.name in _INTERNAL:
        plan = format_reassignment_commands(report, topics, int(value))
        commands += plan
        notes.append(
            "The reassignment copies data and ignores racks. "
            "Wait until it has finished (--verify) before the next command."
            if plan
            else _REASSIGN
        )
    else:
        name = MIN_ISR if rule.name == TRANSACTIONS_MIN_ISR else rule.topic_name or rule.name
        commands.append(format_config_command("topics", topics, name, value))


def _choose_where_to_add_setting(
    files: Files, rule: Rule, topic: str | None, node: str | None
) -> Slot | None:
    """Choose where to add a setting that is not set yet: in the topic's configuration file if there is
    one, and otherwise in the file that takes precedence.
    """
    slots = []
    for document in files.documents:
        for slot in document.slots:
            if component_of_role(slot.role) != rule.component or slot.layer < 0:
                continue
            is_described = document.format == "describe"
            if slot.role == "topic":
                fits = rule.topic_name is not None and slot.topic in (None, topic)
            else:
                fits = slot.node in (None, node) and (rule.topic_name is not None or not is_described)
            # kafka-configs cannot change the replication factor.
            if fits and not (is_described and rule.name == REPLICATION):
                slots.append(slot)
    return max(reversed(slots), key=lambda slot: (slot.role == "topic", slot.layer), default=None)


def _create_file_edit(files: Files, rule: Rule, line: str) -> tuple[Edit, ReadOptions]:
    paths = files.options.paths
    path = Path(paths[0] if paths else "").parent / f"{NEW_FILES[rule.component]}.properties"
    while path.exists() or str(path) in files.sources:
        path = path.with_name(f"new-{path.name}")
    return Edit(str(path), 0, 0, line), replace(files.options, paths=(*paths, str(path)))
