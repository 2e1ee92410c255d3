"""Describes the evidence of a run's stalls for the summary and the reports."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import msgspec

from ..harness.api.formatting import format_seconds
from ..harness.run.checking.stuck_clients import StuckClient
from .advice import replace_control_characters


def format_stall_evidence(result: Mapping[str, Any], folder: Path | None = None) -> list[str]:
    """Return labelled lines for the stuck clients and the stacks of `result.json`, which is in `folder`."""
    try:
        clients = msgspec.convert(result.get("stuck_clients", ()), list[StuckClient])
        stacks = msgspec.convert(result.get("stacks", ()), list[str])
    except msgspec.ValidationError as error:
        return [replace_control_characters(f"the evidence of stalls in result.json is damaged: {error}")]
    lines = []
    for each in clients:
        lines.append(
            f"stuck      {each.client} ({each.anomaly}): `{each.operation}` ended at "
            f"{format_seconds(each.time)} with {each.outcome}"
        )
        for exchange in each.exchanges:
            lines.append(f"  request  {format_seconds(exchange.time)}: {exchange.request}")
            lines.append(f"  response {exchange.response}")
    if stacks:
        lines.append(
            f"stacks     {', '.join(stacks)} in {folder or 'the run directory'}, from the end of the run"
        )
    return [replace_control_characters(line) for line in lines]
