"""Compose's variable substitution and env files, for machines without Docker Compose."""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import partial
from pathlib import Path

from ...api.errors import UserError
from ...files.variables import OPERATOR, apply_operator, replace_references

BRACED = re.compile(rf"(?P<name>[A-Za-z_]\w*)(?:(?P<how>{OPERATOR})(?P<other>.*))?", re.ASCII | re.DOTALL)
ASSIGNMENT = re.compile(
    r"""[ \t]*(?:\#[^\n]*|(?:export[ \t]+)?(?P<name>[\w.-]+)[ \t]*(?:[=:][ \t]*(?:
        (?:'(?P<literal>(?:[^'\\]|\\[^'])*)'|"(?P<quoted>(?:[^"\\]|\\[nrt"\\$])*)")[ \t]*(?:\#[^\n]*)?
        |(?P<plain>(?:[^'"\s][^\n]*)?)
    ))?)?(?:\n|\Z)""",
    re.VERBOSE,
)
"""Matches one entry of an env file, a comment or an empty line."""
REFERENCE = re.compile(
    r"\$\{?(?P<reference>[A-Za-z_]\w*)|^[ \t]*(?:- )?(?P<inherited>[A-Z_][A-Z0-9_]*):?[ \t]*$", re.MULTILINE
)
"""Matches an interpolated variable, or one that a service lists without a value."""
MACHINE_VARIABLES = frozenset({"HOME", "PATH", "PWD", "USER", "UID", "GID", "TMPDIR"})
"""Variables that describe where a Compose file runs, and not which variant of it."""
ESCAPES = {"n": "\n", "r": "\r", "t": "\t", "$": "$$"}
INSTALL_COMPOSE = "install Docker Compose, which chaos then uses to read the file"


def find_referenced_variables(path: Path) -> set[str]:
    """Return the names that a Compose file, or a file that it includes or extends, may take from the
    environment.
    """
    names: set[str] = set()
    files = [path.resolve()]
    for file in files:
        text = file.read_text(errors="replace").replace("$$", "") if file.is_file() else ""
        names.update(match["reference"] or match["inherited"] for match in REFERENCE.finditer(text))
        for other in (
            (file.parent / word).resolve() for word in re.findall(r"[\w./-]{1,200}\.ya?ml\b", text)
        ):
            if other not in files:
                files.append(other)
    return names


def substitute_variables(where: str, text: str, known: Mapping[str, str]) -> str:
    """Substitute variables such as `${NAME:-${OTHER}}`. Raises `UserError` for invalid syntax or a missing
    required variable.
    """

    def evaluate(body: str) -> str:
        if body == "$":
            return body
        if (reference := BRACED.fullmatch(body)) is None:
            raise UserError(
                f"{where}: invalid variable reference: expected ${{NAME}} or ${{NAME:-default}}: "
                "write $$ for a dollar sign"
            )
        name, operator = reference["name"], reference["how"] or ""
        other = partial(substitute_variables, where, reference["other"] or "", known)
        value = apply_operator(known.get(name), operator, other)
        if value is None and operator:
            raise UserError(f"{where}: {name} is not set: {other()}".removesuffix(": "))
        return value or ""

    return replace_references(text, evaluate)


def read_env_file(path: Path, known: Mapping[str, str]) -> dict[str, str]:
    """Read the variables of a Compose env file. A value may refer to variables from earlier lines or from
    the mapping `known`. Raises `UserError` for an invalid line.
    """
    try:
        text = path.read_text(encoding="utf-8-sig")
    except OSError as error:
        raise UserError(f"{path}: {error.strerror}") from None
    except UnicodeDecodeError:
        raise UserError(f"{path}: not UTF-8 text: save it as UTF-8") from None
    values: dict[str, str] = {}
    position = 0
    line = 1
    while position < len(text):
        entry = ASSIGNMENT.match(text, position)
        where = f"{path}:{line}"
        if entry is None:
            raise UserError(f"{where}: expected NAME=value: simplify the line, or {INSTALL_COMPOSE}")
        position = entry.end()
        line = line + entry[0].count("\n")
        name = entry["name"]
        if entry["literal"] is not None:
            values[name] = entry["literal"]
        elif entry["quoted"] is not None:
            unescaped = re.sub(r"\\(.)", lambda escape: ESCAPES.get(escape[1], escape[1]), entry["quoted"])
            values[name] = substitute_variables(where, unescaped, {**values, **known})
        elif entry["plain"] is not None:
            plain = entry["plain"].partition(" #")[0].rstrip()
            values[name] = substitute_variables(where, plain, {**values, **known})
        elif name in known:
            values[name] = known[name]
    return values
