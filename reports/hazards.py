"""The remark on anomalies that the settings permit, but that a run or a series did not show."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from ..harness.api.bugs.hazards import UnshownHazard
from .advice import LABEL_WIDTH, replace_control_characters


def read_hazards(result: Mapping[str, Any]) -> list[UnshownHazard]:
    """Return the unshown hazards of a stored result: that of a run, a test or a cell of a sweep."""
    try:
        return msgspec.convert(result.get("not_shown") or (), list[UnshownHazard])
    except msgspec.ValidationError:
        return []


def format_hazards(hazards: Iterable[UnshownHazard], indent: str = "") -> list[str]:
    return [
        f"{indent}{label:<{LABEL_WIDTH}} {replace_control_characters(text)}"
        for hazard in hazards
        for label, text in (("not shown", hazard.describe()), ("to see it", hazard.command))
        if text
    ]
