"""Translation of the conventions in imported histories to the form that the checkers expect.

    [key value]      in every operation: keys as in `jepsen.independent`; a read may pass only the key
    :final? true     a read after all changes have finished; becomes `final-read`
    a write's value  copied to the invocation if it appears only in the `ok`
    "1"              treated as 1, with a warning, if only the number was written; and vice versa
    false            as the result of a compare-and-set or similar operation: becomes `fail`

`values` implements the rules for keys and values. An operation that the checker does not know is rejected,
and the error suggests the closest known name.

The checkers of imported histories also assume the following:

- An account that a bank read omits is closed, if the total is right. Decimal amounts are exact, but a sum may
  differ by floating-point rounding.
- A number that `increment` returns is the value after or before it, unless the reads show that it is a row
  count or a status.
- A dequeued element that gets an `ack` is consumed only then. After a failed `release`, `mutex` still counts
  the lock as held.
- A record that was never read, although a later one was, is lost, unless the consumer may have started at the
  end or the log is compacted.
- The polls of the last consumers with `:seek-to-beginning? true` are the final read. An `assign` of the same
  partition keeps the position, a failed transaction returns to its earlier one, and after `:rebalance-log`
  nothing is assumed.
- All steps of a crashed transaction may have run, even if its completion lists fewer. An `ok` without a value
  committed, and read something unknown.
"""

import difflib
import shlex
from collections.abc import Collection, Iterable, Mapping
from functools import lru_cache
from typing import Any, Final

import msgspec

from ...api.errors import UserError, make_unknown_name_error
from ...api.history.file_history import FileHistory
from ...api.history.history import History
from ...api.history.ops import Op, Process

FINAL_READ: Final = "final-read"
_FINAL: Final = "final?"
LOCKING: Final = frozenset({"acquire", "release"})
_MUTATING_FUNCTIONS: Final = frozenset({"write", "add", "enqueue", "remove"})
"""Operations whose value is the item to store or remove."""
CONDITIONAL_FUNCTIONS: Final = frozenset({"cas", "acquire", "renew", "release", "transfer"})
"""Operations that had no effect if they return false."""
_READS: Final = frozenset({"read", FINAL_READ})
BY_ONE: Final = frozenset({"increment", "decrement"})
"""Operations whose amount defaults to 1."""


def drop_ignored_operations(history: History, ignored: Collection[str]) -> History:
    """Return the history without the operations named in `ignored`. Raise `UserError` for a name that does
    not occur.
    """
    if not ignored:
        return history
    names = {f for f, _ in history.outcome_counts}
    for name in ignored:
        if name not in names:
            raise make_unknown_name_error("operation to ignore", name, names)
    return History((op for op in history.ops if op.is_fault or op.f not in ignored), history.warnings)


def normalize_history(
    history: History, known: Mapping[str, str], initial: Any = None, *, strict_types: bool = False
) -> History:
    """Convert the operation names, keys and values of an imported history to the form that the checker
    expects.

    `known` maps accepted operation names to the checker's names. `initial` is the initial value of every
    register. With `strict_types`, numbers and strings are never converted to each other.
    """
    if (
        isinstance(history, FileHistory)
        and (renamed := _normalize_array_backed_history(history, known, initial)) is not None
    ):
        return renamed
    ops = [
        op if op.is_fault else _rename_operation_to_known_name(op, known)
        for op in _copy_final_flags(history.ops)
    ]
    from . import values  # needs NumPy

    dialect = values.Dialect({name: name for name in known.values()}, _MUTATING_FUNCTIONS)
    before = History(ops).columns
    columns = values.split_pairs(values.pair_bare_keys(values.normalize_values(before, dialect), dialect))
    columns = values.copy_written_values(columns, dialect)
    warning = None
    if not strict_types:
        has_offsets = any(map(_uses_offsets, ops))
        columns, warning = values.coerce_numbers(columns, dialect, initial, has_offsets=has_offsets)
    ops = values.apply_changes(ops, before, columns)
    if initial is not None and "write" in known.values():
        ops = _initial_reads_to_none(ops, initial)
    return History(ops, (*history.warnings, *filter(None, [warning])))


def _normalize_array_backed_history(
    history: History, known: Mapping[str, str], initial: Any
) -> History | None:
    """Normalize an imported history that is stored as compact arrays, without loading its events as
    objects. Return None if the events must be loaded.
    """
    # Imported here because they need NumPy.
    from ...api.history.tables import TableHistory
    from .plain_tables import is_already_normalized

    if not isinstance(history, TableHistory) or (initial is not None and "write" in known.values()):
        return None
    renamed = history.rename_operations(
        {f: known.get(match_operation_name(f, known), f) for f in history.table.fs}
    )
    plain = is_already_normalized(
        renamed.table, initial, mutating=_MUTATING_FUNCTIONS, reads=_READS, by_one=BY_ONE
    )
    return renamed if plain else None


def reject_unknown_operations(history: History, known: Collection[str]) -> None:
    """Raise `UserError` for an operation whose name is not in `known`, unless it definitely failed."""
    strange = [
        f
        for f, outcome in history.outcome_counts
        if match_operation_name(f, known) not in known and outcome != "fail"
    ]
    for operation in history.operations if strange else ():
        if operation.f in strange and operation.outcome != "fail":
            raise make_unknown_operation_error(
                operation.f, known, f"index {operation.invoke.index}: the checker"
            )


def make_unknown_operation_error(f: str, known: Iterable[str], who: str) -> UserError:
    """Build the error for an operation name `f` that the checker does not support and that could affect
    the verdict. `who` is the message text that identifies the operation and the checker.
    """
    names = sorted(known)
    near = difflib.get_close_matches(f, names, n=1, cutoff=0.5)
    meant = f": did you mean '{near[0]}'?" if near else ""
    every = ", ".join(names)
    return UserError(
        f"operation with {who} does not know '{f}', which may have changed the state being checked{meant} "
        f"(known: {every}); pass --operation {shlex.quote(f'{f}=NAME')} with the known name for it, "
        f"or --ignore {shlex.quote(f)} if it neither reads nor changes that state"
    )


def match_operation_name(f: str, known: Iterable[str]) -> str:
    """Return the known name that matches `f`, ignoring case and separators (`WRITE`, `deleteMin`,
    `delete_min`).
    """
    bare = f.lstrip(":")
    if bare in known:
        return bare
    plain = _normalize_operation_name(bare)
    return next((name for name in known if _normalize_operation_name(name) == plain), bare)


@lru_cache(maxsize=1000)
def _normalize_operation_name(name: str) -> str:
    return name.replace("-", "").replace("_", "").replace(" ", "").lower()


def _rename_operation_to_known_name(op: Op, known: Mapping[str, str]) -> Op:
    f = known.get(match_operation_name(op.f, known), op.f)
    if f == "read" and op.extra.get(_FINAL) is True and FINAL_READ in known:
        f = FINAL_READ
    return op if f == op.f else msgspec.structs.replace(op, f=f)


def _copy_final_flags(ops: list[Op]) -> list[Op]:
    """Copy Jepsen's `final?` flag, which marks the reads at the end of a run, from completions to their
    invocations.
    """
    marked = list(ops)
    asked: dict[Process, int] = {}
    for place, op in enumerate(ops if any(op.extra.get(_FINAL) is True for op in ops) else ()):
        if op.type == "invoke":
            asked[op.process] = place
        elif op.extra.get(_FINAL) is True and op.process in asked:
            invoke = ops[asked[op.process]]
            marked[asked[op.process]] = msgspec.structs.replace(invoke, extra={**invoke.extra, _FINAL: True})
    return marked


def are_values_lock_names(acquired: Iterable[tuple[Process, Any]], gone: Collection[Process]) -> bool:
    """Return True if the values of `acquire` operations may be lock names instead of holder names, because
    several processes use the same value.

    Processes in `gone` ended in `info` and are ignored, because their clients continue under new IDs.
    """
    users: dict[Any, set[Process]] = {}
    for process, value in acquired:
        if isinstance(value, str | int) and process not in gone:
            users.setdefault(value, set()).add(process)
    return len(users) > 1 and any(len(processes) > 1 for processes in users.values())


def reject_ambiguous_locks(acquired: Iterable[tuple[Process, Any]]) -> None:
    """Raise `UserError` if the values of `acquire` could name either different locks or different holders
    of one lock.
    """
    named = {value for _, value in acquired if isinstance(value, str | int)}
    if len(named) > 1:
        one, other = sorted(map(str, named))[:2]
        raise UserError(
            f"'acquire' has the values {one} and {other}, which may be two locks or two holders of one: "
            "give a lock's name as 'key', or pass --set lock.value=name or --set lock.value=holder"
        )


def make_missing_value_error(f: str, index: int) -> UserError:
    """Build the error for an indeterminate write whose value was not recorded."""
    return UserError(
        f"operation with index {index}: '{f}' has no value, but the operation may have taken effect: "
        "give its value in the invocation"
    )


def _initial_reads_to_none(ops: list[Op], initial: Any) -> list[Op]:
    """Replace reads of the initial value with None, which means "never written". Raise `UserError` if an
    operation also writes that value.
    """
    read: list[Op] = []
    for op in ops:
        if op.f in ("read", FINAL_READ) and op.value == initial:
            op = msgspec.structs.replace(op, value=None)
        elif (op.f == "write" and op.value == initial) or (
            op.f == "txn" and ["w", initial] in _keyless_steps(op)
        ):
            raise UserError(
                f"--initial {initial}: the operation with index {op.index} also writes this value, "
                "so reads of it are ambiguous: write only values that differ from the initial value"
            )
        elif op.f == "txn":
            value = [[f, key, None if seen == initial else seen] for f, key, seen in op.value or ()]
            op = msgspec.structs.replace(op, value=value)
        read.append(op)
    return read


def _keyless_steps(txn: Op) -> list[list[Any]]:
    return [[f, value] for f, _, value in txn.value or ()]


def _uses_offsets(op: Op) -> bool:
    """Return True if the operation uses a Kafka-like log. Results then contain offsets, which are numbers
    that no client wrote.
    """
    return (
        op.f in ("send", "poll")
        or "offset" in op.extra
        or (
            op.f == "txn"
            and isinstance(op.value, list)
            and any(isinstance(step, list) and step[:1] in (["send"], ["poll"]) for step in op.value)
        )
    )
