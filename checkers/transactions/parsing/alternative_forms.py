"""Conversion of the micro-operation formats of other tools to `[f, key, value]` with the models' function
names. Examples:

    ["read", "x", null]   {"op": "write", "key": "x", "value": 1}   {"Write": {"key": "x", "value": 1}}

The value of a write is taken from the invocation, because the `ok` event may hold `OK` or a list length instead.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

import msgspec

from ....harness.api.history.history import History
from ....harness.api.history.ops import Op, Process

_NAMES: Final = {
    "read": "r",
    "get": "r",
    "r": "r",
    "write": "w",
    "put": "w",
    "set": "w",
    "w": "w",
    "append": "append",
}
_FIELDS: Final = (
    ("f", "op", "operation", "type", "kind", "action"),
    ("key", "k", "variable", "register", "object"),
    ("value", "v", "val", "version"),
)


def normalize_micro_operations(history: History) -> History:
    """Convert all micro-operations to `[f, key, value]`. Return the same `History` object if nothing
    needed converting.
    """
    asked: dict[Process, Any] = {}
    ops: list[Op] = []
    changed = False
    for op in history.ops:
        if op.type == "invoke":
            asked.pop(op.process, None)
        if not op.is_fault and isinstance(op.value, list):
            program = [_normalize_micro_operation(given) for given in op.value]
            if op.type == "invoke":
                asked[op.process] = program
            elif op.type == "ok":
                program = _copy_invoked_writes(program, asked.get(op.process))
            if program != op.value:
                op, changed = msgspec.structs.replace(op, value=program), True
        ops.append(op)
    return History(ops, history.warnings) if changed else history


def _normalize_micro_operation(given: Any) -> Any:
    if isinstance(given, Mapping):
        given = _map_to_list(given)
    if isinstance(given, list) and len(given) in (2, 3) and isinstance(given[0], str):
        f = _NAMES.get(given[0].lower(), given[0])
        return (
            given
            if f == given[0] and len(given) == 3
            else [f, given[1], given[2] if len(given) == 3 else None]
        )
    return given


def _map_to_list(given: Mapping[str, Any]) -> Any:
    if len(given) == 1:
        [(f, inside)] = given.items()
        if str(f).lower() not in _NAMES:
            return given
        return (
            [f, *inside]
            if isinstance(inside, list)
            else _map_to_list({**inside, "f": f})
            if isinstance(inside, dict)
            else given
        )
    said = {str(name).lower(): value for name, value in given.items()}
    f, key, value = (next((name for name in names if name in said), "") for names in _FIELDS)
    return [said[f], said[key], said.get(value)] if f and key else given


def _copy_invoked_writes(done: Sequence[Any], asked: Any) -> list[Any]:
    if (
        not isinstance(asked, list)
        or len(asked) != len(done)
        or not all(map(_have_same_function_and_key, done, asked))
    ):
        return [*done]
    return [
        wanted if wanted[0] != "r" and wanted[2] is not None else got
        for got, wanted in zip(done, asked, strict=True)
    ]


def _have_same_function_and_key(one: Any, other: Any) -> bool:
    return all(isinstance(micro, list) and len(micro) == 3 for micro in (one, other)) and one[:2] == other[:2]
