"""Interpretation of the value returned by a successful compare-and-set in an imported history: either the
value that it found or the value that it wrote.

Some interfaces return the value that they found, so that the operation took effect only if that is the expected
value. Others complete with `ok` only if they wrote, and return the new value.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any, Final, NamedTuple

import numpy as np

from ...harness.api.checker import CheckContext
from ...harness.api.errors import UserError
from ...harness.api.history.columns import OK, Columns, InternTable
from ...harness.api.history.pairs import is_pair
from ...harness.api.results import Result, Verdict
from ...harness.api.settings import Scope
from ...harness.histories.normalize.booleans import Truth
from ...harness.histories.normalize.rejections import rejected_ok_error
from .models import Model

AUTO, FOUND, WRITTEN = "auto", "found", "written"
CAS_RESULT: Final = Scope("checker")(
    "linearizable.cas-result",
    AUTO,
    "Meaning of the value that an `ok` compare-and-set returns in a history file: the value that it found, which "
    "it replaced only if that was the expected value, or the value that it wrote",
    choices=(AUTO, FOUND, WRITTEN),
)
_ADVICE: Final = f"pass --set {CAS_RESULT.name}={FOUND} or --set {CAS_RESULT.name}={WRITTEN}"
_SUCCESS_WORDS: Final = frozenset({"ok", "true", "success", "done"})


class _Swap(NamedTuple):
    """A successful compare-and-set that returned something other than its own `[old, new]` arguments."""

    row: int
    prefix: tuple[Any, ...]
    """The key, if the values have the form `[key, value]`, otherwise nothing."""
    old: Any
    new: Any
    result: Any

    def returned_value_equals(self, value: Any) -> bool:
        return bool(self.result == value) or (
            isinstance(self.result, str) != isinstance(value, str) and str(self.result) == str(value)
        )

    def is_result_a_success_status(self) -> bool:
        """Return True if the compare-and-set returned a success status and not a value of the register."""
        is_status = self.result is Truth.TRUE or str(self.result).lower() in _SUCCESS_WORDS
        return isinstance(self.result, tuple) or is_status


def check_cas_readings(
    check: Callable[[Columns], Result], columns: Columns, model: Model, context: CheckContext
) -> Result:
    """Run `check` once for each plausible meaning of the values that compare-and-set operations returned.
    Raise `UserError` if the verdict depends on the meaning.
    """
    stated = CAS_RESULT.parse(context.config.get(CAS_RESULT.name, AUTO))
    swaps = list(_iter_cas_results(columns, model, with_null=stated == FOUND))
    if stated == FOUND:
        return check(_mismatches_to_reads(columns, swaps))
    values = [swap for swap in swaps if swap.result is not None and not swap.is_result_a_success_status()]
    for swap in values:
        if not swap.returned_value_equals(swap.old) and not swap.returned_value_equals(swap.new):
            index, f = int(columns.invoke_index[swap.row]), columns.fs[columns.f[swap.row]]
            error = rejected_ok_error(index, f, columns.values[columns.answered[swap.row]])
            raise UserError(
                f"{error}. If it returns the value that it found, pass --set {CAS_RESULT.name}={FOUND}"
            )
    as_written = check(columns)
    doubtful = [swap for swap in values if not swap.returned_value_equals(swap.old)]
    if stated == WRITTEN or not doubtful:
        return as_written
    if as_written.verdict is not Verdict.INVALID and all(
        swap.returned_value_equals(swap.new) for swap in values
    ):
        return as_written
    as_found = check(_mismatches_to_reads(columns, values))
    if (as_written.verdict is Verdict.INVALID) == (as_found.verdict is Verdict.INVALID):
        return as_written
    first = doubtful[0]
    raise UserError(
        f"operation with index {columns.invoke_index[first.row]}: '{columns.fs[columns.f[first.row]]}' returned "
        f"{first.result!r}, which may be the value that it found (so it had no effect) or the value that it wrote, and "
        f"the verdict depends on which: {_ADVICE}"
    )


def _iter_cas_results(columns: Columns, model: Model, *, with_null: bool) -> Iterator[_Swap]:
    is_cas = [model.customs and model.functions.get(f.lstrip(":")) == "cas" for f in columns.fs]
    if not any(is_cas):
        return
    differs = (columns.outcome == OK) & (columns.asked != columns.answered)
    if not with_null and None in columns.values:
        differs &= columns.answered != columns.values.index(None)
    for row in np.flatnonzero(np.array(is_cas)[columns.f] & differs).tolist():
        asked, result = columns.values[columns.asked[row]], columns.values[columns.answered[row]]
        if is_pair(asked[1]):
            yield _Swap(row, asked[:1], asked[1][0], asked[1][1], result[1] if is_pair(result) else result)
        else:
            yield _Swap(row, (), asked[0], asked[1], result)


def _mismatches_to_reads(columns: Columns, swaps: list[_Swap]) -> Columns:
    """Replace each compare-and-set that found an unexpected value with a read of that value."""
    table = InternTable()
    table.intern_values(columns.values)
    f, asked, answered = columns.f.copy(), columns.asked.copy(), columns.answered.copy()
    for swap in swaps:
        if swap.returned_value_equals(swap.old) or swap.is_result_a_success_status():
            answered[swap.row] = asked[swap.row]
            continue
        f[swap.row] = len(columns.fs)
        asked[swap.row] = table.intern_value((*swap.prefix, None) if swap.prefix else None)
        answered[swap.row] = table.intern_value((*swap.prefix, swap.result) if swap.prefix else swap.result)
    return replace(
        columns, f=f, asked=asked, answered=answered, fs=(*columns.fs, "read"), values=tuple(table.things)
    )
