"""Loads the names of earlier releases from `aliases.toml`. `compat.py` imports it only when a name is not found."""

import tomllib
from pathlib import Path

from .compat import MEMBERS

_TABLES = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))

MODULES: dict[str, str] = _TABLES["modules"]
"""Old module name -> current module name."""

NAMES: dict[str, dict[str, str]] = {
    module: _TABLES["names"].get(module, {}) | MEMBERS.get(module, {})
    for module in _TABLES["names"] | MEMBERS
}
"""Current module -> its old names. The module "" is `chaos_harness` itself.

`"old": "new"` is a renamed function, class or constant. `"old": "other.module:new"` is one that moved.
`"Class.old": "new"` is a renamed method or property, under the current name of the class.
"""

HARNESS_MODULES_0_1: dict[str, str] = _TABLES["harness_modules_0_1"]
OTHER_MODULES_0_1: dict[str, str] = _TABLES["other_modules_0_1"]
