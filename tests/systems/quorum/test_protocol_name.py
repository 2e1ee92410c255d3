"""A run names the store's protocol, and offers Cassandra's if a default replaced it."""

import shlex

import pytest

from chaos_harness.harness.api.spec import Spec
from chaos_harness.harness.cli.output import describe_models
from tests.command_line import invoke

OFFER = "try the real product's protocol: "


@pytest.mark.long
@pytest.mark.parametrize(
    ("options", "name", "is_offered"),
    [("", "ABD", True), ("--profile raft", "Raft", False), ("--set conflict=lww", "last write wins", False)],
)
def test_the_protocol_is_named(options, name, is_offered, tmp_path):
    command = f"test --system quorum --workload register --nemesis none --time-limit 2 --rate 10 {options}"
    output = invoke(*command.split(), "--out", tmp_path).stdout
    [system] = [line for line in output.splitlines() if line.startswith("  system ")]
    assert name in system
    assert (OFFER in output) == is_offered
    if is_offered:
        offered = shlex.split(output.partition(OFFER)[2].splitlines()[0])
        again = invoke(*offered[1:], "--out", tmp_path).stdout
        assert "as in Cassandra" in again
        assert OFFER not in again


def test_a_series_names_the_protocol_of_its_profile():
    [model] = describe_models([Spec(system="quorum", workload="register", profile="raft")])
    assert "Raft" in model
