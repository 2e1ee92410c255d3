"""The output of a search."""

import pytest

from chaos_harness.harness.api.spec import Spec
from chaos_harness.harness.cli.exploration import report_exploration
from chaos_harness.harness.tools.explore.journal import SearchJournal
from chaos_harness.harness.tools.explore.results import Exploration


@pytest.mark.parametrize(
    ("fields", "code", "verdict"),
    [
        ({"runs": 1}, 0, "valid: found no anomaly in 1 run (0 s); a larger budget may find one"),
        ({"runs": 4, "strategy": "branch", "checked": 7}, 0, "valid: found no anomaly in 7 checked branches"),
        (
            {"runs": 2, "unknown": 2},
            3,
            "unknown: found no anomaly in 2 runs (0 s), but all were inconclusive",
        ),
        (
            {"runs": 2, "missed": ["isr-shrink"]},
            3,
            "unknown: found no anomaly in 2 runs (0 s), but the search",
        ),
        ({"interrupted": True}, 130, "interrupted: found no anomaly in 0 runs"),
    ],
)
def test_last_line_is_the_verdict(capsys, fields, code, verdict):
    assert report_exploration(Exploration(**fields), Spec(), as_json=False) == code
    assert capsys.readouterr().out.splitlines()[-1].startswith(verdict)


def test_unreached_situations_fit_the_test(capsys):
    exploration = Exploration(runs=1, never=["group-rebalance", "fenced-producer", "isr-shrink"])
    report_exploration(exploration, Spec(workload="txn", nemesis="kill"), as_json=False)
    output = capsys.readouterr().out
    assert "group-rebalance" not in output
    assert "situations (runs)" not in output
    assert "`--workload eos --nemesis kill` reaches it" in output
    assert "in-sync replica set; more or longer runs of this test reach it" in output


def test_journal_creates_its_directory(tmp_path):
    assert list(SearchJournal(tmp_path / "new" / "journal.jsonl", "search").read_records()) == []
