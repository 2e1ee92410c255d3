"""Keeps a plugin working when a later release adds a member whose name the plugin already uses.

chaos takes a plugin's member for an override only if it has the declared type. Otherwise the plugin keeps
seeing its own member, and chaos sees the default of the base class.
"""

from __future__ import annotations

import dis
import inspect
import sys
import typing
from collections.abc import Callable, Collection, Iterator, Mapping
from functools import cache
from typing import Any

from .compat import PREFIX

_ORIGINAL_MEMBERS = {
    "System": "settings playground bugs situations validate view recovered count_situations",
    "Workload": "requires settings default_rate default_concurrency validate subjects setup final_generator",
    "Nemesis": "needs",
    "Backend": "check",
    "Cluster": "capabilities topology members events now_ns start stop running client_host address on_event "
    "kill restart pause resume power_fail wipe fill_disk slow_disk launch retire cut heal degrade "
    "delay_messages skew arm",
    "FaultKind": "description undo parameters needs aimed_at state begin end apply prepare check",
}
"""Members that are as old as their class. A wrong type is a bug of the plugin, which must stay visible."""
_KINDS = (str, (bool, int, float), Mapping, Collection, Callable)
_MISSING: Any = object()


def guard_members(plugin: type, base: type) -> None:
    """Guard each optional member of `base` whose name the class `plugin` defines or assigns."""
    if _is_bundled(plugin):
        return
    required = {*getattr(base, "__abstractmethods__", ())}
    required |= {name for cls in base.__mro__ for name in _ORIGINAL_MEMBERS.get(cls.__name__, "").split()}
    # A plugin that extends a bundled one keeps the defaults of that one.
    parent = next((cls for cls in plugin.__mro__ if _is_bundled(cls) and base in cls.__mro__), base)

    for name in _list_own_names(plugin) - required:
        default = inspect.getattr_static(parent, name, _MISSING)
        is_old_name = type(default).__module__ == f"{PREFIX}compat"
        is_guarded = isinstance(vars(plugin).get(name), _Guard)
        if name[0] != "_" and default is not _MISSING and not is_old_name and not is_guarded:
            setattr(plugin, name, _Guard(plugin, parent, name))


def _is_bundled(cls: type) -> bool:
    return cls.__module__.startswith(PREFIX)


def _list_own_names(plugin: type) -> set[str]:
    """Return the members of a plugin's own classes, and the attributes that their methods assign."""
    names = set()
    for cls in (cls for cls in plugin.__mro__ if not _is_bundled(cls)):
        for name, member in vars(cls).items():
            function = member.own if isinstance(member, _Guard) else member
            if not str(getattr(function, "__module__", "")).startswith(PREFIX) or not callable(function):
                names.add(name)
            if inspect.isfunction(function):
                names.update(_list_assigned(function))
    return names


def _list_assigned(function: Callable[..., Any]) -> Iterator[str]:
    return (step.argval for step in dis.get_instructions(function) if step.opname == "STORE_ATTR")


class _Guard:
    """Stands for a plugin's member, and hides it from chaos while it does not have the declared type."""

    def __init__(self, plugin: type, parent: type, name: str) -> None:
        self.own = vars(plugin).get(name, _MISSING)
        self._plugin, self._parent, self._name = plugin, parent, name
        self._is_reported = False

    def __get__(self, instance: Any, owner: type) -> Any:
        value = self._read_own(instance, owner)
        # Only the reader tells the two meanings of the name apart, because both use the same instance.
        reader = sys._getframe(1).f_globals.get("__name__", "")
        if instance is None or not reader.startswith(PREFIX) or _fits(value, self._parent, self._name):
            return value

        if not self._is_reported:
            self._is_reported = True
            sys.stderr.write(
                f"chaos: {self._plugin.__name__}.{self._name} is not used as an override, because "
                f"{self._parent.__name__}.{self._name} has another type: rename it, or correct its type\n"
            )
        return _bind(inspect.getattr_static(self._parent, self._name), instance, owner)

    def __set__(self, instance: Any, value: Any) -> None:
        if hasattr(member := self._find_member(type(instance)), "__set__"):
            member.__set__(instance, value)
        else:
            vars(instance)[self._name] = value

    def __delete__(self, instance: Any) -> None:
        if vars(instance).pop(self._name, _MISSING) is _MISSING:
            raise AttributeError(self._name)

    def _read_own(self, instance: Any, owner: type) -> Any:
        """Return what the attribute would be without this guard."""
        member = self._find_member(owner)
        if self._name in getattr(instance, "__dict__", ()) and not inspect.isdatadescriptor(member):
            return vars(instance)[self._name]
        if member is _MISSING:
            raise AttributeError(self._name)
        return _bind(member, instance, owner)

    def _find_member(self, owner: type) -> Any:
        """Return the nearest definition in the plugin's classes, or else in the base class."""
        for cls in owner.__mro__[owner.__mro__.index(self._plugin) :]:
            member = vars(cls).get(self._name, _MISSING)
            member = member.own if isinstance(member, _Guard) else member
            # A property of chaos is younger than a plugin that assigns to its name.
            if member is not _MISSING and not (_is_bundled(cls) and isinstance(member, property)):
                return member
            if member is not _MISSING:
                return _Readable(member)
        return _Readable(inspect.getattr_static(self._parent, self._name))


class _Readable:
    """A member of a base class that an attribute of the instance can shadow, even if it is a property."""

    def __init__(self, member: Any) -> None:
        self._member = member

    def __get__(self, instance: Any, owner: type) -> Any:
        return _bind(self._member, instance, owner)


def _bind(member: Any, instance: Any, owner: type) -> Any:
    return member.__get__(instance, owner) if hasattr(type(member), "__get__") else member


def _fits(value: Any, base: type, name: str) -> bool:
    """Return True if chaos can use `value` as the member `name` of `base`."""
    default = inspect.getattr_static(base, name)
    if inspect.isroutine(getattr(base, name)) and not isinstance(default, property):
        return callable(value) and _accepts_call(value, base, name)

    declared, may_be_none = _read_declaration(base, name)
    if value is None or declared is Any:
        return may_be_none or declared is Any
    expected, actual = _classify(declared), _classify(type(value))
    if expected is None:  # A class of chaos, for which the plugin may have a class of its own.
        return actual is None or (actual is Callable and not inspect.ismethod(value))
    return actual == expected


def _classify(cls: type) -> object:
    return next((kind for kind in _KINDS if issubclass(cls, kind)), None)  # type: ignore[arg-type]


@cache
def _read_declaration(base: type, name: str) -> tuple[Any, bool]:
    """Return the class that a data member should have, and whether it may be None."""
    default = inspect.getattr_static(base, name)
    home, annotation = base, ""
    for home in base.__mro__:
        member = vars(home).get(name)
        source = inspect.get_annotations(member.fget if isinstance(member, property) else home)  # type: ignore[arg-type]
        if annotation := str(source.get("return" if isinstance(member, property) else name, "")):
            break
    may_be_none = default is None or annotation.endswith("None")
    if default is not None and not hasattr(type(default), "__get__"):
        return type(default), may_be_none

    head = annotation.partition("[")[0].partition(" |")[0]
    namespace = vars(sys.modules["builtins"]) | vars(sys.modules[home.__module__])
    declared = namespace.get(head, object) if head else Any  # The name may exist only for type checkers.
    declared = str if declared is typing.Literal else typing.get_origin(declared) or declared
    return (declared if isinstance(declared, type) else Any), may_be_none


def _accepts_call(function: Callable[..., Any], base: type, name: str) -> bool:
    """Return True if `function` takes the required arguments of the method `name` of `base`."""
    parameters = list(inspect.signature(getattr(base, name)).parameters.values())
    parameters = parameters[inspect.isfunction(inspect.getattr_static(base, name)) :]  # without `self`
    required = [parameter for parameter in parameters if parameter.default is parameter.empty]
    positional = [None for parameter in required if parameter.kind <= parameter.POSITIONAL_OR_KEYWORD]
    keywords = {parameter.name: None for parameter in required if parameter.kind is parameter.KEYWORD_ONLY}
    try:
        inspect.signature(function).bind(*positional, **keywords)
    except TypeError:
        return False
    except ValueError:  # A built-in function may have no signature.
        return True
    return True
