"""Tells the keys that are new in 0.11 from the variables with the same names in an older Python adapter."""

from __future__ import annotations

import ast
import symtable
from collections.abc import Callable, Iterator, Mapping
from types import ModuleType
from typing import Any


def _is_table(value: Any, kind: Any) -> bool:
    return isinstance(value, Mapping) and all(isinstance(each, kind) for each in value.values())


NEW_KEYS: Mapping[str, Callable[[Any], bool]] = {
    "config_files": lambda value: _is_table(value, str),
    "environment": lambda value: isinstance(value, Mapping),
    "fixed_ports": lambda value: _is_table(value, int),
    "init_command": lambda value: isinstance(value, str | list | tuple) or callable(value),
    "protocol": lambda value: isinstance(value, str),
    "ready_seconds": lambda value: isinstance(value, int | float) and value > 0,
    "services": lambda value: (
        _is_table(value, Mapping) and all("start" in each or "image" in each for each in value.values())
    ),
    "start_in_order": lambda value: isinstance(value, bool),
    "unprivileged": lambda value: isinstance(value, bool),
}
"""Each new key, with a test of whether a value has its form."""


def find_own_names(module: ModuleType, text: str) -> frozenset[str]:
    """Return the new keys that the file reads, imports, or defines in a form that chaos has no use for."""
    values = vars(module)
    names = NEW_KEYS.keys() & values.keys()
    # These already had a meaning.
    if values.get("compose") is not None:
        names -= {"environment", "services"}
    if values.get("image") is not None:
        names -= {"environment"}
    scope = symtable.symtable(text, module.__name__, "exec")
    assigned = {each.get_name() for each in scope.get_symbols() if each.is_assigned()}
    used = {*_list_used_globals(scope), *_list_module_reads(ast.parse(text))}
    return frozenset(
        name for name in names if name in used or name not in assigned or not NEW_KEYS[name](values[name])
    )


def _list_used_globals(scope: symtable.SymbolTable) -> Iterator[str]:
    for inner in scope.get_children():
        yield from (each.get_name() for each in inner.get_symbols() if each.is_global())
        yield from _list_used_globals(inner)


def _list_module_reads(node: ast.AST) -> Iterator[str]:
    """Yield the names that the code outside of functions reads, except in order to change their values."""
    children = list(ast.iter_child_nodes(node))
    match node:
        case ast.Name(id=name, ctx=ast.Load()):
            yield name
        case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.Lambda():
            children = [node.args]
        case ast.Subscript(ctx=ast.Store()):
            children = [node.slice]
        case ast.Expr(value=ast.Call(func=ast.Attribute()) as call):
            children = [*call.args, *call.keywords]
    for child in children:
        yield from _list_module_reads(child)
