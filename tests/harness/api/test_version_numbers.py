import pytest

from chaos_harness.harness.api.text.versions import find_versions, parse_numbers, parse_series, parse_version


@pytest.mark.parametrize(
    ("text", "numbers", "series"),
    [
        ("3.7.1", (3, 7, 1), (3, 7)),
        ("3.6-IV2", (3, 6), (3, 6)),
        ("3.6.0-rc.1", (3, 6, 0), (3, 6)),
        ("0.10.20261231.190000", (0, 10, 20261231, 190000), (0, 10)),
        ("v3.5.2", (3, 5, 2), None),
        ("12", (12,), None),
        ("2024.1", (2024, 1), None),
        ("latest", (), None),
        ("", (), None),
    ],
)
def test_numbers_and_series(text, numbers, series):
    assert (parse_numbers(text), parse_series(text)) == (numbers, series)


def test_a_version_needs_two_numbers():
    assert str(parse_version("4.1")) == "4.1.0"
    with pytest.raises(ValueError, match="not a version"):
        parse_version("4" * 5_000)


def test_a_line_can_name_several_versions():
    assert find_versions("image: kafka_2.13-3.7.1") == [(2, 13), (3, 7, 1)]
