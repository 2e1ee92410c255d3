"""Catalogue files are decoded into validated types."""

import re

import pytest

from chaos_harness.harness.api.bugs.catalogue_files import read_catalogue_file
from chaos_harness.harness.api.schedule import Fault

ENTRY = """
[[entries]]
name = "bug"
mechanism = "acknowledges before it writes"
source = "none"
"""


def test_references_are_resolved_in_the_file_that_defines_them(tmp_path):
    (tmp_path / "other.toml").write_text("""
        [shared.settings]
        BASE = { a = 1, b = 1 }
        DERIVED = ["$BASE", { b = 2, c = 2 }]
    """)
    path = tmp_path / "bugs.toml"
    path.write_text(f"""
        [shared.anomalies]
        LOSS = ["lost-write"]
        [shared.settings]
        BASE = {{ a = 9 }}
        [shared.schedules]
        KILL = {{ faults = [{{ at_ms = 5, kind = "kill", selector = "all" }}] }}
        {ENTRY}
        expect = "$LOSS"
        settings = ["$other.DERIVED", {{ c = 3 }}]
        directed = {{ workload = "set", schedule = "$KILL", settings = "$BASE" }}
    """)
    (entry,) = read_catalogue_file(path).entries
    assert entry.expect == ("lost-write",)
    assert entry.settings == {"a": 1, "b": 2, "c": 3}
    assert entry.directed.settings == {"a": 9}
    assert entry.directed.schedule.faults == (Fault(at_ms=5, kind="kill", selector="all"),)


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ('expect = "lost-write"', "Expected `array`, got `str` - at `$.entries[0].expect`"),
        ('expect = []\nnodes = "5"', "Expected `int`, got `str` - at `$.entries[0].nodes`"),
        ('expect = []\nkind = "mutation"', "Invalid enum value 'mutation'"),
        ("expect = []\nnode = 5", "unknown field `node`"),
        ("", "missing required field `expect`"),
        ('expect = []\n[schedules.bug]\nworkload = "set"', "missing required field `schedule`"),
        ('expect = "$A"\n[shared.settings]\nA = {}', "$A is not defined in [shared.anomalies] of bugs.toml"),
    ],
)
def test_an_invalid_file_is_rejected(tmp_path, text, problem):
    path = tmp_path / "bugs.toml"
    path.write_text(ENTRY + text)
    with pytest.raises(ValueError, match=re.escape(problem)) as raised:
        read_catalogue_file(path)
    assert str(raised.value).startswith(f"{path}: ")
