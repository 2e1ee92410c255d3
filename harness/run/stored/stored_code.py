"""Safeguards against silently executing code that a stored run refers to, because a run directory may have
been downloaded from an untrusted source.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...api import registry
from ...api.front_end import list_front_ends
from ...api.spec import Spec
from ...api.system import System
from ...api.text.masking import mask_secrets_in_settings

MODEL_SETTING = "linearizable.model"


class _UnloadedAdapter:
    """A placeholder for a user's adapter file, which lets a stored run be checked without executing that
    file.
    """

    capabilities: frozenset[str] = frozenset()

    def describe_guarantee(self, config: Mapping[str, Any]) -> str:
        return ""


def load_system_safely(name: str) -> System:
    """Load the system plugin needed to check a stored run. If the system is a user's adapter file, return
    a placeholder instead of executing that file.
    """
    system: System = (
        registry.copy_missing_members(_UnloadedAdapter(), System)
        if registry.is_adapter_file_path(name)
        else registry.load("systems", name)
    )
    return system


def describe_stored_code(spec: Spec, *, to_run: bool) -> list[str]:
    """Describe the user code that would be executed to check a stored run. With `to_run`, describe the
    code that would be executed to repeat the run.
    """
    config = mask_secrets_in_settings({**spec.config, **spec.settings})
    model = str(config.get(MODEL_SETTING, ""))
    found = [f"the Python file {model}"] if registry.is_adapter_file_path(model) else []
    if not to_run:
        return found
    if registry.is_adapter_file_path(spec.system):
        what = "the commands in" if registry.is_toml_system(spec.system) else "the Python file"
        found.append(f"{what} {spec.system}")
    if spec.driver:
        found.append(f"the driver `{spec.driver}`")
    for front_end in list_front_ends():
        found += front_end.describe_code(config)
    return found


def format_code_notices(spec: Spec, *, to_run: bool) -> list[str]:
    """Return the notices that tell the user which of the code named in a stored run is about to be
    executed.
    """
    return [
        f"chaos: executing {code}, as the stored run requests"
        for code in describe_stored_code(spec, to_run=to_run)
    ]
