"""The known flaws of an audited release, and the means to test and to remove them."""

from __future__ import annotations

from typing import NamedTuple

import msgspec

from ..model import Change, Patch
from .failures import Harm, ScenarioGroup


class Flaw(msgspec.Struct, frozen=True, kw_only=True):
    """A known flaw that the audited release has with the audited clients and settings."""

    name: str
    release: str
    effect: str
    precondition: str = ""
    """The condition for its harm, as a clause."""
    workaround: str = ""
    fixed_in: str = ""
    harms: tuple[Harm, ...] = ()
    """Its effects that the configuration is meant to prevent. Without any, it is harmless here."""


class Remedy(NamedTuple):
    """A change that removes a flaw, and the flaw's scenario with that change."""

    change: Change
    failure: ScenarioGroup
    patches: tuple[Patch, ...] = ()
    requirements: tuple[str, ...] = ()


class FlawTest(NamedTuple):
    flaw: Flaw
    failure: ScenarioGroup | None = None
    """The scenario that shows the flaw. It has the flaw's name."""
    remedy: Remedy | None = None
