import pytest

from chaos_harness.harness.histories.formats.table import parse_cell_preserving_decimals


@pytest.mark.parametrize(
    ("cell", "expected"),
    [
        ("\uff14\uff12", 42),
        (" \uff0d\uff17", -7),
        ("\uff11\uff0e\uff15", "1.5"),
        ("k\uff11", "k\uff11"),
        ("\u00b2", "\u00b2"),
    ],
)
def test_only_whole_cells_of_full_width_digits_are_numbers(cell, expected):
    assert parse_cell_preserving_decimals(cell) == expected
