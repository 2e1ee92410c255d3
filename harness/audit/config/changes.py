"""Applies changes of settings to in-memory copies of the user's Kafka configuration files."""

from __future__ import annotations

import shlex
from collections import defaultdict
from dataclasses import dataclass, field
from pathlib import Path

from msgspec.structs import replace

from ...api.errors import UserError
from .defaults import (
    CLIENT_LABELS,
    ELR,
    REPLICATION,
    UNSUPPORTED,
    Rule,
    find_any_definition,
)
from .document import Entry, Level, Slot, component_of_role
from .files import Files, read_and_parse_config_files
from .model import Change, ReadOptions
from .precedence import Precedence
from .source import Edit, Source
from .values import describe_valid_values, parse_kafka_setting_value

OPTIONS = "--set"
"""Stands for the path of a change that no file can hold."""
NEW_FILES = {"broker": "server", "producer": "producer", "consumer": "consumer"}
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


def apply_to_copies(files: Files, change: Change) -> ChangedFiles:
    """Apply new setting values to in-memory copies of the files. For each broker, edit the assignment that
    currently takes precedence, or add an assignment if the setting is not set.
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
        if parse_kafka_setting_value(rule, rule.name, value, client) is None:
            raise UserError(f"{name}={value}: expected {describe_valid_values(rule)}")
        for node in Precedence(result.after).component_nodes(rule.component):
            _change_setting_in_files(result, rule, value, topic, node)
    return result


def _change_command_line_override(result: ChangedFiles, name: str, value: str) -> None:
    options = result.after.options
    result.after = read_and_parse_config_files(
        replace(options, overrides={**options.overrides, name: value}), result.after.sources
    )
    result.notes[OPTIONS].append(f"Pass --set {name}={value}.")
    if name == ELR:
        action = "upgrade" if value == "1" else "downgrade"
        result.commands[OPTIONS].append(
            f'kafka-features --bootstrap-server "$BROKER" {action} --feature {ELR}={value}'
        )


def _change_setting_in_files(
    result: ChangedFiles, rule: Rule, value: str, topic: str | None, node: str | None
) -> None:
    files = result.after
    entry = Precedence(files).winning_assignment(rule, topic, node)
    if entry is not None and entry.value.strip() == value:
        return
    if entry is not None and entry.level == Level.OPTION:
        _change_command_line_override(result, entry.spelling, value)
        return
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
    if rule.name == REPLICATION:
        result.notes[edit.path].append(_REASSIGN)
    elif target and any(each.path == edit.path and each.format == "describe" for each in files.documents):
        result.commands[edit.path].append(_build_kafka_configs_command(target, name, value))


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


def _build_kafka_configs_command(target: Entry | Slot, name: str, value: str) -> str:
    entity = target.topic or (target.node and target.node.removeprefix("broker "))
    selector = f"--entity-name {shlex.quote(entity)}" if entity else "--entity-default"
    return (
        f'kafka-configs --bootstrap-server "$BROKER" --alter --entity-type {target.role}s {selector} '
        f"--add-config {shlex.quote(f'{name}={value}')}"
    )
