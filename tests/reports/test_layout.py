"""The layout that all commands share."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from chaos_harness.reports.account.model import Cell, Table
from chaos_harness.reports.advice import Line
from chaos_harness.reports.terminal import WIDTH, format_answer, format_table
from tests.seeds import examples


@pytest.fixture(autouse=True, scope="module")
def default_width():
    with pytest.MonkeyPatch.context() as patch:
        patch.delenv("CHAOS_WIDTH")
        yield


def test_an_answer_is_followed_by_its_table_and_its_labelled_lines():
    table = Table(("seed", "result"), [("9", Cell("3.0 s", "until healed")), ("10", "two\nlines")], right=[0])
    lines = [Line("next", "chaos shrink", is_command=True)]
    assert format_answer("invalid: lost-write", table, None, [], lines, scope="2 runs").split("\n") == [
        "invalid: lost-write (2 runs)",
        "",
        "  seed  result",
        "     9  3.0 s, until healed",
        "    10  two",
        "        lines",
        "",
        "  next       chaos shrink",
    ]


def test_a_cell_cannot_pass_for_a_command_to_a_ci_runner():
    assert list(format_table(Table((), [("::error::x", "\x1b[2J")]))) == ["| ::error::x  �[2J"]


@examples(100)
@given(
    st.integers(1, 6).flatmap(
        lambda n: st.lists(st.lists(st.text("ab ", max_size=150), min_size=n, max_size=n))
    )
)
def test_a_table_fits_the_width_and_keeps_its_text(rows):
    lines = list(format_table(Table((), rows)))
    assert all(len(line) <= WIDTH for line in lines)
    assert "".join(lines).count("a") == sum(cell.count("a") for row in rows for cell in row)
