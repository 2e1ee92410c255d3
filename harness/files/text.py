"""Reading of hand-written text files, which may have a byte order mark, UTF-16 encoding or any line
endings.
"""

from __future__ import annotations

import codecs
import json
import re
from pathlib import Path
from typing import Any

import msgspec

from ..api.errors import UserError
from .toml_text import parse_toml

UTF_16 = (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)
MAX_FILE_BYTES = 16 << 20


def read_text(path: Path) -> str:
    """Return the text of a file with normalized line endings.

    Raises `UserError` if the file is unreadable, larger than 16 MB, or neither UTF-8 nor UTF-16 with a byte
    order mark.
    """
    try:
        with path.open("rb") as file:
            data = file.read(MAX_FILE_BYTES + 1)
    except OSError as error:
        raise UserError(f"{path}: {error.strerror}: check the path") from None
    if len(data) > MAX_FILE_BYTES:
        raise UserError(
            f"{path}: the file has more than {MAX_FILE_BYTES >> 20} MB, "
            "which is too large for a configuration file: check the path"
        )
    encoding = "utf-16" if data.startswith(UTF_16) else "utf-8-sig"
    try:
        text = data.decode(encoding)
    except UnicodeDecodeError as error:
        line = data.count(b"\n", 0, error.start) + 1
        raise UserError(
            f"{path}: line {line} is not {encoding.removesuffix('-sig').upper()} "
            f"(byte {data[error.start]:#x}): save the file as UTF-8"
        ) from None
    return text.replace("\r\n", "\n").replace("\r", "\n")


def read_json(path: Path) -> Any:
    """Parse a JSON file. Raises `UserError` with the line number of a syntax error."""
    text = read_text(path)
    try:
        return msgspec.json.decode(text)
    except (msgspec.MsgspecError, RecursionError) as error:
        raise UserError(f"{path}: {_describe_json_error(text, error)}") from None


def _describe_json_error(text: str, first: Exception) -> str:
    """Parse the text again with the standard library, whose errors say more than those of msgspec."""
    try:
        json.loads(text)
    except json.JSONDecodeError as error:
        is_comment = text.startswith(("//", "/*", "#"), error.pos)
        problem = "JSON has no comments: remove this one" if is_comment else f"not valid JSON: {error.msg}"
        return f"line {error.lineno}, column {error.colno}: {problem.removesuffix(' at')}"
    except (ValueError, RecursionError):
        pass
    # The standard library accepts NaN and Infinity.
    if byte := re.search(r" \(byte (\d+)\)", str(first)):
        line = text.encode().count(b"\n", 0, int(byte[1])) + 1
        return f"line {line}: {str(first).replace(byte[0], '')}"
    return str(first)


def read_toml(path: Path) -> dict[str, Any]:
    """Parse a TOML file. Raises `UserError` with the line number of a syntax error."""
    text = read_text(path)
    try:
        return parse_toml(text)
    except UserError as error:
        raise UserError(f"{path}: {error}") from None
