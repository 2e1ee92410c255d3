"""Keeps the module, function, class and method names of earlier releases working.

`aliases.toml` and `member_aliases.txt` list the names. An import hook attaches them to each module as it
loads, so the rest of the code contains only current names. `aliases.toml` is large, so it is read only when a
module or a name is not found.
"""

from __future__ import annotations

import os
import sys
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import CodeType, ModuleType

TYPE_CHECKING = False  # importing `typing` takes longer than everything else here
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from typing import Any

PREFIX = "chaos_harness."
_CATALOGUES = (f"{PREFIX}systems.broker.catalogue", f"{PREFIX}systems.quorum.catalogue")
"""The packages whose TOML files were Python modules up to release 0.4."""

PLUGIN_BASES = {
    "harness.api.checker": ("Checker",),
    "harness.api.cluster": ("Backend", "Cluster"),
    "harness.api.fault_kind": ("FaultKind",),
    "harness.api.front_end": ("FrontEnd",),
    "harness.api.nemesis": ("Nemesis",),
    "harness.api.system": ("System",),
    "harness.api.wire_protocol": ("WireProtocol",),
    "harness.api.workload": ("Workload",),
}
"""Module -> the classes that plugins extend, and to which a release may add members."""

MEMBERS: dict[str, dict[str, str]] = {}
"""Current module -> `Class.old_name` -> the current name of the method or property."""
FIELDS: dict[str, dict[str, str]] = {}
"""Current module -> `Class.old_name` -> the current name of the instance attribute."""
FUNCTIONS: dict[str, dict[str, str]] = {}
"""Current module -> `Class.old_name` -> the function that has replaced the method, as `module:name`."""


def _read_member_aliases() -> None:
    # Importing `pathlib` takes longer than reading the file.
    with open(os.path.join(os.path.dirname(__file__), "member_aliases.txt"), encoding="utf-8") as file:  # noqa: PTH118, PTH120, PTH123
        for line in file:
            if line.strip() and not line.startswith("#"):
                module, old, current, *marks = line.split()
                table = {"field": FIELDS, "function": FUNCTIONS}[marks[0]] if marks else MEMBERS
                table.setdefault(module, {})[old] = current


_read_member_aliases()


def install_import_hook() -> None:
    """Put the import hook first on `sys.meta_path`."""
    sys.meta_path[:] = [_Finder(), *(finder for finder in sys.meta_path if not isinstance(finder, _Finder))]


def make_alias_spec(old: str, current: str) -> ModuleSpec | None:
    """Return a spec that imports the module `current` under the name `old`, or None if `current` does
    not exist.
    """
    from importlib.util import find_spec

    try:
        spec = find_spec(current)
    except ModuleNotFoundError:
        return None
    if spec is None:
        return None
    is_package = spec.submodule_search_locations is not None
    return ModuleSpec(old, _AliasLoader(spec), origin=spec.origin, is_package=is_package)  # type: ignore[arg-type]


def adopt_old_overrides(plugin: type, base: type) -> None:
    """Make the engine call the methods of `base` that the class `plugin` defines under their old names."""
    for ancestor in base.__mro__:
        for old, alias in list(vars(ancestor).items()):
            if isinstance(alias, _OldMember) and _prefers_old_name(plugin, old, alias.current):
                setattr(plugin, alias.current, _OldOverride(old))


def _prefers_old_name(plugin: type, old: str, current: str) -> bool:
    for ancestor in plugin.__mro__:
        members = vars(ancestor)
        if current in members:
            return False
        if old in members and not isinstance(members[old], _OldMember):
            return True
    return False


class _Finder:
    """Finds the modules of this package, by their current or their old names."""

    def find_spec(
        self, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if not name.startswith(PREFIX):
            return None
        spec = PathFinder.find_spec(name, path, target)
        parent = name.rpartition(".")[0]
        # Below an old package name, the path finder would load a current file a second time.
        below_alias = getattr(sys.modules.get(parent), "__name__", parent) != parent
        if below_alias or not _is_module(spec):
            from .aliases import MODULES

            if current := MODULES.get(name.removeprefix(PREFIX)):
                return make_alias_spec(name, PREFIX + current)
            if below_alias:
                return make_alias_spec(name, sys.modules[parent].__name__ + name.removeprefix(parent))
            if file := _find_catalogue_file(name):
                return ModuleSpec(name, _CatalogueLoader(file), origin=file)  # type: ignore[arg-type]
        if spec is not None and type(spec.loader) is SourceFileLoader:
            spec.loader = _Loader(name, spec.loader.path)
        return spec


def _is_module(spec: ModuleSpec | None) -> bool:
    """Return False also for a directory without source, which a moved package leaves behind in a checkout."""
    return spec is not None and spec.origin is not None


class _Loader(SourceFileLoader):
    """Loads a module and attaches its old names."""

    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        attach_old_names(module)


class _AliasLoader:
    """Returns the current module itself, so that its classes are identical under both names."""

    def __init__(self, current: ModuleSpec) -> None:
        self._current = current

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        return import_module(self._current.name)

    def exec_module(self, module: ModuleType) -> None:
        module.__spec__ = self._current  # the import system has just overwritten it

    def get_code(self, name: str) -> CodeType:
        """Return the code that `python -m OLD_NAME` runs."""
        source = (
            f"import runpy; runpy.run_module({self._current.name!r}, run_name='__main__', alter_sys=True)"
        )
        return compile(source, name, "exec")


def _find_catalogue_file(name: str) -> str | None:
    """Return the path of the TOML file that has replaced a module of a bug catalogue, or None."""
    package, _, stem = name.rpartition(".")
    if package not in _CATALOGUES:
        return None
    from pathlib import Path

    file = Path(sys.modules[package].__path__[0], f"{stem}.toml")
    return str(file) if file.is_file() else None


class _CatalogueLoader:
    """Presents a file of a bug catalogue as the module that it has replaced."""

    def __init__(self, file: str) -> None:
        self._file = file

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        from pathlib import Path

        from .harness.api.bugs.catalogue_files import read_catalogue_file

        content = read_catalogue_file(Path(self._file))
        vars(module).update(
            **content.shared.anomalies,
            **content.shared.schedules,
            **content.shared.settings,
            ENTRIES=content.entries,
            SCHEDULES=content.schedules,
        )
        attach_old_names(module)


def attach_old_names(module: ModuleType) -> None:
    """Make the old names of a module, and of the members of its classes, resolve."""
    name = module.__name__.removeprefix(PREFIX)
    for old, current in MEMBERS.get(name, {}).items():
        owner, _, member = old.rpartition(".")
        _attach_old_member(vars(module)[owner], member, current)
    for old, current in FIELDS.get(name, {}).items():
        owner, _, field = old.rpartition(".")
        _attach_old_field(vars(module)[owner], field, current)
    for old, current in FUNCTIONS.get(name, {}).items():
        owner, _, member = old.rpartition(".")
        setattr(vars(module)[owner], member, _OldMethod(current))
    for base in PLUGIN_BASES.get(name, ()):
        _watch_subclasses(vars(module)[base], _guard_members)
    fallback = vars(module).get("__getattr__")

    def get_attribute(attribute: str) -> Any:
        if attribute == "__all__":  # `from module import *`
            from .aliases import NAMES

            if names := NAMES.get(name):
                return [each for each in (*vars(module), *names) if "." not in each and each[0] != "_"]
        error = AttributeError(f"module {module.__name__!r} has no attribute {attribute!r}")
        if fallback is not None:
            try:
                return fallback(attribute)
            except AttributeError as own_error:
                error = own_error
        found = None if attribute.startswith("_") else _find_old_name(module, attribute)
        if found is None:
            raise error
        return found[0]

    vars(module)["__getattr__"] = get_attribute


def _find_old_name(module: ModuleType, attribute: str) -> tuple[Any] | None:
    """Return a 1-tuple with the object that `module.attribute` was in an earlier release, or None."""
    # `from package import submodule` looks for an attribute first, and must not load the table.
    if "__path__" in vars(module) and _is_module(PathFinder.find_spec(attribute, module.__path__)):
        return None
    if _find_catalogue_file(f"{module.__name__}.{attribute}"):
        return (import_module(f"{module.__name__}.{attribute}"),)
    from .aliases import MODULES, NAMES

    name = module.__name__.removeprefix(PREFIX)
    if current := NAMES.get(name, {}).get(attribute):
        home, _, current = current.rpartition(":")
        return (getattr(import_module(PREFIX + home) if home else module, current),)
    if "__path__" in vars(module):
        for package in (name, *(old for old, new in MODULES.items() if new == name)):
            if submodule := MODULES.get(f"{package}.{attribute}"):
                return (import_module(PREFIX + submodule),)
    # The module may have imported the object from the module that renamed it.
    for home, names in NAMES.items():
        current = names.get(attribute, "")
        value = vars(module).get(current)
        if value is not None and value is getattr(sys.modules.get(PREFIX + home), current, None):
            return (value,)
    return None


def _attach_old_field(owner: type[Any], old: str, current: str) -> None:
    """Forward an old attribute of the instances, and the constructor's keyword of that name."""
    from functools import wraps

    original = owner.__init__

    @wraps(original)
    def init(self: object, *arguments: Any, **keywords: Any) -> None:
        if old in keywords:
            keywords[current] = keywords.pop(old)
        original(self, *arguments, **keywords)

    def read(self: object) -> Any:
        return getattr(self, current)

    def write(self: object, value: Any) -> None:
        setattr(self, current, value)

    owner.__init__ = init
    setattr(owner, old, property(read, write))


def _attach_old_member(owner: type[Any], old: str, current: str) -> None:
    is_first = not any(isinstance(member, _OldMember) for member in vars(owner).values())
    setattr(owner, old, _OldMember(current))
    if is_first:
        _watch_subclasses(owner, adopt_old_overrides)


def _guard_members(plugin: type, base: type) -> None:
    from .name_clashes import guard_members

    guard_members(plugin, base)


def _watch_subclasses(owner: type[Any], adapt: Callable[[type, type], None]) -> None:
    """Call `adapt` with each subclass of `owner` that is defined outside chaos."""
    original = vars(owner).get("__init_subclass__")

    def init_subclass(subclass: type[Any], /, **options: Any) -> None:
        if original is None:
            super(owner, subclass).__init_subclass__(**options)
        else:
            original.__get__(None, subclass)(**options)
        if not subclass.__module__.startswith(PREFIX):
            adapt(subclass, owner)

    owner.__init_subclass__ = classmethod(init_subclass)  # type: ignore[assignment]


class _OldMember:
    """The old name of a method or property. Forwards to the current name."""

    def __init__(self, current: str) -> None:
        self.current = current

    def __get__(self, instance: object, owner: type) -> Any:
        # Skipping `_OldOverride` keeps `super().old_name()` from calling the override again.
        for ancestor in owner.__mro__:
            member = vars(ancestor).get(self.current, self)
            if member is not self and not isinstance(member, _OldOverride):
                return member.__get__(instance, owner) if hasattr(member, "__get__") else member
        raise AttributeError(self.current)

    def __set__(self, instance: object, value: object) -> None:
        setattr(instance, self.current, value)


class _OldMethod:
    """A method that has become a function of another module. Imports that module when it is first used."""

    def __init__(self, current: str) -> None:
        self.module, _, self.name = current.partition(":")

    def __get__(self, instance: object, owner: type) -> Any:
        return getattr(import_module(PREFIX + self.module), self.name).__get__(instance, owner)


class _OldOverride:
    """The current name of a member that a plugin overrides under its old name. Forwards to the old name."""

    def __init__(self, old: str) -> None:
        self.old = old

    def __get__(self, instance: object, owner: type) -> Any:
        return getattr(owner if instance is None else instance, self.old)
