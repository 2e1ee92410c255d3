"""Loading of transactions into columns, either from a `History` or directly from a file without creating an
object per event.

A file with a million transactions takes gigabytes as Python objects, but only a few hundred megabytes as
arrays.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Sequence
from functools import cached_property
from pathlib import Path
from typing import Any, Final

import msgspec
import numpy as np

from ....harness.api.errors import UserError
from ....harness.api.history.file_history import FileHistory
from ....harness.api.history.history import History, is_truncated_line, parse_line, read_history
from ....harness.api.history.limits import check_collection_size_limit
from ....harness.api.history.limits import read_lines_with_length_limit as lines_of
from ....harness.api.history.ops import NEMESIS, Op, Process
from ....harness.histories import reading
from ..micro_operations import FAIL, INFO, OK, Model, Transactions
from . import bulk_loading, imported
from .column_builder import TransactionsBuilder

TRANSACTION: Final = "txn"
OUTCOMES: Final = {"ok": OK, "fail": FAIL, "info": INFO}


def extract_transactions(history: History, model: Model) -> Transactions:
    """Convert a history to transaction columns. Raise `UserError`, with the event's index, if an event
    does not match the model.
    """
    ops = history.ops
    columns = TransactionsBuilder(model, lambda position: f"operation with index {ops[position].index}")
    for position, op in enumerate(ops):
        if op.f != TRANSACTION or op.process == NEMESIS:
            continue
        if op.type == "invoke":
            columns.add_invocation(position, op.process, op.index, op.time, op.value)
        else:
            columns.add_completion(position, op.process, OUTCOMES[op.type], op.index, op.time, op.value)
    return columns.build_transactions()


_usual: msgspec.json.Decoder[Any] = msgspec.json.Decoder(
    list[tuple[str, int | str, int | list[int] | None]] | None
)


class TransactionHistory(FileHistory):
    """A history file that is held in memory as transaction columns instead of event objects."""

    def __init__(
        self,
        path: Path,
        transactions: Transactions,
        model: Model,
        tally: Counter[tuple[str, str]],
        faults: list[Op],
        end_ns: int,
        warnings: Sequence[str],
        again: Callable[[Path], History] = read_history,
    ) -> None:
        super().__init__(path, faults, end_ns, warnings, again)
        self.transactions, self.model, self._tally = transactions, model, tally

    @property
    def has_values(self) -> bool:
        return bool(self.transactions.keys) or super().has_values

    @cached_property
    def outcome_counts(self) -> Counter[tuple[str, str]]:
        return self._tally


def read_transactions(
    path: Path, model: Model, skippable: Collection[str] | None = None, *, compiled_only: bool = False
) -> TransactionHistory:
    """Load a `history.jsonl` file, using memory in proportion to the micro-operations and not the events.

    Raise `UserError` with the line number for invalid input. An incomplete last line produces only a warning.
    With `compiled_only`, raise `NeedsGeneralReader` if the C parser rejects the file.
    """
    try:
        usual = bulk_loading.read_history_file_with_c_parser(path, model, skippable, explain=compiled_only)
    except OSError as error:
        raise UserError(f"{path}: {error.strerror}") from None
    if usual is None:
        return read_history_file_line_by_line(path, model, skippable)
    return _wrap_as_history(path, usual, model, read_history)


def read_imported_transactions(
    path: Path, model: Model, skippable: Collection[str] | None = None
) -> TransactionHistory | None:
    """Load an imported history with the fast loader. Return None if the file needs the general history
    reader.
    """
    try:
        usual = imported.read_with_c_parser(path, model, skippable)
    except OSError:
        return None
    return None if usual is None else _wrap_as_history(path, usual, model, reading.read)


def _wrap_as_history(
    path: Path, usual: bulk_loading.LoadedHistory, model: Model, again: Callable[[Path], History]
) -> TransactionHistory:
    txns = usual.transactions
    check_collection_size_limit(int(txns.length.max(initial=0)))
    kinds = zip(OUTCOMES, np.bincount(txns.outcome, minlength=len(OUTCOMES)).tolist(), strict=True)
    tally = +Counter({(TRANSACTION, kind): count for kind, count in kinds})
    return TransactionHistory(path, txns, model, tally, usual.faults, usual.end_ns, usual.warnings, again)


def read_history_file_line_by_line(
    path: Path, model: Model, skippable: Collection[str] | None = None
) -> TransactionHistory:
    """Load a `history.jsonl` file in Python, line by line. Unlike the fast loader, this supports every
    value format and reports errors precisely.
    """
    columns = TransactionsBuilder(model, lambda position: f"{path}: line {position + 1}", _decode_value)
    events: Counter[tuple[str, str]] = Counter()
    faults: list[Op] = []
    warnings: list[str] = []
    index, time = -1, 0
    invoked: dict[Process, bytes] = {}
    decode = bulk_loading.make_event_decoder(skippable)
    try:
        for position, line in enumerate(lines_of(path)):
            if line.isspace():
                continue
            if not line.endswith(b"\n") and is_truncated_line(line):
                warnings.append(f"line {position + 1} is torn ({len(line)} bytes) and was left out")
                break
            try:
                event = decode(line)
                if event.process == NEMESIS:
                    faults.append(parse_line(line, position + 1))
                    continue
                events[event.f, event.type] += 1
                if event.index <= index or event.time < time:
                    raise UserError(
                        f"{path}: line {position + 1}: index {event.index} at {event.time} ns follows "
                        f"{index} at {time} ns; indices must increase and times must not decrease"
                    )
                index, time = event.index, event.time
                if event.f == TRANSACTION:
                    if skippable is not None:
                        _require_matching_writes(invoked, event)
                    _add_to_builder(columns, position, event)
            except (msgspec.DecodeError, RecursionError) as error:
                raise UserError(f"{path}: line {position + 1}: {error}") from None
    except OSError as error:
        raise UserError(f"{path}: {error.strerror}") from None
    try:
        txns = columns.build_transactions()
    except (msgspec.DecodeError, RecursionError) as error:
        raise UserError(f"{path}: cannot decode a transaction that never completed: {error}") from None
    last = max([time, *(op.time for op in faults)])
    return TransactionHistory(path, txns, model, _count_outcomes(events), faults, last, warnings)


def _require_matching_writes(invoked: dict[Process, bytes], event: bulk_loading.EventLine) -> None:
    """Raise `msgspec.ValidationError` if an `ok` event reports different written values than its
    invocation. The slower, general history reader then handles the file.
    """
    if event.type == "invoke":
        invoked[event.process] = bytes(event.value)
        return
    asked = invoked.pop(event.process, b"null")
    if event.type != "ok" or asked == bytes(event.value):
        return
    before, after = msgspec.json.decode(asked), msgspec.json.decode(event.value)
    for one, other in zip(before, after, strict=False) if type(before) is type(after) is list else ():
        if one != other and type(one) is list and one[:1] != ["r"]:
            raise msgspec.ValidationError("the 'ok' event lists different writes than its 'invoke' event")


def _add_to_builder(columns: TransactionsBuilder, position: int, event: bulk_loading.EventLine) -> None:
    index, time = event.index, event.time
    if event.type == "invoke":
        columns.add_invocation(position, event.process, index, time, bytes(event.value))
    else:
        columns.add_completion(
            position, event.process, OUTCOMES[event.type], index, time, _decode_value(event.value)
        )


def _count_outcomes(events: Counter[tuple[str, str]]) -> Counter[tuple[str, str]]:
    """Count the operations by function and outcome. An invocation without a completion counts as `info`."""
    tally: Counter[tuple[str, str]] = Counter()
    for (f, kind), count in events.items():
        if kind == "invoke":
            ended = sum(events[f, outcome] for outcome in OUTCOMES)
            tally[f, "info"] += count - ended
        else:
            tally[f, kind] += count
    return +tally


def _decode_value(raw: msgspec.Raw | bytes) -> Any:
    try:
        return _usual.decode(raw)
    except msgspec.ValidationError:
        return msgspec.json.decode(raw)
