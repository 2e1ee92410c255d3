"""The drivers that `chaos new driver` writes."""

from __future__ import annotations

from collections.abc import Mapping
from importlib.resources import files
from typing import NamedTuple


class Template(NamedTuple):
    """`sources` maps each file to create to its template, and `run` is the command before the first file."""

    sources: Mapping[str, str]
    run: tuple[str, ...]

    def read(self) -> dict[str, str]:
        folder = files(__package__).joinpath("templates")
        return {name: folder.joinpath(f"{source}.txt").read_text() for name, source in self.sources.items()}


TEMPLATES: Mapping[str, Template] = {
    "go": Template({"main.go": "driver.go"}, ("go", "run")),
    "node": Template({"driver.mjs": "driver.mjs"}, ("node",)),
    "java": Template({"Driver.java": "driver.java"}, ("java",)),
    "rust": Template(
        {"Cargo.toml": "Cargo.toml", "main.rs": "driver.rs"}, ("cargo", "run", "-q", "--manifest-path")
    ),
    "python": Template({"driver.py": "driver.py"}, ("python3",)),
}
