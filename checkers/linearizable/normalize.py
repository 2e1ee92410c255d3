"""Normalization of an imported history to the operations and value formats that a model expects.

This module applies the harness's conventions for imported histories to the columnar representation.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any, Final

import numpy as np

from ...harness.api.errors import UserError
from ...harness.api.history.columns import FAIL, INFO, OK, Columns, InternTable, Ints
from ...harness.api.history.integers import compute_membership_mask, sort_and_deduplicate
from ...harness.api.history.ops import Process
from ...harness.api.history.pairs import (
    Fields,
    convert_map_to_pair,
    is_pair,
    map_to_cas_pair,
    prefix_transaction_keys,
)
from ...harness.histories.normalize.booleans import contains_boolean, separate_booleans
from ...harness.histories.normalize.conventions import (
    CONDITIONAL_FUNCTIONS,
    make_missing_value_error,
    make_unknown_operation_error,
    match_operation_name,
    reject_ambiguous_locks,
)
from ...harness.histories.normalize.numbers_as_text import (
    NumberCoercer,
    apply_to_nested_scalars,
    iter_scalars,
)
from ...harness.histories.normalize.rejections import (
    check_lock_rejections,
    rejected_ok_error,
)
from .models import Model
from .partition import Mask
from .value_validation import reject_sets_as_lists, validate_value_formats

_STORING_OPERATIONS = frozenset({"write", "enqueue", "cas", "put", "append", "push", "insert"})
"""The model operations that store their argument. A counter's `add` is not included, because without a
value it adds 1.
"""
_MODELS_WITH_ARGUMENTLESS_READS: Final = frozenset({"register", "cas-register", "counter", "set", "kv"})
"""Models whose reads take no argument and return the entire state."""


def normalize_history(
    columns: Columns, model: Model, initial: Any = None, *, strict_types: bool = False
) -> tuple[Columns, str | None]:
    """Return the normalized history, and a note for the user if any values were converted.

    Raise `UserError` for an operation that the model does not define (unless it definitely failed), and for a
    write whose value is not recorded.
    """
    if model.customs:
        columns = replace(columns, fs=tuple(match_operation_name(f, model.functions) for f in columns.fs))
    _reject_unknown_operations(columns, model)
    if model.name == "multi-register":
        columns = _unwrap_independent(columns)
    if model.customs:
        columns = _copy_written_values(
            _maps_to_pairs(_normalize_booleans(columns, model), model),
            model,
        )
        columns = _nest_cas_triples(columns, model)
        _reject_multi_key_reads(columns, model)
        columns = _keys_to_pairs(columns, model)
    validate_value_formats(columns, model)
    reject_sets_as_lists(columns, model)
    return (columns, None) if strict_types else _parse_numeric_strings(columns, model, initial)


def _normalize_booleans(columns: Columns, model: Model) -> Columns:
    """Treat a conditional operation that returned false as failed, and keep other booleans distinct from 0
    and 1.
    """
    if not (contains_boolean(columns.values) or contains_boolean(columns.keys)):
        return columns
    refusable = np.array(
        [model.functions.get(f.lstrip(":")) in CONDITIONAL_FUNCTIONS for f in columns.fs] or [False]
    )
    no = np.array([value is False for value in columns.values] or [False])
    refused = (columns.outcome == OK) & no[columns.answered]
    if model.name != "set":  # A set's add returns false if the element already exists.
        truths = np.array([value is None or isinstance(value, bool) for value in columns.values] or [False])
        stored = _mask_writes(columns, model) & ~refusable[columns.f] & ~truths[columns.asked]
        for row in np.flatnonzero(refused & stored):
            raise rejected_ok_error(int(columns.complete_index[row]), columns.fs[columns.f[row]], False)
    refused &= refusable[columns.f]
    return replace(
        columns,
        outcome=np.where(refused, FAIL, columns.outcome),
        values=separate_booleans(columns.values),
        keys=separate_booleans(columns.keys),
    )


def _reject_unknown_operations(columns: Columns, model: Model) -> None:
    known = np.array([f.lstrip(":") in model.functions for f in columns.fs] or [True], dtype=np.bool_)
    strange = ~known[columns.f] & (columns.outcome != FAIL)
    for row in np.flatnonzero(strange)[:1]:
        raise make_unknown_operation_error(
            columns.fs[columns.f[row]],
            model.functions,
            f"index {columns.invoke_index[row]}: model {model.name}",
        )


def _unwrap_independent(columns: Columns) -> Columns:
    """Rewrite transactions that Jepsen's `jepsen.independent` wrapped as `[outer key, micro-operations]`,
    giving each outer key its own set of registers.
    """
    asked = [columns.values[value] for value in sort_and_deduplicate(columns.asked)]
    if not asked or not all(is_pair(value) and _is_micro_operation_list(value[1]) for value in asked):
        return columns
    table = InternTable()
    table.intern_values(columns.values)
    meant = np.array(
        [
            table.intern_value(
                prefix_transaction_keys(*value)
                if is_pair(value) and _is_micro_operation_list(value[1])
                else value
            )
            for value in columns.values
        ]
    )
    return replace(
        columns, asked=meant[columns.asked], answered=meant[columns.answered], values=tuple(table.things)
    )


def _is_micro_operation_list(value: Any) -> bool:
    return isinstance(value, tuple) and all(isinstance(micro, tuple) for micro in value)


def _mask_by_name(columns: Columns, model: Model, name: str) -> Mask:
    """Return a mask of the operations that the model maps to the function `name`."""
    found = [model.functions.get(f.lstrip(":")) == name for f in columns.fs]
    return np.array(found or [False], dtype=np.bool_)[columns.f]


def _copy_written_values(columns: Columns, model: Model) -> Columns:
    """Copy a written value to the invocation if only the completion records it."""
    if None not in columns.values:
        return columns
    nothing = columns.values.index(None)
    silent = _mask_writes(columns, model) & (columns.asked == nothing) & (columns.outcome != FAIL)
    late = silent & (columns.answered != nothing)
    if not late.any():
        return columns
    for row in np.flatnonzero(silent & ~late & (columns.outcome == INFO))[:1]:
        raise make_missing_value_error(columns.fs[columns.f[row]], int(columns.invoke_index[row]))
    return replace(columns, asked=np.where(late, columns.answered, columns.asked))


def _mask_writes(columns: Columns, model: Model) -> Mask:
    """Return a mask of the operations that store their argument."""
    kinds = _STORING_OPERATIONS | {"add", "remove"} if model.name == "set" else _STORING_OPERATIONS
    gives = [f != "delete" and model.functions.get(f.lstrip(":")) in kinds for f in columns.fs]
    return np.array(gives or [False], dtype=np.bool_)[columns.f]


def _maps_to_pairs(columns: Columns, model: Model) -> Columns:
    """Rewrite operation values that were recorded as maps into lists: `[old, new]` for a compare-and-set,
    and `[key, value]` if every operation has a key/value map.
    """
    if model.name not in _MODELS_WITH_ARGUMENTLESS_READS or Fields not in set(map(type, columns.values)):
        return columns
    swaps = _mask_by_name(columns, model, "cas")
    all_of_them = all(
        read(columns.values[value]) is not columns.values[value]
        for read, some in ((convert_map_to_pair, ~swaps), (map_to_cas_pair, swaps))
        for value in sort_and_deduplicate(columns.asked[some])
    )
    table = InternTable()
    table.intern_values(columns.values)
    pairs = np.array([table.intern_value(convert_map_to_pair(value)) for value in columns.values])
    swapped = np.array([table.intern_value(map_to_cas_pair(value)) for value in columns.values])

    def replace_map_values_with_pairs(values: Ints) -> Ints:
        return np.where(swaps, swapped[values], pairs[values] if all_of_them else values)

    return replace(
        columns,
        asked=replace_map_values_with_pairs(columns.asked),
        answered=replace_map_values_with_pairs(columns.answered),
        values=tuple(table.things),
    )


def _nest_cas_triples(columns: Columns, model: Model) -> Columns:
    """Rewrite `[key, old, new]` as `[key, [old, new]]`, if no operation has a `key` and all writes are pairs."""
    swaps = _mask_by_name(columns, model, "cas")
    triples = [
        code for code in sort_and_deduplicate(columns.asked[swaps]) if _is_triple(columns.values[code])
    ]
    if not triples or does_any_operation_have_key(columns):
        return columns
    others = sort_and_deduplicate(columns.asked[_mask_writes(columns, model) & ~swaps])
    if not all(is_pair(columns.values[code]) for code in others):
        return columns
    table = InternTable()
    table.intern_values(columns.values)
    nested = np.array([table.intern_value((v[0], v[1:]) if _is_triple(v) else v) for v in columns.values])
    return replace(
        columns,
        asked=np.where(swaps, nested[columns.asked], columns.asked),
        answered=np.where(swaps, nested[columns.answered], columns.answered),
        values=tuple(table.things),
    )


def _is_triple(value: Any) -> bool:
    return type(value) is tuple and len(value) == 3


def _reject_multi_key_reads(columns: Columns, model: Model) -> None:
    """Raise `UserError` if writes have the form `[key, value]` and a read returns a `{key: value}` map."""
    writes = _mask_writes(columns, model) & (columns.outcome != FAIL)
    given = [columns.values[value] for value in sort_and_deduplicate(columns.asked[writes])]
    if model.name not in _MODELS_WITH_ARGUMENTLESS_READS or not given or not all(map(is_pair, given)):
        return
    keys = {str(key) for key, _ in given}
    for row in np.flatnonzero(~writes & (columns.outcome == OK)):
        answer = columns.values[columns.answered[row]]
        if isinstance(answer, Fields) and answer and {str(key) for key, _ in answer} <= keys:
            raise UserError(
                f"operation with index {columns.invoke_index[row]}: '{columns.fs[columns.f[row]]}' returns a map of keys to values, but "
                f"model {model.name} reads one key at a time: use --model multi-register with transactions of [f, key, value]"
            )


def _keys_to_pairs(columns: Columns, model: Model) -> Columns:
    """Rewrite the bare `key` argument of reads and deletes as `[key, null]`, if every write has the form
    `[key, value]`.

    The result of such an operation may include or omit the key. Raise `UserError` if reads have differing
    arguments whose meaning is unclear.
    """
    if model.name not in _MODELS_WITH_ARGUMENTLESS_READS or any(
        columns.keys[k] is not None for k in sort_and_deduplicate(columns.key)
    ):
        return columns
    f = np.array([model.functions.get(name.lstrip(":"), "") for name in columns.fs] or [""])[columns.f]
    deletes = np.array([name.lstrip(":") == "delete" for name in columns.fs] or [False])[columns.f]
    asks = np.isin(f, ("read", "get")) | deletes
    if not asks.any() or columns.values[columns.asked[asks][0]] is None:
        return columns
    pair = np.array([is_pair(value) for value in columns.values] or [False], dtype=np.bool_)
    said = np.array(
        [is_pair(value) and value[1] is not None for value in columns.values] or [False], dtype=np.bool_
    )
    nothing = np.array([value is None for value in columns.values] or [False], dtype=np.bool_)
    if said[columns.asked[asks]].any() or nothing[columns.asked[asks]].any():
        return columns
    if (~asks).any() and pair[columns.asked[~asks]].all():
        table = InternTable()
        table.intern_values(columns.values)
        asked, answered = columns.asked.copy(), columns.answered.copy()
        for row in np.flatnonzero(asks):
            key, answer = columns.values[asked[row]], columns.values[answered[row]]
            key = key[0] if is_pair(key) else key
            asked[row] = table.intern_value((key, None))
            told = is_pair(answer) and answer[0] == key
            answered[row] = (
                answered[row] if told else table.intern_value((key, None if deletes[row] else answer))
            )
        return replace(columns, asked=asked, answered=answered, values=tuple(table.things))
    unlike = asks & (columns.outcome == OK) & (columns.asked != columns.answered) & ~nothing[columns.answered]
    if len(sort_and_deduplicate(columns.asked[unlike])) > 1:
        first = int(np.flatnonzero(unlike)[0])
        raise UserError(
            f"operation with index {columns.invoke_index[first]}: '{columns.fs[columns.f[first]]}' has the argument "
            f"{columns.values[columns.asked[first]]!r}, which model {model.name} cannot interpret: give each operation a "
            "'key' field, or omit the value from read invocations"
        )
    return columns


def use_lock_names_as_keys(columns: Columns) -> Columns:
    """Move lock names from the operations' values to their keys, so that each lock is checked separately."""
    key, keys = columns.asked, columns.values
    if does_any_operation_have_key(columns):
        pairs = InternTable()
        both = zip(columns.key.tolist(), columns.asked.tolist(), strict=True)
        key = np.array(
            pairs.intern_values([(columns.keys[k], columns.values[v]) for k, v in both]), dtype=np.int64
        )
        keys = tuple(pairs.things)
    table = InternTable()
    table.intern_values(columns.values)
    nothing = table.intern_value(None)
    return replace(
        columns,
        key=key,
        keys=keys,
        values=tuple(table.things),
        asked=np.full_like(columns.asked, nothing),
        answered=np.where(columns.answered == columns.asked, nothing, columns.answered),
    )


def does_any_operation_have_key(columns: Columns) -> bool:
    """Return True if any operation has a `key` field."""
    return any(columns.keys[key] is not None for key in sort_and_deduplicate(columns.key))


def reject_ambiguous_lock_history(columns: Columns, model: Model, *, values_are_known: bool = False) -> None:
    """Raise `UserError` if an apparent lock violation may be a false alarm. This is the case if the
    operations' values may name different locks, or if an acquire recorded as `ok` may have been denied.
    """
    if model.name == "mutex" and not values_are_known and not does_any_operation_have_key(columns):
        reject_ambiguous_locks(list_lock_acquire_attempts(columns, model))
    if "acquire" in model.functions:
        rows = np.flatnonzero(_mask_by_name(columns, model, "acquire") & (columns.outcome == OK))
        check_lock_rejections(
            (
                int(columns.invoke_index[row]),
                columns.fs[columns.f[row]],
                columns.values[columns.answered[row]],
            )
            for row in rows
        )


def list_lock_acquire_attempts(columns: Columns, model: Model) -> list[tuple[Process, Any]]:
    """Return the process and value of each acquisition that did not definitely fail."""
    rows = np.flatnonzero(_mask_by_name(columns, model, "acquire") & (columns.outcome != FAIL))
    return [(columns.processes[columns.process[row]], columns.values[columns.asked[row]]) for row in rows]


def _parse_numeric_strings(columns: Columns, model: Model, initial: Any) -> tuple[Columns, str | None]:
    if {type(initial), *map(type, columns.values)} <= {int, float, type(None)}:
        return columns, None
    written = sort_and_deduplicate(columns.asked)
    given = [initial, *(columns.values[code] for code in written)]
    numbers = NumberCoercer(iter_scalars(given))
    if not numbers:
        return columns, None
    table = InternTable()
    table.intern_values(columns.values)
    meant: Ints = np.arange(len(columns.values))
    returned = sort_and_deduplicate(columns.answered[~_mask_writes(columns, model)])
    for code in returned[~compute_membership_mask(returned, written)]:
        value = columns.values[code]
        if any(type(scalar) in numbers.kinds for scalar in iter_scalars(value)):
            meant[code] = table.intern_value(apply_to_nested_scalars(value, numbers.coerce_read_value))
    if numbers.met is None:
        return columns, None
    return replace(
        columns, answered=meant[columns.answered], values=tuple(table.things)
    ), numbers.format_type_conversion_warning()
