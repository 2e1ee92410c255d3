"""Measures the bundled studies (`make studies`), and renders their page from the stored measurements."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import msgspec

from chaos_harness.harness.campaign.sweep.cells import Cell
from chaos_harness.harness.campaign.sweep.matrix import list_studies, load_matrix
from chaos_harness.harness.campaign.sweep.study import summarize_study
from chaos_harness.reports.impact import describe_time_scale
from chaos_harness.reports.trade_offs import build_tables, format_table, list_entries

STORED = Path(__file__).with_name("studies.jsonl")
SEED = 100
"""The studies were developed with their default seeds, which start at 0."""
SYSTEMS = {"broker": "Kafka", "quorum": "Dynamo and Cassandra"}
INTRODUCTION = f"""\
# Standard trade-offs

Each section is a bundled [study](../guides/sweeps.md#ask-a-question) of the simulated Kafka broker or of the
quorum store. Its answer and its tables come from the command shown, with `--seed {SEED}`. A figure is the
median over the seeds, with their range in parentheses. The guide explains
[how to read them](../guides/sweeps.md#read-the-loss-and-the-costs). A configuration that showed no
anomaly here may [still permit one](hazards.md) under other faults."""


def read_measurements() -> dict[str, list[Cell]]:
    return dict(msgspec.json.Decoder(tuple[str, list[Cell]]).decode_lines(STORED.read_bytes()))


def measure(name: str) -> list[Cell]:
    command = [sys.executable, "-m", "chaos_harness", "study", name, f"--seed={SEED}", "--jobs=1", "--json"]
    output = subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout
    cells = msgspec.convert(msgspec.json.decode(output)["cells"], list[Cell])
    # The examples name local directories.
    return [msgspec.structs.replace(cell, examples=()) for cell in cells]


def render() -> str:
    measured = read_measurements()
    matrices = [load_matrix(name) for name in list_studies()]
    impacts = (cell.worst.impact for cells in measured.values() for cell in cells if cell.worst)
    parts = [INTRODUCTION, describe_time_scale(impacts)]
    for system, title in SYSTEMS.items():
        parts.append(f"## {title}")
        for matrix in (each for each in matrices if each.system == system):
            cells = measured[matrix.name]
            answer = summarize_study(cells, measures=matrix.measures or ())[-1]
            parts += [
                f"### {matrix.question}",
                f"`chaos study {matrix.name}`: {matrix.about}",
                answer.replace("In short:", "**In short:**"),
                *map(format_table, build_tables(list_entries(cells))),
            ]
    return "\n\n".join(parts)


if __name__ == "__main__":
    for study in sys.argv[1:] or list_studies():
        result = {study: measure(study)}
        STORED.write_bytes(
            msgspec.json.Encoder().encode_lines(sorted((read_measurements() | result).items()))
        )
