"""A journal of finished runs, keyed by specification, from which an interrupted campaign can resume.

Each finished run appends one line of JSON. Simulated runs are deterministic, so a journaled run need not be
repeated, and a run that several parts of a campaign share executes once.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import msgspec

from ..api.errors import UserError
from ..api.probes import PROBE_INTERVAL
from ..api.spec import Spec
from ..api.text.versions import parse_series
from ..files import json_lines
from ..run.planning.plan import get_chaos_version
from ..run.secrets import mask_secrets_in_spec
from .runs import RunLine


class _Line(msgspec.Struct, frozen=True, omit_defaults=True):
    asked: str
    run: RunLine
    spec: Spec | None = None
    """The specification whose key is `asked`. Older journals omit it."""


FIELDS_ADDED_LATER: Final = (
    "episodes",
    "driver",
    "accept",
)
"""Specification fields that older journals lack. They are omitted from the key if they have their default
value.
"""
_DEFAULT: Final = Spec()

_START: Final = b'{"asked":'
"""The prefix of every journal line."""


def is_journal_of_runs(path: Path) -> bool:
    """Return True if the file exists and begins like a `Journal`."""
    try:
        with path.open("rb") as file:
            return file.read(len(_START)) == _START
    except OSError:
        return False


class Journal:
    """A store of finished runs, kept only in memory if `path` is None. An invalid or unwritable file
    raises `UserError`.

    `is_named` means that the user chose the file. Unless the journal `remembers` new runs, it only writes
    them, which saves memory in a long series.
    """

    def __init__(self, path: Path | None = None, *, is_named: bool = True, remembers: bool = True) -> None:
        self._path = path
        self._is_named = is_named
        self._remembers = remembers
        self._lines: dict[str, _Line] = {}
        if path is not None and path.exists():
            self._load_from_file(path)

    @property
    def resume_instructions(self) -> str | None:
        """Instructions for resuming an interrupted campaign, or None if the journal has no file."""
        if self._path is None or not (self._is_named or self._path.exists()):
            return None
        option = f"--journal {self._path}" if self._is_named else "--resume"
        return f"resume with the same command and `{option}`"

    def __len__(self) -> int:
        return len(self._lines)

    def __iter__(self) -> Iterator[tuple[Spec, RunLine]]:
        """Iterate over (specification, result) pairs in completion order."""
        return ((line.spec, line.run) for line in self._lines.values() if line.spec is not None)

    def get(self, asked: str) -> RunLine | None:
        """Return the recorded result of the run whose specification has the hash `asked`, or None if there
        is none.
        """
        line = self._lines.get(asked)
        return None if line is None else line.run

    def add(self, spec: Spec, run: RunLine) -> None:
        line = _Line(hash_run_spec_and_chaos_version(spec), run, spec)
        if self._remembers:
            self._lines[line.asked] = line
        if self._path is None:
            return
        try:
            masked = _Line(line.asked, run, mask_secrets_in_spec(spec))
            json_lines.append_line(self._path, msgspec.json.encode(masked))
        except OSError as error:
            if self._is_named:
                raise UserError(f"cannot write {self._path}: {error.strerror}") from None
            # The user did not ask for this file, and a run that it lacks is only repeated.
            self._path = None

    def _load_from_file(self, path: Path) -> None:
        try:
            lines, torn = json_lines.read_lines(path)
            for line in msgspec.json.Decoder(_Line).decode_lines(lines):
                self._lines[line.asked] = line
            if not torn.startswith(_START[: len(torn)]):
                raise UserError(f"{path} is not a run journal: choose another file")
            if torn:
                json_lines.replace_tail(path, len(lines))
        except OSError as error:
            raise UserError(f"cannot read {path}: {error.strerror}") from None
        except json_lines.DAMAGE as error:
            raise UserError(f"{path} is not a run journal: {error}: choose another file") from None


def hash_run_spec_and_chaos_version(spec: Spec, series: str = "") -> str:
    """Return a hash of the specification and the major.minor version of chaos. Another version may give
    different results. `series` names another version than the installed one.
    """
    series = series or ".".join(get_chaos_version().split(".")[:2])
    asked = msgspec.structs.replace(spec, chaos_version=f"{series}.0")
    fields = msgspec.to_builtins(asked)
    # The searches and audits of releases without probes had no need to turn them off.
    if (parse_series(series) or (0, 0)) < (0, 13) and fields["settings"].get(PROBE_INTERVAL.name) == 0:
        del fields["settings"][PROBE_INTERVAL.name]
    for name in FIELDS_ADDED_LATER:
        if fields[name] == getattr(_DEFAULT, name):
            del fields[name]
    return hashlib.sha256(msgspec.json.encode(fields)).hexdigest()[:32]
