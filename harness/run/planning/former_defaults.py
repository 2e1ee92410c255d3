"""The defaults of earlier releases, with which their stored specifications still run."""

from __future__ import annotations

import functools
import tomllib
from pathlib import Path

from ...api.settings import Value
from ...api.text.versions import parse_series


def get_former_defaults(version: str) -> dict[str, Value]:
    """Return the settings that restore the defaults of a version of chaos.

    The result is empty if `version` is no version number, as in a specification that was never stored.
    """
    if (stored := parse_series(version)) is None:
        return {}
    defaults: dict[str, Value] = {}
    # If a default has changed twice, the first change after `version` has the value that applied then.
    for series, values in sorted(_read_table().items(), reverse=True):
        if series > stored:
            defaults |= values
    return defaults


@functools.cache
def _read_table() -> dict[tuple[int, int], dict[str, Value]]:
    table = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))
    return {series: values for name, values in table.items() if (series := parse_series(name))}
