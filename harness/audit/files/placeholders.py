"""Expands `${NAME}` placeholders in configuration files. The environment variables of the chaos process
are not used, because they differ from those of the user's deployment.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

MAX_DEPTH, MAX_LENGTH = 8, 10_000
_PLACEHOLDER = re.compile(
    r"\$\{env:(?P<provided>\w+)\}"
    r"|\$\{(?!(?:file|directory|dir|secrets|configmaps|vault|env):)(?P<name>[\w.]+(?:(?<=[a-z])-[a-z][\w.]*)*)"
    r"(?:(?P<operator>:?[-?]|:)(?P<default>[^{}]*))?\}"
    r"|(?<!\$)\$(?P<bare>[A-Za-z_]\w*)"
)
_UNRESOLVED = re.compile(r"\$[{(A-Za-z_]|\{\{|#\{|<%|%\(|^@.+@$|^<.+>$|^%.+%$|^__.+__$")


def expand_placeholders(
    text: str, variables: Mapping[str, str], *, spring: bool = False
) -> tuple[str, list[str]]:
    """Replace the resolvable `${NAME}` placeholders in the text. Return the new text, and the names of the
    unset variables for which a placeholder's default value was used.

    In Spring, the default of `${NAME:-1}` is -1. Everywhere else it is 1, as in a shell.
    """
    defaulted: list[str] = []

    def expand_matched_placeholder(found: re.Match[str]) -> str:
        name, operator = found["provided"] or found["name"] or found["bare"], found["operator"]
        if name in variables and (variables[name] or operator != ":-" or spring):
            return variables[name]
        if operator is None or operator.endswith("?"):
            return found[0]
        defaulted.append(name)
        return (operator[1:] if spring else "") + found["default"]

    for _ in range(MAX_DEPTH):
        if len(text) > MAX_LENGTH or text == (text := _PLACEHOLDER.sub(expand_matched_placeholder, text)):
            break
    return text, defaulted


def has_placeholder(text: str) -> bool:
    return _UNRESOLVED.search(text.strip()) is not None


def find_first_referenced_variable(text: str) -> str | None:
    """Return the name of the first variable that `text` refers to."""
    found = _PLACEHOLDER.search(text)
    return found and (found["provided"] or found["name"] or found["bare"])
