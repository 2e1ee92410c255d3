"""Applies the statements of all files in their order, and groups the tables by their safety settings."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from ....api.errors import UserError, make_unknown_name_error
from ...model import Origin
from .document import Ambiguity, Entry, Statement
from .formats.cql import is_system_keyspace
from .rules import REPLICATION, RULES, list_names


@dataclass
class Definition:
    """A keyspace or a table, after all statements."""

    name: str
    origin: Origin
    is_created: bool = False
    """False if the files only alter it or refer to it."""
    entries: dict[str, Entry] = field(default_factory=dict)
    factors: dict[str, Entry] = field(default_factory=dict)
    earlier_factors: dict[str, Entry] = field(default_factory=dict)
    ambiguities: list[Ambiguity] = field(default_factory=list)
    tables: dict[str, Definition] = field(default_factory=dict)

    def get_value(self, name: str) -> str:
        return self.entries[name].value if name in self.entries else RULES[name].default


@dataclass(frozen=True)
class Member:
    """A table, or a keyspace whose tables the files do not show."""

    keyspace: Definition
    table: Definition | None

    @property
    def name(self) -> str:
        return ".".join(each.name for each in (self.keyspace, self.table) if each and each.name)

    @property
    def definitions(self) -> list[Definition]:
        return [each for each in (self.keyspace, self.table) if each]


def apply_statements(statements: Sequence[Statement]) -> dict[str, Definition]:
    """Return the keyspaces. A table without a keyspace belongs to the only one, or has the name ""."""
    created = {each.keyspace for each in statements if each.table is None and each.verb == "create"}
    created = {name for name in created if not is_system_keyspace(name)}
    default = created.pop() if len(created) == 1 else ""
    keyspaces: dict[str, Definition] = {}
    for statement in statements:
        name = statement.keyspace or default
        if statement.verb == "drop":
            if statement.table is None:
                keyspaces.pop(name, None)
            elif name in keyspaces:
                keyspaces[name].tables.pop(statement.table, None)
            continue
        target = keyspaces.setdefault(name, Definition(name, statement.origin))
        if statement.table is not None:
            target = target.tables.setdefault(statement.table, Definition(statement.table, statement.origin))
        (_create if statement.verb == "create" else _alter)(target, statement)
    return keyspaces


def _create(target: Definition, statement: Statement) -> None:
    entries = {entry.name: entry for entry in statement.entries}
    if not target.is_created:
        # A file that alters it may have come first on the command line.
        target.entries = entries | target.entries
        target.factors = target.factors or statement.factors or {}
        target.origin, target.is_created = statement.origin, True
        target.ambiguities += statement.ambiguities
        return
    values = {
        name: (entries[name].value if name in entries else RULES[name].default,)
        for name in list_names("keyspace" if statement.table is None else "table")
        if name != REPLICATION
    }
    if statement.factors:
        values[REPLICATION] = (min((entry.value for entry in statement.factors.values()), key=int),)
    problem = f"{target.name} is also created at {target.origin}, with other settings"
    target.ambiguities.append(Ambiguity(statement.origin, problem, "pass only the definition in use", values))


def _alter(target: Definition, statement: Statement) -> None:
    entries = {entry.name: entry for entry in statement.entries}
    if "compaction" in entries:
        # A new map replaces the whole old one.
        target.entries.pop("only_purge_repaired_tombstones", None)
    target.entries |= entries
    target.ambiguities += statement.ambiguities
    if statement.factors is not None:
        target.earlier_factors, target.factors = target.factors, statement.factors


def group_tables(keyspaces: Iterable[Definition], chosen: str | None) -> list[list[Member]]:
    """Return the tables in groups with equal safety settings, the weakest group first.

    `chosen` is the name of the only keyspace or table to keep.
    """
    members = [
        Member(keyspace, table)
        for keyspace in keyspaces
        if not is_system_keyspace(keyspace.name)
        for table in keyspace.tables.values() or [None]
    ]
    if chosen is not None:
        if not members:
            raise UserError(
                f"--table {chosen}: no file defines a table: pass the output of DESCRIBE KEYSPACE"
            )
        names = [each.name for each in members]
        members = [
            each for each in members if chosen in (each.name, *(part.name for part in each.definitions))
        ]
        if not members:
            raise make_unknown_name_error("keyspace or table", chosen, names)
    groups: dict[tuple[object, ...], list[Member]] = {}
    for member in sorted(members, key=_rank):
        groups.setdefault(_list_differences(member), []).append(member)
    return list(groups.values())


def _rank(member: Member) -> tuple[float, ...]:
    factors = [int(entry.value) for entry in member.keyspace.factors.values()]
    table = member.table or member.keyspace
    return (
        min(filter(None, factors), default=int(RULES[REPLICATION].default)),
        RULES["durable_writes"].rank(member.keyspace.get_value("durable_writes")),
        *(
            RULES[name].rank(table.get_value(name))
            for name in ("tombstone_gc", "gc_grace_seconds", "read_repair")
        ),
    )


def _list_differences(member: Member) -> tuple[object, ...]:
    keyspace, table = member.keyspace, member.table or member.keyspace
    entries = [*keyspace.factors.values(), *keyspace.entries.values(), *table.entries.values()]
    return (
        *(
            tuple((name, entry.value) for name, entry in each.items())
            for each in (keyspace.factors, keyspace.earlier_factors)
        ),
        *map(keyspace.get_value, list_names("keyspace")),
        *(table.get_value(name) for name in list_names("table") if name != "default_time_to_live"),
        table.get_value("default_time_to_live") == "0",
        "tablets" in keyspace.entries and keyspace.entries["tablets"].value,
        keyspace.is_created,
        member.table and member.table.is_created,
        # What is unresolved is reported for the first table of a group, so no other may have more of it.
        *(entry.origin for entry in entries if entry.ambiguity),
        *(
            ambiguity.origin
            for each in member.definitions
            for ambiguity in each.ambiguities
            if any(values != (each.get_value(name),) for name, values in ambiguity.values.items())
        ),
    )
