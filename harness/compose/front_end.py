"""The front end of `chaos compose`, through which general commands describe and repeat its runs."""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NoReturn

from ..api.errors import UserError
from ..api.front_end import FrontEnd
from ..api.spec import Spec
from . import settings as own


class ComposeFrontEnd(FrontEnd):
    """An entry of chaos.toml is a whole checklist instead of one run, so `chaos ci` reads it itself."""

    command = own.NAME
    suite_key = ""
    reproduces_by_replay = True

    def to_spec(self, entry: Mapping[str, Any], start: Any, *, at: str, folder: Path) -> NoReturn:
        raise UserError(f"{at}: a Compose project needs a [[compose]] entry")

    def to_command(self, spec: Spec) -> None:
        return None

    def describe_code(self, settings: Mapping[str, Any]) -> list[str]:
        if not settings.get(own.NODES.name):
            return []
        arguments = settings.get(own.ARGUMENTS.name, "")
        found = [f"the Compose project `{arguments}` in {settings.get(own.DIRECTORY.name) or '.'}"]
        if settings.get(own.VARIABLES.name, "{}") != "{}":
            found[0] += f" with the variables {settings[own.VARIABLES.name]}"
        if image := settings.get(own.HELPER_IMAGE.name):
            found.append(f"the privileged helper image {image}")
        if tests := settings.get(own.TEST.name):
            found.append(f"the tests `{tests}`")
        for name in (own.SETUP.name, own.CHECKS.name, own.LEADER.name):
            found += [
                f"the command {shlex.quote(each)}" for each in own.split_scripts(settings.get(name, ""))
            ]
        if str(model := settings.get(own.MODEL.name, "")).lower().endswith(".py"):
            found.append(f"the Python file {model}")
        return found
