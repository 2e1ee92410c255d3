"""The lines that `--ignore` declares irrelevant."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from ...api.errors import UserError
from ..model import Origin


def parse_ignored(places: Iterable[str], paths: Iterable[str | None]) -> set[Origin]:
    """Return each `FILE:LINE` as an origin in one of `paths`. Raises `UserError` if it names another file."""
    known = {Path(path).resolve(): path for path in paths if path}
    ignored = set()
    for place in places:
        path, _, line = place.rpartition(":")
        if Path(path).resolve() not in known or not line.isdecimal():
            raise UserError(
                f"--ignore {place}: expected FILE:LINE, where FILE is one of {', '.join(known.values())}"
            )
        ignored.add(Origin(known[Path(path).resolve()], int(line)))
    return ignored
