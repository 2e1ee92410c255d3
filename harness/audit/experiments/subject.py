"""The interface through which an audit accesses the configuration that it tests."""

from __future__ import annotations

from typing import Protocol

from ..config import Change, Configuration, Patch
from .failures import ScenarioGroup


class Subject(Protocol):
    """A configuration of Kafka or of the quorum store, and the changes that could make it safer."""

    @property
    def configuration(self) -> Configuration | None:
        """The configuration that was read from the user's files, or None if the audit has no files."""

    def list_assumptions(self) -> tuple[str, ...]: ...

    def list_edits(self) -> dict[str, str]:
        """Return the candidate setting changes that could prevent data loss: a safer value for each
        setting that has one, cheapest change first.
        """

    def list_failures(self, change: Change, *, simulated: bool = False) -> tuple[ScenarioGroup, ...]:
        """Return the failures to test once `change` is applied to the settings. Raises `UserError` if the
        system would reject the changed settings.

        `simulated` replaces the backend with the simulator.
        """

    def build_patches(self, change: Change) -> tuple[Patch, ...]: ...

    def list_requirements(self, change: Change) -> tuple[str, ...]:
        """Return the additional steps that a change of settings requires from the user, such as changing
        the application's code.
        """
