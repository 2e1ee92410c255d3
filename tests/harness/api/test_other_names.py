"""Names from other products lead to those of chaos."""

import pytest
from click.testing import CliRunner

from chaos_harness.harness.api.text.other_names import suggest_name
from chaos_harness.harness.cli.group import chaos


@pytest.mark.long
@pytest.mark.parametrize(
    ("options", "hint"),
    [
        ("--workload read-process-write", "did you mean 'eos'"),
        ("--workload group --set auto.commit.enable=true", "'group.policy=auto-commit'"),
        ("--set enable.auto.commit=true", "--workload group"),
        ("--workload register --set rf=1", "'replication.factor'"),
        ("--workload register --set conflict=vector-clocks", "--workload siblings"),
        ("--nemesis split-brain", "did you mean 'partition'"),
        ("--consumers 3", "'--clients'"),
    ],
)
def test_guess_leads_to_the_feature(options, hint):
    done = CliRunner().invoke(chaos, ["test", *options.split()])
    assert done.exit_code == 2
    assert hint in done.stderr


def test_name_that_is_not_valid_here_is_not_suggested():
    assert not suggest_name("workload", "valkey", ["register"])
