"""Collects everything in the files that could change a safety setting and that the audit did not resolve."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial
from pathlib import Path

from ...api.errors import UserError
from .defaults import ELR, LOG_DIRS, MIN_ISR, OFFSET_RESET, REPLICATION, RULES, TRANSACTIONS_REPLICATION
from .document import Gap, Level
from .mentions import find_unread_mentions
from .model import Origin, Unresolved
from .precedence import Resolution
from .strength import SCALES, rank


def list_unresolved(resolution: Resolution, current: Mapping[str, str]) -> list[Unresolved]:
    """Return the gaps that could make a setting weaker or safer than its value in `current`, and that no option or
    better source settles. Raises `UserError` if `--ignore` names no line of the files.
    """
    files = resolution.files
    gaps = [
        *(gap for document in files.documents for gap in document.gaps),
        *resolution.gaps,
        *find_unread_mentions(files),
        *_find_missing_sources(resolution),
    ]
    ignored = set()
    known = {
        Path(path).resolve(): path for path in (*(gap.origin.file for gap in gaps), *files.sources) if path
    }
    for place in files.options.ignored:
        path, _, line = place.rpartition(":")
        if Path(path).resolve() not in known or not line.isdecimal():
            raise UserError(
                f"--ignore {place}: expected FILE:LINE, where FILE is one of {', '.join(known.values())}"
            )
        ignored.add(Origin(known[Path(path).resolve()], int(line)))
    found: dict[tuple[Origin, str], Unresolved] = {}
    for gap in gaps:
        weaker: dict[str, str] = {}
        safer: dict[str, str] = {}
        for name, values in gap.values.items():
            if not _is_settled(name, gap, resolution):
                plausible = sorted(values or SCALES[name][:2], key=partial(rank, name))
                if rank(name, plausible[0]) < rank(name, current[name]):
                    weaker[name] = plausible[0]
                if rank(name, plausible[-1]) > rank(name, current[name]) and not gap.only_weakens:
                    safer[name] = plausible[-1]
        if (weaker or safer) and gap.origin not in ignored:
            ignore = f" (--ignore {gap.origin} skips this line)" if gap.origin.line else ""
            found[gap.origin, gap.problem] = Unresolved(
                gap.origin, gap.problem, gap.option + ignore, weaker, safer
            )
    return list(found.values())


def _is_settled(name: str, gap: Gap, resolution: Resolution) -> bool:
    files = resolution.files
    if name == ELR:
        return (
            ELR in files.options.overrides
            or files.find_version() is not None
            or files.find_zookeeper() is not None
        )
    if name == TRANSACTIONS_REPLICATION and not resolution.values["transactional.id"].text:
        return True
    if name == OFFSET_RESET and not gap.may_override_topic and not files.has_consumer():
        return True
    entry, component = resolution.values[name].entry, RULES[name].component
    if entry is not None and entry.level >= (
        Level.OPTION if gap.may_override_topic else Level.CLUSTER_DEFAULT
    ):
        return True
    if component != "broker":
        return component in files.effective
    if snapshot := files.effective.get("topic"):
        return gap.origin.file != snapshot.path
    return "broker" in files.effective and not gap.is_beyond_broker


def _find_missing_sources(resolution: Resolution) -> Iterator[Gap]:
    files = resolution.files
    documents = files.documents
    # Unlike kafka-topics, kafka-configs can leave out the replication factor and the static settings.
    if not any(
        any(entry.name in (REPLICATION, "replication.factor") for entry in document.entries)
        if document.format == "describe"
        else "broker" in document.roles
        for document in documents
    ):
        yield Gap(
            Origin(source="no file"),
            "no file configures the brokers, so the topic is assumed to have Kafka's defaults",
            "pass --bootstrap HOST:PORT, the broker's file, or --set replication.factor=N --set min.insync.replicas=N",
            {REPLICATION: (), MIN_ISR: ()},
        )
    if not any(group.is_pool for document in documents for group in document.node_groups):
        for origin in filter(None, (document.needs_pools for document in documents)):
            yield Gap(
                origin,
                "node pools declare the disks of this cluster, and none was passed",
                "pass its KafkaNodePool resources",
                {LOG_DIRS: ()},
            )
    roles = resolution.values["process.roles"]
    has_controller = any(
        document.controllers
        or any(entry.name == "process.roles" and "controller" in entry.value for entry in document.entries)
        for document in documents
    )
    if roles.text == "broker" and not has_controller:
        yield Gap(
            roles.origin,
            "this node is only a broker, and the controller's settings decide the defaults of a topic",
            "pass the controller's file or log, or --bootstrap HOST:PORT",
            {REPLICATION: (), **({} if files.explain_missing_elr() else {MIN_ISR: ()})},
            is_beyond_broker=True,
        )
