"""Decides which parts of Spring Boot's files are active, by the rules of its reference manual.

The decision spans all files of an audit, because one file or a variable can activate a profile of another.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path

from .....api.errors import UserError
from ....files.placeholders import expand_placeholders, has_placeholder
from ....model import Origin, ReadOptions
from ..defaults import find_setting_definition
from ..document import CLIENT_SETTINGS, Ambiguity, Document, Entry, SpringSection
from ..strength import SCALES
from ..values import parse_kafka_setting_value
from .spring_names import convert_spring_value

_FILE_PROFILE = re.compile(r"(?:application|bootstrap)-(.+)")
_IMPORTS = ("spring.config.import", "spring.config.additional-location")
_EXTERNAL = re.compile(
    r"spring\.(?:config\.(?:import|additional|location|name)|cloud\.(?:\w+\.)?(?:config|vault)\.)"
)
"""The properties and variables that make Spring load settings from another place."""
_PLATFORM = "spring.config.activate.on-cloud-platform"
_MAX_EXPRESSION_CHARS = 300
LOG_ROUTE = "pass the application's startup log"


def apply_profiles(documents: Sequence[Document], options: ReadOptions) -> None:
    """Ignore the settings of inactive profiles, order the others, and add an ambiguity for each source that
    was not passed.
    """
    spring = [document for document in documents if document.sections]
    environment = _merge_environments(documents) | dict(options.variables)
    profiles, is_declared = _list_active_profiles(spring, environment, options)
    sections = [(document, section) for document in spring for section in document.sections]
    active = [
        (document, section)
        for document, section in sections
        if _get_file_profile(document) in (None, *profiles)
        and _PLATFORM not in section.properties
        and _is_active(section, profiles)
    ]
    imports = {Path(name).name for _, section in active for name, _ in _list_imports(section)}

    def get_layer(document: Document) -> int:
        # A profile's file overrides the common one, and a later profile an earlier one. An import
        # overrides both.
        profile = _get_file_profile(document)
        position = (
            len(profiles) + 1
            if Path(document.path).name in imports
            else profiles.index(profile) + 1
            if profile in profiles
            else 0
        )
        return 2 * position + document.path.endswith(".properties")

    active.sort(key=lambda pair: get_layer(pair[0]))
    variables = {key: each.value for _, section in active for key, each in section.properties.items()}
    variables |= {
        key: environment[name]
        for key in variables
        if (name := re.sub(r"[.-]", "_", key).upper()) in environment
    }
    variables |= environment
    for document in spring:
        document.slots = []
    for document, section in sections:
        is_active = any(section is each for _, each in active)
        for entry in section.entries:
            entry.layer = get_layer(document)
            entry.variables = variables
            entry.is_conditional = bool(section.condition)
            if not is_active:
                entry.ignored = "this setting belongs to a Spring profile that is not active (--profile)"
                entry.is_mistake = False
        if is_active and (section.entries or not document.slots):
            document.slots += section.make_slots(get_layer(document))
        if is_active:
            document.ambiguities += _find_unread_sources(section, options)
        elif not is_declared or _PLATFORM in section.properties:
            document.ambiguities += _list_alternatives(section.entries)
    for document in spring:
        document.ambiguities += _find_sibling_files(document, profiles if is_declared else None, options)
    if not is_declared and any(_get_file_profile(document) for document, _ in active):
        # The one profile file that was passed is only assumed to be active.
        for document, section in active:
            document.ambiguities += _list_alternatives(section.entries)
    if any(section.condition or _get_file_profile(document) for document, section in sections):
        spring[0].assumptions.append(f"Active Spring profiles: {', '.join(profiles)} (--profile).")


def _merge_environments(documents: Sequence[Document]) -> dict[str, str]:
    merged: dict[str, str] = {}
    for name, value in (pair for document in documents for pair in document.environment):
        # If services disagree, the variable stays unresolved.
        merged[name] = value if merged.get(name, value) == value else f"${{{name}}}"
    return merged


def _get_file_profile(document: Document) -> str | None:
    found = _FILE_PROFILE.fullmatch(Path(document.path).stem)
    return found[1] if found else None


def _list_active_profiles(
    documents: Sequence[Document], environment: Mapping[str, str], options: ReadOptions
) -> tuple[list[str], bool]:
    """Return the active profiles in the order of precedence, and whether the user or a file has
    chosen them.
    """
    common = {
        key: each.value
        for document in sorted(documents, key=lambda each: each.path.endswith(".properties"))
        for section in document.sections
        if not section.condition and not _get_file_profile(document)
        for key, each in section.properties.items()
    }
    is_certain = True

    def read(key: str) -> list[str]:
        nonlocal is_certain
        listed = ",".join(value for name, value in common.items() if re.sub(r"\[\d+\]$", "", name) == key)
        text, defaulted = expand_placeholders(
            environment.get(key.replace(".", "_").upper(), listed), {**common, **environment}, spring=True
        )
        is_certain &= not defaulted and not has_placeholder(text)
        return [] if has_placeholder(text) else re.findall(r"[^,\s]+", text)

    chosen = [name for each in options.profiles for name in re.findall(r"[^,\s]+", each)] or read(
        "spring.profiles.active"
    )
    in_files = list(dict.fromkeys(filter(None, map(_get_file_profile, documents))))
    pending = [*read("spring.profiles.include"), *(chosen or (in_files if len(in_files) == 1 else []))]
    pending = pending or read("spring.profiles.default") or ["default"]
    profiles: list[str] = []
    while pending:
        if (name := pending.pop(0)) not in profiles:
            profiles.append(name)
            # Before Spring Boot 2.4, a profile could include others.
            included = (
                section.properties["spring.profiles.include"].value
                for document in documents
                for section in document.sections
                if name in (section.condition, _get_file_profile(document))
                and "spring.profiles.include" in section.properties
            )
            pending[:0] = [
                *read(f"spring.profiles.group.{name}"),
                *re.findall(r"[^,\s]+", ",".join(included)),
            ]
    return profiles, bool(chosen) and is_certain


def _is_active(section: SpringSection, profiles: Sequence[str]) -> bool:
    """Evaluate a profile expression such as `prod & (eu | us)`. A comma separates alternatives."""
    tokens = re.findall(r"[()!&|,]|[^()!&|,\s]+", section.condition)[::-1]

    def evaluate_term() -> bool:
        token = tokens.pop()
        if token == "!":
            return not evaluate_term()
        if token != "(":
            return token in profiles
        value = evaluate_alternatives()
        tokens.pop()
        return value

    def evaluate_alternatives() -> bool:
        alternatives = [evaluate_term()]
        while tokens and tokens[-1] in ("&", "|", ","):
            if tokens.pop() == "&":
                alternatives[-1] &= evaluate_term()
            else:
                alternatives.append(evaluate_term())
        return any(alternatives)

    if not tokens:
        return True
    try:
        if len(section.condition) <= _MAX_EXPRESSION_CHARS:
            result = evaluate_alternatives()
            if not tokens:
                return result
    except IndexError:
        pass
    raise UserError(f"{section.origin}: invalid profile expression: correct it, or {LOG_ROUTE} instead")


def _list_alternatives(entries: Sequence[Entry]) -> Iterator[Ambiguity]:
    for entry in entries:
        rule = find_setting_definition(entry.role, entry.name, "java")
        if rule is not None and rule.name in SCALES:
            text = expand_placeholders(convert_spring_value(entry), entry.variables, spring=True)[0]
            value = parse_kafka_setting_value(rule, entry.name, text, "java")
            yield Ambiguity(
                entry.origin,
                f"{rule.name} depends on the active Spring profiles, and no file decides which they are",
                f"pass --profile NAME (`default` for none), or {LOG_ROUTE}",
                {rule.name: (value,) if value else ()},
            )


def _list_imports(section: SpringSection) -> Iterator[tuple[str, Origin]]:
    for key, each in section.properties.items():
        if key.partition("[")[0] in _IMPORTS:
            yield from ((name.rpartition(":")[2].strip(), each.origin) for name in each.value.split(","))


def _find_unread_sources(section: SpringSection, options: ReadOptions) -> Iterator[Ambiguity]:
    passed = {Path(path).name for path in options.paths}
    for name, origin in _list_imports(section):
        if Path(name).name not in passed:
            yield Ambiguity(
                origin,
                "this line imports settings that the audit has not read",
                f"pass the imported file, or {LOG_ROUTE}",
                CLIENT_SETTINGS,
            )
    yield from find_external_sources(
        (key, each.origin)
        for key, each in section.properties.items()
        if key.partition("[")[0] not in _IMPORTS
    )


def find_external_sources(keys: Iterable[tuple[str, Origin]]) -> Iterator[Ambiguity]:
    """Yield an ambiguity if the given properties or variables make Spring configure its clients from
    somewhere else.
    """
    dotted = [(key.lower().replace("_", "."), origin) for key, origin in keys]
    if origin := next((origin for key, origin in dotted if _EXTERNAL.match(key)), None):
        yield Ambiguity(
            origin, "Spring loads settings that the audit has not read", LOG_ROUTE, CLIENT_SETTINGS
        )
    if origin := next((origin for key, origin in dotted if key.startswith("spring.cloud.stream.")), None):
        yield Ambiguity(
            origin,
            "Spring Cloud Stream configures its clients itself, with acks=1 by default",
            f"{LOG_ROUTE}, or --set acks=1 if you keep that default",
            CLIENT_SETTINGS,
        )


def _find_sibling_files(
    document: Document, profiles: Sequence[str] | None, options: ReadOptions
) -> Iterator[Ambiguity]:
    """Yield an ambiguity for each file next to `document` that Spring could load, that can concern Kafka and
    that was not passed.
    """
    if not Path(document.path).name.startswith("application"):
        return
    passed = {Path(path).resolve() for path in options.paths}
    folder = Path(document.path).parent
    for path in sorted([*folder.glob("*.*"), *folder.glob("config/*.*")]):
        found = re.fullmatch(r"(?:application|bootstrap)(?:-(.+))?\.(?:ya?ml|properties)", path.name)
        if (
            found
            and path.resolve() not in passed
            and (profiles is None or found[1] in (None, *profiles))
            and _can_concern_kafka(path)
        ):
            yield Ambiguity(
                Origin(str(path), 1),
                "Spring can load this file, but it was not passed",
                f"pass it too{'' if profiles else ', or --profile NAME'}",
                CLIENT_SETTINGS,
            )


def _can_concern_kafka(path: Path) -> bool:
    try:
        with path.open("rb") as file:
            return re.search(rb"kafka|stream|config|import", file.read(1 << 20).lower()) is not None
    except OSError:
        return True
