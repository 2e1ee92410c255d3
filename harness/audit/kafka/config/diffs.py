"""Formats changed files as unified diffs that apply with `patch -p0` and show no secrets."""

from __future__ import annotations

import difflib
import re

from ....api.masking import MASK
from ...files.source import Source
from ...model import Patch
from .changes import OPTIONS, ChangedFiles
from .defaults import RULES
from .disclosure import is_value_safe_to_show, may_contain_secret
from .files import Files

MAX_CONTEXT_LINES = 3
_STRUCTURE = re.compile(
    r"\s*(?:|---|[#!].*|[\w.\[\]\"'<-]+:(?:\s+(?:[&*][\w-]+|[{}\[\],~]+|null))?|[{}\[\],]+"
    r"|(?:- )?(?:image|kind|name|apiVersion|replicas|partitions|version): .*|\w+ configs for .* are:)\s*"
)
"""Lines without a setting that may be shown as context."""


def format_changed_files_as_diffs(changed: ChangedFiles) -> tuple[Patch, ...]:
    patches = []
    for path, after in changed.after.sources.items():
        before = changed.before.sources.get(path)
        if before is None or before.text != after.text:
            diff, notes = _format_diff(changed, before or Source(path, ""), after)
            note = " ".join(dict.fromkeys([*changed.notes[path], *notes]))
            patches.append(
                Patch(path, diff, tuple(dict.fromkeys(changed.commands[path])), note, new_file=before is None)
            )
        elif changed.commands[path] or changed.notes[path]:
            patches.append(
                Patch(path, "", tuple(changed.commands[path]), " ".join(dict.fromkeys(changed.notes[path])))
            )
    if changed.notes[OPTIONS]:
        patches.append(Patch(OPTIONS, "", tuple(changed.commands[OPTIONS]), " ".join(changed.notes[OPTIONS])))
    return tuple(patches)


def _format_diff(changed: ChangedFiles, before: Source, after: Source) -> tuple[str, list[str]]:
    """Return a unified diff of one file, and notes on how to apply it. The diff has as many context lines
    as it can without showing a line that might contain a secret.
    """
    hidden = _find_possibly_secret_lines(changed.before, before) | _find_possibly_secret_lines(
        changed.after, after
    )
    for context in range(MAX_CONTEXT_LINES, -1, -1):
        old_name = before.path if before.text else "/dev/null"
        lines = list(
            difflib.unified_diff(
                _split_file_into_lines_for_diff(before),
                _split_file_into_lines_for_diff(after),
                old_name,
                after.path,
                n=context,
            )
        )
        if not any(line[1:].lstrip("\ufeff") in hidden for line in lines[2:] if not line.startswith("@@")):
            break
    body = [_mask_diff_line(line) if line[1:].lstrip("\ufeff") in hidden else line for line in lines[2:]]
    notes = []
    if body != lines[2:]:
        notes.append("Make this change by hand: the diff hides the parts of a line that could be secret.")
    elif before.encoding == "utf-16" or before.line_ending_characters == "\r":
        notes.append(
            "Make this change by hand: patch does not support the encoding or line endings of this file."
        )
    elif context == 0:
        notes.append(
            "The diff has no context, because nearby lines could be secret; git apply needs --unidiff-zero."
        )
    ended = (line if line.endswith("\n") else f"{line}\n\\ No newline at end of file\n" for line in body)
    return "".join([*lines[:2], *ended]), notes


def _split_file_into_lines_for_diff(source: Source) -> list[str]:
    lines = [line[:-1] + "\n" if line.endswith("\r") else line for line in source.lines]
    return ["\ufeff" + lines[0], *lines[1:]] if source.encoding == "utf-8-sig" else lines


def _find_possibly_secret_lines(files: Files, source: Source) -> set[str]:
    """Return the lines of a configuration file that might contain a secret, and therefore must not appear
    in a diff.
    """
    public: set[int] = set()
    private: set[int] = set()
    for entry in files.list_setting_assignments():
        if entry.origin.file == source.path:
            (public if is_value_safe_to_show(entry) else private).update(entry.lines)
    is_described = any(each.path == source.path and each.format == "describe" for each in files.documents)

    def must_hide_line(number: int, line: str) -> bool:
        # kafka-topics prints no secrets, whatever the name of the topic suggests.
        if is_described and line.isascii() and line.lstrip().startswith("Topic:"):
            return False
        is_known = number in public or _STRUCTURE.fullmatch(line)
        # A diff is UTF-8, so it cannot match other bytes.
        is_unprintable = source.encoding == "latin-1" and not line.isascii()
        return number in private or not is_known or is_unprintable or may_contain_secret(line)

    lines = [line.lstrip("\ufeff") for line in _split_file_into_lines_for_diff(source)]
    return {line for number, line in enumerate(lines, 1) if must_hide_line(number, line)}


def _mask_diff_line(line: str) -> str:
    """Mask everything in a diff line except the assignments of settings that the audit uses."""
    shown = [
        found[0]
        for found in re.finditer(r"""([A-Za-z][\w.-]*)["']?(?:=|: ?)["']?[\w-]+["']?""", line)
        if _is_audited_setting_name(found[1])
    ]
    return f"{line[0]}{' '.join([MASK, *shown, MASK] if shown else [MASK])}\n"


def _is_audited_setting_name(key: str) -> bool:
    name = re.sub(r"[-_]", ".", key.lower())
    return name in ("replicas", "replicationfactor") or any(
        f".{name}".endswith(f".{known}")
        for rule in RULES.values()
        if rule.minimum is not None
        for known in (rule.name, rule.topic_name)
    )
