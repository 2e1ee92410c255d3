"""Tells the keys of recent releases from the variables with the same names in an older Python adapter."""

from __future__ import annotations

import ast
import inspect
import symtable
from collections.abc import Callable, Iterator, Mapping
from types import ModuleType
from typing import Any


def _is_table(value: Any, kind: Any) -> bool:
    return isinstance(value, Mapping) and all(isinstance(each, kind) for each in value.values())


def _is_action(value: Any) -> bool:
    """Return True for a command, or for a function with one parameter."""
    if inspect.isfunction(value):
        return len(inspect.signature(value).parameters) == 1
    return isinstance(value, str | list | tuple) and bool(value)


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
"""Each key that is new in 0.11, with a test of whether a value has its form."""
DEPLOYMENT_KEYS: Mapping[str, Callable[[Any], bool]] = {
    "nodes": lambda value: type(value) is int,
    "promote": _is_action,
    "proxy": lambda value: isinstance(value, str),
    "ready_command": lambda value: isinstance(value, str | list | tuple),
    "recover": _is_action,
    "recover_offline": lambda value: isinstance(value, bool),
    "replica_position": _is_action,
    "without_data": lambda value: isinstance(value, list | tuple) and all(isinstance(n, str) for n in value),
}
"""The same for 0.12 and later."""


def find_own_names(module: ModuleType, text: str, *, has_clients: bool = True) -> frozenset[str]:
    """Return the new keys that the file reads, imports, or defines in a form that chaos has no use for."""
    values = vars(module)
    # Every adapter of release 0.10 has its own clients.
    forms = {**(NEW_KEYS if has_clients else {}), **DEPLOYMENT_KEYS}
    names = forms.keys() & values.keys()
    # These already had a meaning.
    if values.get("compose") is not None:
        names -= {"environment", "services"}
    if values.get("image") is not None:
        names -= {"environment"}
    if isinstance(actions := values.get("admin_actions"), list | tuple):
        names -= set(map(str, actions))
    scope = symtable.symtable(text, module.__name__, "exec")
    assigned = {each.get_name() for each in scope.get_symbols() if each.is_assigned()}
    used = {*_list_used_globals(scope), *_list_module_reads(ast.parse(text))}
    if not isinstance(values.get("services"), Mapping):
        used.add("proxy")
    return frozenset(
        name for name in names if name in used or name not in assigned or not forms[name](values[name])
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
