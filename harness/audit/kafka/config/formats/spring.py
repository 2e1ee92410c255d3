"""Reads Spring Boot's `application.yml` and `application.properties`.

`spring_profiles` decides which parts apply.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import pairwise

from ....files.assignments import Assignment, insert_after_assignment, parse_properties
from ....files.source import Edit, Source
from ....files.yaml_tree import Tree, parse_yaml
from ....model import Origin, ReadOptions
from ..document import Document, Property, Slot, SpringSection
from ..model import Role
from .roles import CLIENT_ROLES, get_file_roles_from_command_line
from .spring_names import TYPED_NAMES, convert_property

_ACTIVATION_KEYS = ("spring.config.activate.onprofile", "spring.profiles")


@dataclass(frozen=True)
class _Section:
    """One section of a Spring configuration file. Sections are separated by `---` and can apply to
    different profiles.
    """

    assignments: list[Assignment]
    add: Callable[[Sequence[str], str], Edit]


def read_spring_boot_config_file(source: Source, options: ReadOptions, *, is_yaml: bool) -> Document:
    sections = _split_yaml_into_sections(source) if is_yaml else _split_properties_into_sections(source)
    given = get_file_roles_from_command_line(source.path, options)
    document = Document(
        source.path, "spring", "given with --role" if given else "spring.kafka properties", client="java"
    )
    roles = [role for role in CLIENT_ROLES if role in (given or CLIENT_ROLES)]
    for section in sections:
        entries = [entry for each in section.assignments for entry in convert_property(each, each.key)]
        for entry in entries:
            if entry.role not in roles:
                entry.ignored = "excluded with --role"
        conditions = [each for each in section.assignments if _is_activation_key(each.key)]
        make_slots = partial(_make_slots, section, roles)
        document.entries += entries
        document.slots += make_slots(0)
        document.sections.append(
            SpringSection(
                conditions[0].origin if conditions else Origin(source.path),
                ",".join(each.value for each in conditions),
                {each.key: Property(each.value, each.origin) for each in section.assignments},
                entries,
                make_slots,
            )
        )
    return document


def _is_activation_key(key: str) -> bool:
    return re.sub(r"[-_]|\[\d+\]$", "", key.lower()) in _ACTIVATION_KEYS


def _make_slots(section: _Section, roles: Sequence[Role], layer: int) -> list[Slot]:
    return [Slot(role, partial(_build_edit_adding_setting, section, role), layer=layer) for role in roles]


def _build_edit_adding_setting(section: _Section, role: Role, name: str, value: str) -> Edit:
    typed = next((spelling for spelling, known in TYPED_NAMES[role].items() if known == name), None)
    return section.add(("spring", "kafka", role, *([typed] if typed else ["properties", name])), value)


def _split_yaml_into_sections(source: Source) -> list[_Section]:
    return [
        _Section(root.flatten_to_dotted_keys(), partial(_build_edit_adding_yaml_property, root))
        for root in parse_yaml(source)
        if root.is_mapping
    ]


def _build_edit_adding_yaml_property(root: Tree, path: Sequence[str], value: str) -> Edit:
    """Return the text edit that adds a property to a Spring YAML file, under the deepest existing mapping
    on the property's dotted path. Keys in the file can contain dots.
    """
    parent = root
    depth = 0
    for keys, tree in root.walk():
        parts = ".".join(keys).split(".")
        if (
            (tree.is_mapping or tree.is_null)
            and depth < len(parts) < len(path)
            and parts == list(path[: len(parts)])
        ):
            parent = tree
            depth = len(parts)
    return parent.build_edit_adding_value_at_path(path[depth:], value)


def _split_properties_into_sections(source: Source) -> list[_Section]:
    assignments = parse_properties(source)
    separators = [found.start() for found in re.finditer(r"^[#!]---\s*$", source.text, re.MULTILINE)]
    groups = [
        [each for each in assignments if start <= each.start < end]
        for start, end in pairwise([0, *separators, len(source.text)])
    ]
    return [
        _Section(group, partial(_build_edit_adding_property_line, source, group)) for group in groups if group
    ]


def _build_edit_adding_property_line(
    source: Source, group: list[Assignment], path: Sequence[str], value: str
) -> Edit:
    related = [each for each in group if each.key.startswith(".".join(path[:3]))] or group
    return insert_after_assignment(source, related[-1], f"{'.'.join(path)}={value}")
