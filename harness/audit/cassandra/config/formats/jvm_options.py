"""Reads the system properties in `jvm-server.options` or `cassandra-env.sh` that decide how a node joins."""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import partial

from ....files.assignments import Assignment
from ....files.source import Source
from ..document import Ambiguity, Document, Entry

BOOTSTRAP = "auto_bootstrap"
_PROPERTY = re.compile(r"""#[^\r\n]*|-D(?P<key>cassandra\.[\w.]+)=(?P<value>[^\s"']*)""")
_UNMODELLED = re.compile(r"cassandra\.(?:allow_unsafe_\w+=true|consistent\.rangemovement=false)")


def read_jvm_options(source: Source, variables: Mapping[str, str]) -> Document:
    """Read the file without running it, so a property counts even if a script sets it only conditionally."""
    document = Document(source.path, "jvm", "cluster")
    for found in _PROPERTY.finditer(source.text):
        if not (key := found["key"]):
            continue
        rewrite = partial(source.build_edit_replacing_span, *found.span("value"))
        each = Assignment(key, found["value"], source, *found.span(), rewrite)
        entry = Entry("server", key, each.value, each.origin, key, each)
        if key == f"cassandra.{BOOTSTRAP}":
            entry.name = BOOTSTRAP
            # `Boolean.parseBoolean` takes every other word for false.
            entry.value = "false" if re.fullmatch(r"(?i)(?!true$)\w*", each.value) else each.value
            entry.resolve(variables)
        elif _UNMODELLED.match(f"{key}={each.value.lower()}"):
            problem = f"chaos does not model {key}, which can let a node join without all of its data"
            document.ambiguities.append(
                Ambiguity(each.origin, problem, "remove it", {BOOTSTRAP: ("false",)}, outranks_options=True)
            )
        document.entries.append(entry)
    return document
