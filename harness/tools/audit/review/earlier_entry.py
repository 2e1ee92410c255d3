"""Finds the files and options that an `[[audits]]` entry had in an earlier revision."""

from __future__ import annotations

import tomllib
from pathlib import Path

import msgspec

from ....api.errors import UserError
from ..request import AuditRequest
from ..suite_entry import AuditEntry
from .base import read_earlier_file


def find_earlier_request(name: str, suite: Path, against: str) -> AuditRequest | None:
    """Return None if the earlier suite has no valid entry of that name.

    A change can remove a file from the entry, or alter its `settings`, although no file differs.
    """
    try:
        document = tomllib.loads((read_earlier_file(suite, against) or b"").decode("utf-8-sig"))
        section = document if "audits" in document else document["tool"]["chaos"]
        table = next(each for each in section["audits"] if each["name"] == name)
        return msgspec.convert(table, AuditEntry).build_audit_request(suite.parent)
    except (UserError, ValueError, LookupError, TypeError, StopIteration, msgspec.ValidationError):
        return None
