"""Keeps the scenarios that have passed, so that `--resume` can continue an interrupted checklist."""

from __future__ import annotations

import contextlib
import hashlib
from pathlib import Path

import msgspec

from ...api.masking import mask_secrets_in_text
from ..request import Subject
from ..testing.records import ScenarioRecord


class Journal:
    """A file with a record on each line. Checklists with the same project and options share it."""

    def __init__(self, subject: Subject, root: Path) -> None:
        request = msgspec.structs.replace(
            subject.request, budget="", jobs=1, port_variables=(), fail_fast=False, resume=False
        )
        identity = mask_secrets_in_text(f"{subject.project.invocation.directory} {request}")
        self._path = root / f"compose-{hashlib.sha256(identity.encode()).hexdigest()[:8]}.journal.jsonl"

    def read(self) -> list[ScenarioRecord]:
        """Return the records. One that cannot be read only means that its scenario is tried again."""
        records = []
        with contextlib.suppress(OSError):
            for line in self._path.read_bytes().splitlines():
                with contextlib.suppress(ValueError, msgspec.MsgspecError):
                    records.append(msgspec.json.decode(line, type=ScenarioRecord))
        return [each for each in records if each.effective and not (each.finding or each.shortfall)]

    def add(self, record: ScenarioRecord) -> None:
        # The line starts with a line break, in case a kill has cut the previous one short.
        with contextlib.suppress(OSError), self._path.open("ab") as file:
            file.write(b"\n" + msgspec.json.encode(record))

    def remove(self) -> None:
        with contextlib.suppress(OSError):
            self._path.unlink()
