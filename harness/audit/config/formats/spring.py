"""Reads Spring Boot's `application.yml` and `application.properties`, with their profiles."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import pairwise
from pathlib import Path

from ..document import Document, Slot
from ..model import ReadOptions, Role
from ..placeholders import expand_placeholders
from ..source import Edit, Source
from .assignments import Assignment, insert_after_assignment, parse_properties
from .roles import CLIENT_ROLES, get_file_roles_from_command_line
from .spring_names import TYPED_NAMES, convert_property
from .yaml_tree import Tree, parse_yaml

_ACTIVATION_KEYS = ("spring.config.activate.on-profile", "spring.profiles")


@dataclass(frozen=True)
class _Section:
    """One section of a Spring configuration file. Sections are separated by `---` and can apply to
    different profiles.
    """

    assignments: list[Assignment]
    add: Callable[[Sequence[str], str], Edit]

    def find_last_value_for_keys(self, *keys: str) -> str:
        return next((each.value for each in reversed(self.assignments) if each.key in keys), "")


def read_spring_boot_config_file(source: Source, options: ReadOptions, *, is_yaml: bool) -> Document:
    sections = _split_yaml_into_sections(source) if is_yaml else _split_properties_into_sections(source)
    given = get_file_roles_from_command_line(source.path, options)
    document = Document(
        source.path, "spring", "given with --role" if given else "spring.kafka properties", client="java"
    )
    declared = next(
        filter(None, (section.find_last_value_for_keys("spring.profiles.active") for section in sections)), ""
    )
    profiles = options.profiles or re.findall(
        r"[^,\s]+", expand_placeholders(declared, options.variables, spring=True)[0]
    )
    active = [
        section
        for section in sections
        if _is_profile_expression_active(section.find_last_value_for_keys(*_ACTIVATION_KEYS), profiles)
    ]
    if any(section.find_last_value_for_keys(*_ACTIVATION_KEYS) for section in sections):
        document.assumptions.append(
            f"Active Spring profiles in {source.path}: {', '.join(profiles) or 'none'} (--profile)."
        )
    # A profile's own file takes precedence over the common one, and properties take precedence over YAML.
    file_profile = re.fullmatch(r"application-(.+)", Path(source.path).stem)
    is_other_profile = file_profile is not None and bool(options.profiles) and file_profile[1] not in profiles
    layer = 2 * (file_profile is not None) + (not is_yaml)
    variables = {each.key: each.value for section in active for each in section.assignments}
    for section in sections:
        entries = [entry for each in section.assignments for entry in convert_property(each, each.key)]
        is_active = section in active and not is_other_profile
        for entry in entries:
            entry.layer = layer
            entry.variables = variables
            if not is_active:
                entry.ignored, entry.is_mistake = (
                    "this setting belongs to a Spring profile that is not active (--profile)",
                    False,
                )
            elif given and entry.role not in given:
                entry.ignored = "excluded with --role"
        document.entries += entries
        if is_active and (entries or not document.slots):
            roles = [role for role in CLIENT_ROLES if role in (given or CLIENT_ROLES)]
            document.slots += [
                Slot(role, partial(_build_edit_adding_setting, section, role), layer=layer) for role in roles
            ]
    return document


def _is_profile_expression_active(expression: str, profiles: Sequence[str]) -> bool:
    def matches_active_profiles(term: str) -> bool:
        return (term.strip("!() ") in (profiles or ["default"])) != term.strip("( ").startswith("!")

    return not expression or any(
        all(map(matches_active_profiles, option.split("&"))) for option in re.split(r"[,|]", expression)
    )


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
    parent, depth = root, 0
    for keys, tree in root.walk():
        parts = ".".join(keys).split(".")
        if (
            (tree.is_mapping or tree.is_null)
            and depth < len(parts) < len(path)
            and parts == list(path[: len(parts)])
        ):
            parent, depth = tree, len(parts)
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
