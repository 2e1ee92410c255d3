"""Reads all files of an audit, and decides which client library they configure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from ...api.errors import UserError, make_unknown_name_error
from .defaults import CLIENT_LABELS, find_any_definition
from .document import Component, Document, Entry, Level, Slot, component_of_role
from .formats.detection import read_detected_format
from .model import Client, Origin, ReadOptions
from .names import accepting_roles, load_known_setting_names
from .source import Source, read_config_file_text

_CLIENT_OPTIONS: Mapping[str, Client] = {name: name for name in CLIENT_LABELS} | {
    "spring": "java",
    "confluent-kafka": "librdkafka",
}


@dataclass
class Files:
    """The parsed configuration files of an audit, in command-line order."""

    options: ReadOptions
    sources: dict[str, Source]
    documents: list[Document] = field(default_factory=list)
    option_entries: list[Entry] = field(default_factory=list)
    clients: dict[Component, Client] = field(default_factory=lambda: {"broker": "java"})
    assumptions: list[str] = field(default_factory=list)

    def load_config_file_text(self, path: str) -> Source:
        if path not in self.sources:
            self.sources[path] = read_config_file_text(path)
        return self.sources[path]

    def list_setting_assignments(self) -> list[Entry]:
        return [entry for document in self.documents for entry in document.entries] + self.option_entries

    def insertion_points(self) -> list[Slot]:
        return [slot for document in self.documents for slot in document.slots]


def read_and_parse_config_files(options: ReadOptions, sources: Mapping[str, Source]) -> Files:
    """Read and parse the configuration files named in `options`. A file that is in `sources` is taken from
    there instead of from disk.
    """
    for option, paths in (("--role", options.roles), ("--format", options.formats)):
        for path in paths:
            if path not in options.paths:
                raise UserError(
                    f"{option} {path}=...: this path is not one of the files to audit: use one of {', '.join(options.paths)}"
                )
    files = Files(options, dict(sources))
    files.documents = [
        read_detected_format(path, options, files.load_config_file_text)
        for path in dict.fromkeys(options.paths)
    ]
    _apply_to_all_brokers(files.documents)
    _choose_client_libraries(files)
    for name, value in options.overrides.items():
        rule = find_any_definition(name)
        if rule is not None:
            role = "topic" if name == rule.topic_name != rule.name else rule.component
            own_name = name if rule.component == "broker" else rule.name
            files.option_entries.append(
                Entry(role, own_name, name, value, Origin(source="--set"), level=Level.OPTION)
            )
        elif roles := accepting_roles(name):
            files.option_entries.append(
                Entry(roles[0], name, name, value, Origin(source="--set"), level=Level.OPTION)
            )
    return files


def _apply_to_all_brokers(documents: Sequence[Document]) -> None:
    """If the configuration files describe only one specific broker, apply that broker's settings to all
    brokers.
    """
    own = [each for each in documents if each.format in ("properties", "env") and each.broker_ids]
    if len({broker for document in own for broker in document.broker_ids}) == 1:
        for document in own:
            document.slots = [replace(slot, node=None) for slot in document.slots]
            for entry in document.entries:
                entry.node = None


def _choose_client_libraries(files: Files) -> None:
    given = files.options.client
    if given is not None and given not in _CLIENT_OPTIONS:
        raise make_unknown_name_error("client", given, _CLIENT_OPTIONS)
    components: tuple[Component, ...] = ("producer", "consumer")
    detected = {component: _detect_client_library(files.documents, component) for component in components}
    fallback = next(filter(None, detected.values()), ("java", "the files do not identify a client library"))
    choices = {
        component: (_CLIENT_OPTIONS[given], "given") if given else detected[component] or fallback
        for component in components
    }
    files.clients |= {component: client for component, (client, _) in choices.items()}
    is_same = files.clients["producer"] == files.clients["consumer"]
    for component, (client, reason) in list(choices.items())[: 1 if is_same else 2]:
        subject = "The producer and the consumer use" if is_same else f"The {component} uses"
        files.assumptions.append(
            f"{subject} a current version of {CLIENT_LABELS[client]}: {reason} (--client)."
        )


def _detect_client_library(documents: Sequence[Document], component: Component) -> tuple[Client, str] | None:
    java, librdkafka = (
        load_known_setting_names()[component],
        load_known_setting_names()[f"librdkafka {component}"],
    )
    for document in documents:
        entries = [entry for entry in document.entries if component_of_role(entry.role) == component]
        if entries and document.client is not None:
            return document.client, f"the names in {document.path}"
        only_java = [entry for entry in entries if entry.name in java and entry.name not in librdkafka]
        only_librdkafka = [entry for entry in entries if entry.name in librdkafka and entry.name not in java]
        if only_java or only_librdkafka:
            first = (only_java or only_librdkafka)[0]
            return "java" if only_java else "librdkafka", f"{first.origin} sets {first.name}"
    return None
