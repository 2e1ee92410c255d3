"""Detects the format of a file from its content, and reads it."""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path
from typing import get_args

from ....api.errors import UserError, make_unknown_name_error
from ..document import Document
from ..model import Format, ReadOptions
from ..names import accepting_roles
from ..source import Source
from .compose import read_docker_compose_file
from .describe import is_kafka_describe_output, read_kafka_describe_output
from .environment import read_env_file
from .properties import read_properties
from .roles import get_file_roles_from_command_line
from .spring import read_spring_boot_config_file
from .strimzi import read_strimzi_resources
from .yaml_tree import parse_yaml


def read_detected_format(path: str, options: ReadOptions, load: Callable[[str], Source]) -> Document:
    """Read and parse one configuration file. Raises `UserError` if the file has no Kafka settings."""
    source = load(path)
    chosen = options.formats.get(path) or _detect_format(source)
    match chosen:
        case "properties":
            document = read_properties(source, options)
        case "spring":
            document = read_spring_boot_config_file(source, options, is_yaml=_is_yaml(source))
        case "describe":
            document = read_kafka_describe_output(source)
        case "env":
            document = read_env_file(source, options)
        case "compose":
            document = read_docker_compose_file(source, options, load)
        case "strimzi":
            document = read_strimzi_resources(source, options)
        case _:
            raise make_unknown_name_error("format", chosen, get_args(Format))
    declares_something = document.node_groups or (chosen in ("describe", "strimzi") and document.slots)
    if not declares_something and not any(
        accepting_roles(entry.name) or chosen == "spring" for entry in document.entries
    ):
        raise UserError(
            f"{path}:1: no Kafka settings found (read as {chosen}): check the path, or pass --format {path}=FORMAT "
            f"with one of {', '.join(get_args(Format))}"
        )
    given = get_file_roles_from_command_line(path, options)
    if given and not set(given) & set(document.roles):
        raise UserError(
            f"--role {path}={options.roles[path]}: a file in the format {chosen} cannot have this role: remove the --role option for this file"
        )
    return document


def _detect_format(source: Source) -> Format:
    def has_line_matching(pattern: str) -> bool:
        return any(re.match(pattern, line) for line in source.lines)

    if is_kafka_describe_output(source):
        return "describe"
    if _is_yaml(source):
        if "strimzi.io/" in source.text and not has_line_matching("services:|spring[.:]"):
            return "strimzi"
        roots = parse_yaml(source)
        if any(key.partition(".")[0] == "spring" for root in roots for key, _ in root.list_key_value_pairs()):
            return "spring"
        if any(root.find_node_at_path("services") for root in roots):
            return "compose"
        # Flat `key: value` lines are also valid properties. Nested ones would be misread.
        is_flat = not any(child.is_mapping for root in roots for _, child in root.list_key_value_pairs())
        return "properties" if is_flat else "spring"
    if has_line_matching(r"\s*spring\.(kafka|cloud\.stream)\."):
        return "spring"
    is_env = has_line_matching(r"\s*(export\s+)?(SPRING_)?KAFKA_\w+\s*=") and not has_line_matching(
        r"\s*[a-z]+\.[a-z.]+\s*="
    )
    return "env" if is_env else "properties"


def _is_yaml(source: Source) -> bool:
    suffixes = set(Path(source.path.lower()).suffixes)
    if suffixes & {".yml", ".yaml", ".json"}:
        return True
    return ".properties" not in suffixes and any(
        re.match(r"(spring|services):\s*$|apiVersion:\s", line) for line in source.lines
    )
