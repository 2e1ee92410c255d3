"""Each bundled study answers in the direction that theory predicts, with seeds other than its own."""

import json
import runpy
from pathlib import Path

import msgspec
import pytest

from chaos_harness.harness.campaign.sweep.cells import Cell
from chaos_harness.harness.campaign.sweep.figures import Change, compare_figures
from chaos_harness.harness.campaign.sweep.matrix import (
    list_bundled_sweep_definitions,
    list_studies,
    load_matrix,
    validate_matrix,
)
from chaos_harness.harness.campaign.sweep.study import summarize_study
from tests.command_line import invoke

MANUAL = runpy.run_path(str(Path(__file__).parents[3] / "docs/reference/studies.py"))
SIGNS = {"+": Change.HIGHER, "-": Change.LOWER, "=": Change.SAME}
DIRECTIONS = {
    "acks": ["lost-write", "none, +write outage, +send latency"],
    "anti-entropy": ["divergence", "none, -divergent keys, +repair writes"],
    "compaction": ["none", "none, -records kept, +records removed"],
    "consistent-hashing": ["none"],
    "delivery-guarantees": ["consume-lost", "consume-duplicate", "none, +end-to-end latency"],
    "external-sink": ["consume-duplicate", "none, -duplicate rows", "none, -duplicate rows"],
    "hinted-handoff": ["divergence", "none, -divergent keys, +repair writes"],
    "hot-partition": ["none", "counter-under, -skew", "none, -skew, +records reordered"],
    "idle-consumers": ["none", "none, +idle consumers, =maximum lag", "none, =idle consumers, +maximum lag"],
    "min-insync-replicas": ["none", "none, +write outage, =send latency"],
    "quorum-overlap": ["nonlinearizable", "none, -stale reads, +write outage, +read outage, +read latency"],
    "quorum-pairs": [
        "none",
        "none, +write outage, =read outage, -read latency",
        "none, +read outage, =write outage, -write latency",
    ],
    "read-repair": ["nonlinearizable", "none, -stale reads, +read repairs"],
    "rebalance-storm": ["none", "none, +time without an owner"],
    "retention": ["consume-lost", "none, +records kept"],
    "slow-consumer": ["none", "none, +maximum lag, =send latency"],
    "unclean-election": ["lost-write", "none, +write outage"],
    "vector-clocks": ["sibling-lost", "none, +share of reads with siblings, +largest sibling count"],
    "virtual-nodes": ["none", "none, -load of the fullest node, +node pairs sharing keys"],
}
"""For each row, its anomaly, and then how its figures compare with those of the first row."""
IN_CI = ("consistent-hashing", "vector-clocks")


def assert_direction(name, cells, answer):
    assert [cell.row for cell in cells] == [row.name for row in load_matrix(name).rows]
    assert answer.count(". ") < 3
    first = cells[0].figures
    for cell, expected in zip(cells, DIRECTIONS[name], strict=True):
        anomaly, *changes = expected.split(", ")
        assert cell.is_conclusive
        assert anomaly in (cell.found or ["none"]), answer
        for change in changes:
            sign, figure = change[0], change[1:]
            assert compare_figures(first[figure], cell.figures[figure]) is SIGNS[sign], f"{change}: {answer}"
            assert sign == "=" or f"the {figure} from {first[figure].format_median()}" in answer
    if name == "consistent-hashing":
        # A fifth node takes a fifth of the keys, whereas only a fifth keep their remainder.
        assert first["keys moved"].median == pytest.approx(20, abs=6)
        assert first["keys moved by modulo hashing"].median == pytest.approx(80, abs=6)


@pytest.mark.long
@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=() if name in IN_CI else pytest.mark.campaign) for name in DIRECTIONS]
)
def test_the_answer_has_the_predicted_direction(name, tmp_path):
    done = invoke("study", name, "--seed", MANUAL["SEED"], "--jobs", 1, "--json", "--out", tmp_path)
    assert done.exit_code == 0, done.output
    result = json.loads(done.stdout)
    assert_direction(name, msgspec.convert(result["cells"], list[Cell]), result["answer"][-1])


@pytest.mark.long
@pytest.mark.parametrize("name", DIRECTIONS)
def test_the_manual_has_the_predicted_direction(name):
    matrix, cells = load_matrix(name), MANUAL["read_measurements"]()[name]
    validate_matrix(matrix)
    assert_direction(name, cells, summarize_study(cells, measures=matrix.measures)[-1])


@pytest.mark.long
def test_without_a_question_the_studies_are_listed():
    listed = invoke("study").stdout.partition("\n\n")[0]
    assert [line.split()[0] for line in listed.splitlines()] == list_studies() == list(DIRECTIONS)
    assert not DIRECTIONS.keys() & set(list_bundled_sweep_definitions())


@pytest.mark.parametrize(
    ("words", "complaint"),
    [(["--vary", "acks=1,all"], "name a study"), (["vector-clock"], "'vector-clocks'")],
)
def test_bad_input_is_rejected(words, complaint):
    done = invoke("study", *words)
    assert done.exit_code == 2 and complaint in done.stderr
