"""The form in which every table of advice writes a step.

Unlike a stored `Step`, a row rejects unknown keys, because a misspelled key would drop a warning.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from types import MappingProxyType

from .advice import Precondition, Step


class PreconditionRow(Precondition, frozen=True, kw_only=True, forbid_unknown_fields=True):
    name: str = ""
    """The key under which a caller states whether it holds."""


class StepRow(Step, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A `Step` whose texts and commands can have placeholders."""

    only_if: tuple[PreconditionRow, ...] = ()

    def build(
        self,
        fill: Callable[[str], str] = str,
        fill_command: Callable[[str], str] = str,
        holds: Mapping[str, bool | None] = MappingProxyType({}),
    ) -> Step:
        """Return the step. `fill` replaces the placeholders of each text, and `fill_command` those of each
        command. `holds` has the state of the preconditions by their names.
        """
        return Step(
            text=fill(self.text),
            change=self.change,
            command=fill_command(self.command),
            only_if=tuple(
                Precondition(text=fill(each.text), check=fill_command(each.check), holds=holds.get(each.name))
                for each in self.only_if
            ),
            wait_until=fill(self.wait_until),
            cost=fill(self.cost),
            irreversible=self.irreversible,
        )
