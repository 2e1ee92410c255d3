"""Reads the `application.conf` of the Java driver, from version 4."""

from __future__ import annotations

import re
from pathlib import Path

from ....files.hocon import parse_hocon
from ....files.source import Source
from ....model import ReadOptions
from ..document import Document, Entry
from .levels import LOCAL_DATA_CENTER, find_mention, make_ambiguity, read_level

ROOT = "datastax-java-driver"
CONSISTENCY = f"{ROOT}.basic.request.consistency"
_DATA_CENTER = f"{ROOT}.basic.load-balancing-policy.local-datacenter"
_AKKA = re.compile(r"(?:akka|pekko)\.persistence\.")


def read_driver(source: Source, options: ReadOptions) -> Document:
    variables = options.variables
    parsed = parse_hocon(source, variables)
    document = Document(source.path, "hocon", "client")
    # A later assignment overrides an earlier one, so the end of the file is always a valid place.
    if not re.match(r"(?:\s|(?:#|//)[^\r\n]*)*+\{", source.text):
        document.add = lambda key, value: source.insert_after_offset(len(source.text), f"{key} = {value}")
    for key, each in parsed.values.items():
        if each.value == "null":
            continue
        if key == CONSISTENCY:
            document.entries += read_level(each, variables)
        elif key == _DATA_CENTER:
            document.entries.append(Entry("client", LOCAL_DATA_CENTER, each.value, each.origin, key, each))
        else:
            if key.startswith(f"{ROOT}."):
                name = key.removeprefix(f"{ROOT}.")
                document.entries.append(Entry("client", name, each.value, each.origin, name, each))
            document.ambiguities += find_mention(each, each.value)
        if key.endswith("retry-policy.class") and each.value.rpartition(".")[2] != "DefaultRetryPolicy":
            problem = "this retry policy may repeat a failed statement at a lower level"
            ambiguity = make_ambiguity(each.origin, problem, value="LOCAL_ONE")
            document.ambiguities.append(
                ambiguity._replace(option="use DefaultRetryPolicy", outranks_options=True)
            )
    for key, each in parsed.undecided.items():
        if f"{CONSISTENCY}.".startswith(f"{key}.") or any(find_mention(each, "$")):
            problem = f"the consistency level depends on {each.value}"
            document.ambiguities.append(
                make_ambiguity(each.origin, problem, f"pass --var {each.value}=VALUE")
            )
    if akka := next((each for key, each in parsed.values.items() if _AKKA.match(key)), None):
        problem = "the persistence plugin has execution profiles with levels of their own"
        document.ambiguities.append(make_ambiguity(akka.origin, problem))
    passed = {Path(path).stem for path in options.paths}
    for name, origin in parsed.includes:
        if Path(name).stem not in passed:
            problem = "this line includes settings that the audit has not read"
            document.ambiguities.append(make_ambiguity(origin, problem, "pass the included file"))
    return document
