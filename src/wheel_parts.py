"""Build hook that compiles the C files into the wheel.

Without a compiler, or with CHAOS_KERNEL=python, the wheel is pure Python. Such a wheel, like an editable
install, compiles them on first use instead. `release.py` gives the compiled wheel its manylinux tag.
"""

from __future__ import annotations

import os
import runpy
import sys
import sysconfig
import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

PACKAGE = Path("chaos_harness")


class CompiledParts(BuildHookInterface):  # type: ignore[type-arg]
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        if version == "editable" or sys.platform != "linux":
            return
        top = Path(self.root)
        builder = runpy.run_path(str(top / "harness" / "native.py"))
        if os.environ.get(builder["SWITCH"]) == "python":
            return
        self.scratch = tempfile.TemporaryDirectory()
        for source in builder["find_sources"]():
            name = builder["built_name"](source)
            built = Path(self.scratch.name, name)
            if not builder["build"](source, built):
                continue
            build_data["force_include"][str(built)] = str(PACKAGE / source.parent.relative_to(top) / name)
            build_data["tag"] = "py3-none-" + sysconfig.get_platform().replace("-", "_").replace(".", "_")
            build_data["pure_python"] = False

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        if hasattr(self, "scratch"):
            self.scratch.cleanup()
