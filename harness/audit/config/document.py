"""The format-independent model of a parsed configuration file: its settings, and the ways to edit them.

These values contain the text of the files, including secrets, and never leave this package.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from enum import IntEnum
from typing import Literal

from .model import Client, Format, Origin, Role
from .source import Edit

Component = Literal["broker", "producer", "consumer"]


def component_of_role(role: Role) -> Component:
    """Return the Kafka component (broker, producer or consumer) that applies settings of the given role.
    Brokers apply topic settings.
    """
    return "broker" if role == "topic" else role


class Level(IntEnum):
    """The sources of a Kafka setting, from the lowest to the highest precedence."""

    FILE = 0
    ENVIRONMENT = 1
    CONTROLLER = 2
    CLUSTER_DEFAULT = 3
    DYNAMIC_BROKER = 4
    TOPIC = 5
    OPTION = 6


@dataclass(eq=False)
class Entry:
    """One assignment of a value to a Kafka setting in a configuration file."""

    role: Role
    name: str
    """The name with dots and without the prefix of the format. It can be a topic or librdkafka name."""
    spelling: str
    value: str
    origin: Origin
    lines: range = range(0)
    rewrite: Callable[[str], Edit] | None = None
    level: Level = Level.FILE
    specificity: int = 0
    """Orders Spring's ways to write one setting. It takes precedence over `level`."""
    layer: int = 0
    """Orders the entries of one level before their position does, such as those of a Spring profile."""
    topic: str | None = None
    node: str | None = None
    """The broker that the entry applies to, or None for all brokers."""
    variables: Mapping[str, str] = field(default_factory=dict)
    """The values of placeholders that the file itself provides."""
    ignored: str = ""
    """Why the entry has no effect, if it has none."""
    is_mistake: bool = False
    """Whether `ignored` deserves a warning."""

    @property
    def is_spring_boot_property(self) -> bool:
        return self.spelling.startswith(("spring.", "SPRING_"))


@dataclass(frozen=True)
class Slot:
    """A position in a configuration file at which a new setting can be inserted. Calling `add(name,
    value)` returns the text edit that inserts the setting.
    """

    role: Role
    add: Callable[[str, str], Edit]
    topic: str | None = None
    node: str | None = None
    layer: int = 0


@dataclass(frozen=True)
class NodeGroup:
    """A group of Kafka nodes that a Docker Compose file or a Strimzi resource declares."""

    name: str
    count: int
    origin: Origin
    is_broker: bool = True
    is_controller: bool = False
    is_pool: bool = False


@dataclass
class Document:
    """The parsed content of one configuration file."""

    path: str
    format: Format
    reason: str
    entries: list[Entry] = field(default_factory=list)
    slots: list[Slot] = field(default_factory=list)
    node_groups: list[NodeGroup] = field(default_factory=list)
    broker_ids: set[str] = field(default_factory=set)
    version: tuple[tuple[int, int], Origin] | None = None
    """The major and minor version of Kafka, if the file names it."""
    assumptions: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    client: Client | None = None
    """The client library, if the format implies one."""

    @property
    def roles(self) -> tuple[Role, ...]:
        return tuple(dict.fromkeys(slot.role for slot in self.slots))
