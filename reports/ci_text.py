"""Lays out the account of a suite as plain text, for a terminal, JUnit and GitHub's annotations."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from .account.suite import SuiteAccount, TestAccount
from .advice import replace_control_characters
from .terminal import format_advice, format_failure, format_lines, format_table, get_width, wrap

OUTCOME_WIDTH = 9
MEASURED_WIDTH = 29
FIGURES_WIDTH = 62
"""The width of all columns except that of the names."""


class SuiteTable:
    """The table of a suite. Its rows are printed as the tests end, so only the names decide its widths."""

    def __init__(self, names: Iterable[str], *, has_limits: bool) -> None:
        room = get_width() - FIGURES_WIDTH
        self._name_width = max(len("test"), min(max(map(len, names), default=0), room))
        self._has_limits = has_limits

    def format_header(self) -> str:
        figures = f"{'measured':<{MEASURED_WIDTH}}  {'limit' * self._has_limits}".rstrip()
        return f"{'':<{OUTCOME_WIDTH}}{'test':<{self._name_width}}  runs  {figures}"

    def format_rows(self, test: TestAccount) -> list[str]:
        """Return the rows of a test. A name that is too long for its column has a line of its own."""
        outcome, name = test.outcome.ljust(OUTCOME_WIDTH), replace_control_characters(test.name)
        lines = []
        if len(name) > self._name_width:
            lines += wrap(outcome, name)
            outcome, name = " " * OUTCOME_WIDTH, ""

        start = f"{outcome}{name:<{self._name_width}}  {test.runs:>4}  "
        for measured, limit in test.measurements:
            lines += wrap(start, f"{measured:<{MEASURED_WIDTH}}  {limit}".rstrip())
            start = " " * len(start)
        return lines


def format_ending(suite: SuiteAccount) -> str:
    """Return all that follows the table: each failure, the notes, and the verdict."""
    blocks = []
    for test in suite.tests:
        body = [
            *(line for reason in test.reasons for line in wrap("  ", reason)),
            *format_details(test, "  "),
        ]
        if test.has_section and body:
            # A script may take a line that begins with `passed:` for the verdict.
            label = "remarks" if test.outcome == "passed" else test.outcome
            blocks.append([*wrap(f"{label}: ", test.name), *body])
    blocks.append([*format_lines(suite.notes), *wrap(f"{suite.outcome}: ", suite.summary)])
    return "\n" * bool(suite.tests) + "\n\n".join("\n".join(block) for block in blocks)


def format_details(test: TestAccount, indent: str = "") -> list[str]:
    """Return the failed runs of a test, its advice and its notes."""
    return [line and indent + line.removeprefix("  ") for line in _list_details(test)]


def _list_details(test: TestAccount) -> Iterator[str]:
    for table in test.tables:
        yield from ("", *format_table(table))
    yield from [""] * bool(test.tables and (test.details or test.seeds or test.notes))
    yield from format_lines(test.details)
    for place, seed in enumerate(test.seeds):
        yield from [""] * bool(place)
        yield from wrap("  ", seed.heading, "    ")
        for block in format_failure(seed.failure) if seed.failure else ():
            yield from block
        yield from format_lines(seed.lines)
    yield from format_advice(test.advice)
    yield from format_lines(test.notes)
