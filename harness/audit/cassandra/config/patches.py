"""Expresses a change of settings as diffs of the user's files, CQL statements and `nodetool` commands."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Mapping

from ....api.masking import MASK
from ...files.diffs import find_hidden_lines, format_diff
from ...files.source import Edit, Source
from ...model import Change, Patch
from .document import Document
from .files import Files, parse_change
from .formats.driver import CONSISTENCY
from .listing import is_safe_to_show
from .resolution import Resolution, find_entries
from .rules import LEVELS, OLD_NAMES, OPTIONS, READS, REPAIRS, REPLICATION, RULES, STRATEGY, parse_duration_ms
from .schema import Definition
from .topology import DEFAULT_DATA_CENTER

_STRUCTURE = re.compile(r"\s*(?:|---|(?:[#!]|//).*|[\w.\"-]+\s*(?::|[:=]?\s*\{\}?)|[{}\[\],]+)\s*")
"""Lines without a value, which may be shown as context."""
_RESERVED = re.compile(
    "add|allow|alter|and|apply|asc|authorize|batch|begin|by|columnfamily|create|default|delete|desc|describe"
    "|drop|entries|execute|from|full|grant|if|in|index|infinity|insert|into|is|keyspace|limit|materialized"
    "|mbeans?|modify|nan|norecursive|not|null|of|on|or|order|primary|rename|replace|revoke|schema|select|set"
    "|table|to|token|truncate|unlogged|unset|update|use|using|view|where|with"
)
"""The keywords of CQL that are names only in quotes."""
_BY_HAND = {
    "seed": "Remove the node's own address from its seeds until it has joined.",
    "commitlog_compression": "Remove commitlog_compression.",
    "commitlog_encryption": "Disable transparent_data_encryption_options.",
}


def build_patches(files: Files, change: Change, table: str | None = None) -> tuple[Patch, ...]:
    """Return what the user must do to apply `change` to the group of `table`. No file is written."""
    values = {name: entry.value for name, entry in parse_change(change).items()}
    before, after = Resolution(files, {}, table), Resolution(files, change, table)
    patches = [
        *_patch_servers(
            before, {name: value for name, value in values.items() if RULES[name].role == "server"}
        ),
        *_patch_schema(before, after, values),
        *_patch_clients(before, after, [name for name in LEVELS if name in values]),
    ]
    if REPAIRS in values:
        note = (
            f"Schedule this command on every node, so that it completes every {values[REPAIRS]}, "
            f"and pass {OPTIONS[REPAIRS]} {values[REPAIRS]}."
        )
        patches.append(Patch("repairs", "", tuple(_list_repairs(before, "-pr")), note))
    if options := [
        f"{OPTIONS[name]} {value}" if name in OPTIONS else f"--set {name}={value}"
        for name, value in values.items()
        if name in files.overrides and name != REPAIRS
    ]:
        patches.append(Patch("options", "", note=f"Then audit with {' '.join(options)}."))
    return tuple(patches)


def _patch_servers(resolution: Resolution, values: Mapping[str, str]) -> Iterator[Patch]:
    if not values:
        return
    is_scylla = resolution.files.product == "scylla"
    editable = [document for document in resolution.servers if document.add]
    notes = ["Restart the nodes one at a time.", *(text for name, text in _BY_HAND.items() if name in values)]
    if "auto_bootstrap" in values:
        notes.append("A node that has already joined without its data needs `nodetool repair -full`.")
    if values.get("hinted_handoff_enabled") == "true" and any(each.without_hints for each in editable):
        notes.append("Remove the local data center from hinted_handoff_disabled_datacenters.")
    values = {name: value for name, value in values.items() if name not in _BY_HAND}
    for document in resolution.jvm_options:
        if edits := [
            entry.assignment.rewrite(values[entry.name])
            for entry in document.entries
            if entry.assignment and values.get(entry.name, entry.value) != entry.value
        ]:
            yield _make_patch(document, resolution.files.sources[document.path], edits, [])
    for document in editable:
        has_units = any(
            re.fullmatch(r"\d+(?:ms|s|m|h|d|[KMG]iB)", entry.value)
            for entry in document.entries
            if entry.name not in RULES or entry.spelling in OLD_NAMES.values()
        )
        source = resolution.files.sources[document.path]
        edits = list(_edit_server(document, source, values, has_units=has_units and not is_scylla))
        own = list(notes)
        if values.get("commitlog_sync") == "batch" and not has_units and not is_scylla:
            own.append("Cassandra 3 also requires commitlog_sync_batch_window_in_ms: 2.")
        yield _make_patch(document, source, edits, own)
    if not editable:
        lines = ", ".join(
            f"`{key}: {text}`"
            for key, text in (_spell(name, value, has_units=False) for name, value in values.items())
        )
        name = "scylla.yaml" if is_scylla else "cassandra.yaml"
        if values.get("commitlog_sync", "periodic") != "periodic":
            notes.insert(0, "Remove commitlog_sync_period.")
        yield Patch(name, "", note=" ".join([f"Set {lines} in {name} on every node."] * bool(lines) + notes))


def _edit_server(
    document: Document, source: Source, values: Mapping[str, str], *, has_units: bool
) -> Iterator[Edit]:
    assert document.add is not None
    for name, value in values.items():
        entry = next(
            (each for each in reversed(document.entries) if each.name == name and each.assignment), None
        )
        if entry is None or entry.assignment is None or (entry.ignored and entry.value):
            if value != RULES[name].default:
                yield document.add(*_spell(name, value, has_units=has_units))
        elif (
            entry.value != value
            or entry.ambiguity
            or (name == "hinted_handoff_enabled" and document.with_hints)
        ):
            yield entry.assignment.rewrite(_spell(name, value, has_units=entry.spelling not in OLD_NAMES)[1])
    if values.get("commitlog_sync", "periodic") != "periodic":
        # Cassandra does not start with the period of another mode.
        for entry in document.entries:
            if entry.name == "commitlog_sync_period" and entry.assignment:
                yield source.build_edit_replacing_span(entry.assignment.start, entry.assignment.start, "# ")


def _spell(name: str, value: str, *, has_units: bool) -> tuple[str, str]:
    if name in OLD_NAMES.values() and not has_units:
        return f"{name}_in_ms", str(parse_duration_ms(value))
    return name, value


def _patch_schema(before: Resolution, after: Resolution, values: Mapping[str, str]) -> Iterator[Patch]:
    keyspaces = list({member.keyspace.name: member.keyspace for member in before.group}.values())
    statements = []
    notes = []
    options = [f"durable_writes = {values['durable_writes']}"] if "durable_writes" in values else []
    moves_data = REPLICATION in values or STRATEGY in values
    if moves_data:
        options.insert(0, f"replication = {_format_replication(after)}")
        notes.append(
            "Run the repair on every node. Until it has finished, reads can miss data, "
            "so raise the factor by one at a time."
        )
        if not after.nodes and DEFAULT_DATA_CENTER in options[0]:
            notes.append(f"Replace {DEFAULT_DATA_CENTER} with the name that nodetool status shows.")
    for old, new in zip(before.topology.data_centers, after.topology.data_centers, strict=False):
        if new.nodes > old.nodes and (before.nodes or "nodes" in before.overrides):
            notes.insert(0, f"First add nodes, until {new.name} has {new.nodes}.")
    if options:
        quoted = [_quote(each, "my_keyspace") for each in keyspaces] or ["my_keyspace"]
        statements += [f"ALTER KEYSPACE {name} WITH {' AND '.join(options)};" for name in quoted]
    if options := [
        _format_table_option(name, value) for name, value in values.items() if RULES[name].role == "table"
    ]:
        names = [
            f"{_quote(each.keyspace, 'my_keyspace')}.{_quote(each.table, 'my_table')}"
            for each in before.group
        ]
        statements += [
            f"ALTER TABLE {name} WITH {' AND '.join(options)};" for name in names or ["my_keyspace.my_table"]
        ]
        if "only_purge_repaired_tombstones" in values:
            notes.append("Keep the table's own compaction class and options, and run incremental repairs.")
    if statements or notes:
        commands = [*map(_wrap_in_cqlsh, statements), *(_list_repairs(before) if moves_data else ())]
        path = (keyspaces[0].origin.file if keyspaces else None) or "schema"
        yield Patch(
            path,
            "",
            tuple(commands),
            " ".join([*notes, "Then describe the keyspace again for the next audit."]),
        )


def _format_replication(resolution: Resolution) -> str:
    strategy = resolution.values[STRATEGY].value
    factors = {
        REPLICATION if strategy == "SimpleStrategy" else name: entry.value
        for name, entry in resolution.factors.items()
    }
    items = (f"""'{name.replace("'", "''")}': {value}""" for name, value in factors.items())
    return f"{{'class': '{strategy}', {', '.join(items)}}}"


def _format_table_option(name: str, value: str) -> str:
    if name == "only_purge_repaired_tombstones":
        return f"compaction = {{'class': 'SizeTieredCompactionStrategy', '{name}': '{value}'}}"
    if name == "tombstone_gc":
        return f"{name} = {{'mode': '{value}'}}"
    return f"{name} = {value}" if value.isdecimal() else f"{name} = '{value}'"


def _quote(definition: Definition | None, example: str) -> str:
    name = (definition and definition.name) or example
    return (
        name
        if re.fullmatch(r"[a-z][a-z0-9_]*", name) and not _RESERVED.fullmatch(name)
        else '"' + name.replace('"', '""') + '"'
    )


def _wrap_in_cqlsh(statement: str) -> str:
    # Double quotes keep the single quotes of CQL readable.
    return (
        f"cqlsh -e {shlex.quote(statement)}"
        if re.search(r'["$`\\!]', statement)
        else f'cqlsh -e "{statement}"'
    )


def _list_repairs(resolution: Resolution, *flags: str) -> list[str]:
    full = ["-full"] * (resolution.files.product == "cassandra")
    names = dict.fromkeys(member.keyspace.name for member in resolution.group) or {"": None}
    return [shlex.join(["nodetool", "repair", *full, *flags, *filter(None, [name])]) for name in names]


def _patch_clients(before: Resolution, after: Resolution, names: list[str]) -> Iterator[Patch]:
    in_files = [name for name in names if name not in before.overrides]
    editable = [document for document in before.clients if document.add or find_entries([document], READS)]
    if in_code := [name for name in names if name not in in_files or not editable]:
        uses = " and ".join(f"{after.values[name].value} for {name.partition('_')[0]}s" for name in in_code)
        yield Patch("code", "", note=f"Use the consistency level {uses} in the application.")
    if not in_files or not editable:
        return
    # A file has one level for reads and writes.
    level = max((after.values[name].value for name in in_files), key=RULES[in_files[-1]].rank)
    notes = ["This level applies to reads and to writes."] * (len(in_files) == 1)
    explicit = [document for document in editable if find_entries([document], READS)]
    for document in explicit or [max(editable, key=lambda each: each.format == "spring")]:
        edits = [
            entry.assignment.rewrite(level)
            for entry in find_entries([document], in_files[-1])
            if entry.assignment and RULES[entry.name].rank(entry.value) < RULES[entry.name].rank(level)
        ]
        if not explicit and document.add:
            edits = [document.add(CONSISTENCY, level)]
        if edits:
            yield _make_patch(document, before.files.sources[document.path], edits, notes)
        elif any(entry.assignment is None for entry in find_entries([document], READS)):
            yield Patch(document.path, "", note=f"Set the variable that overrides the level to {level}.")


def _make_patch(document: Document, source: Source, edits: list[Edit], notes: list[str]) -> Patch:
    changed = source
    for edit in sorted(edits, reverse=True):
        changed = changed.apply(edit)
    lines: dict[bool, set[int]] = {True: set(), False: set()}
    for entry in document.entries:
        if each := entry.assignment:
            numbers = source.find_line_numbers_in_span(each.start, each.end)
            lines[is_safe_to_show(entry) and len(numbers) == 1].update(numbers)

    def is_known(number: int, line: str) -> bool:
        return number not in lines[False] and (number in lines[True] or bool(_STRUCTURE.fullmatch(line)))

    hidden = find_hidden_lines(source, is_known)
    # A changed line is as private as the line that it replaces.
    is_private = any(
        not is_known(source.find_line_number_at_offset(edit.start), "")
        for edit in edits
        if edit.end > edit.start
    )
    old = {*source.lines}
    hidden |= find_hidden_lines(changed, lambda _, line: not is_private or line in old)
    diff, more = format_diff(source, changed, hidden, _mask_line) if edits else ("", [])
    return Patch(document.path, diff, note=" ".join([*notes, *more]))


def _mask_line(line: str) -> str:
    """Mask everything in a line of a diff except the assignments of settings that the audit tests."""
    shown = re.findall(
        rf"""\b(?:consistency|{"|".join([*OLD_NAMES, *RULES])})["']? ?[=:] ?["']?\w+["']?""", line
    )
    return f"{line[0]}{' '.join([MASK, *shown, MASK] if shown else [MASK])}\n"
