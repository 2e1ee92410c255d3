"""Keeps the top-level imports of release 0.1 working (`import harness.workload`, `import systems.broker`).

`_chaos_harness_start` appends a finder to `sys.meta_path` that calls `find_spec` for these names only.
Because the finder comes last, a user's own package of the same name takes precedence.
"""

from __future__ import annotations

import importlib
import sys
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any

from .aliases import HARNESS_MODULES_0_1, MODULES, OTHER_MODULES_0_1
from .compat import make_alias_spec

PACKAGE = "chaos_harness"
TOPS = frozenset({"harness", "systems", "nemeses", "checkers", "workloads", "reports"})


def get_current_name(name: str) -> str:
    """Return the current name of a 0.1 module: `harness.workload` -> `chaos_harness.harness.api.workload`."""
    top, *rest = OTHER_MODULES_0_1.get(name, name).split(".")
    if name.startswith("harness.") and rest[0] in HARNESS_MODULES_0_1:
        rest[0] = HARNESS_MODULES_0_1[rest[0]]
    name_in_0_2 = ".".join((top, *rest))
    return f"{PACKAGE}.{MODULES.get(name_in_0_2, name_in_0_2)}"


def find_spec(name: str) -> ModuleSpec | None:
    """Return the spec of a 0.1 module that no other finder knows, or None if chaos had no such module."""
    top, *rest = name.split(".")
    if top not in TOPS:
        return None
    if not any(isinstance(finder, SubmoduleFinder) for finder in sys.meta_path):
        sys.meta_path.insert(0, SubmoduleFinder())
    if not rest:
        return ModuleSpec(name, _EmptyPackageLoader(), is_package=True)  # type: ignore[arg-type]
    if getattr(sys.modules.get(top), "__file__", None) is not None:
        return None  # the user's own package, which lacks this module
    return _find_current_module(name)


def _find_current_module(name: str) -> ModuleSpec | None:
    spec = make_alias_spec(name, get_current_name(name))
    if spec is not None:
        _print_notice(name)
    return spec


_reported: list[str] = []


def _print_notice(name: str) -> None:
    """Print the current name of the module to standard error, once per process."""
    if not _reported:
        _reported.append(name)
        current = get_current_name(name)
        statement = importlib.import_module(PACKAGE).format_public_import(current)
        how = f"`{statement}`" if statement else "import it from there"
        sys.stderr.write(f"chaos: `{name}` is `{current}` now: {how}\n")


class SubmoduleFinder:
    """Finds submodules of a 0.1 package.

    It must come first: the path finder would load the file a second time.
    """

    def find_spec(self, name: str, path: Any = None, target: Any = None) -> ModuleSpec | None:
        parent, _, _ = name.rpartition(".")
        if name.partition(".")[0] not in TOPS or not parent:
            return None
        parent_name = getattr(sys.modules.get(parent), "__name__", "")
        return _find_current_module(name) if parent_name.startswith(f"{PACKAGE}.") else None


class _EmptyPackageLoader:
    """Creates a package without files. Its modules are found by name."""

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        module.__path__ = []
