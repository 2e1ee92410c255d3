"""Reads the Kafka settings that a Compose service's image, command and mounts imply."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path, PurePosixPath
from typing import NamedTuple

from ..defaults import LOG_DIRS, MIN_ISR, REPLICATION
from ..document import BROKER_ROUTE, BROKER_SETTINGS, Document, Entry, Gap
from ..model import Origin, ReadOptions, Risk, RiskName
from ..source import Source
from .nodes import convert_confluent_version, parse_kafka_version
from .yaml_tree import Tree

_KNOWN_IMAGE = re.compile(
    r"(?:^|/)(?P<vendor>apache|confluentinc|bitnami\w*|wurstmeister|strimzi)/(?:kafka|kafka-native|cp-kafka|cp-server|confluent-local)"
    r"(?::(?P<tag>[^@]*))?(?P<digest>@.*)?$"
)
_LAST_WURSTMEISTER = (2, 8)
_CONFIGURATION = re.compile(
    r"\.(?:properties|sh|conf|env|template)$|/config(?:/|$)|^/etc/(?:kafka|confluent)(?:/|$)|initdb"
)
_NOT_KAFKA_SETTINGS = re.compile(
    r"log4j|jaas|jmx|secrets|certs|\.(?:jks|p12|pem|jar)$|(?:client|admin|command)[\w.-]*\.properties$"
)


class Mount(NamedTuple):
    source: str
    target: str
    origin: Origin
    is_tmpfs: bool = False


def starts_from_stock_file(image: str) -> bool:
    """Return True for an image that applies its variables to the `server.properties` that comes with Kafka."""
    return re.search(r"(?:^|/)(?:bitnami\w*|wurstmeister|strimzi)/", image) is not None


def read_image(document: Document, service: Tree, image: str) -> None:
    """Take the version of Kafka from a node's image. `image` has its placeholders expanded."""
    origin = (service.find_node_at_path("image") or service).origin
    known = _KNOWN_IMAGE.search(image)
    # Strimzi's tags start with its own version (0.48.0-kafka-4.1.0), and some others with Scala's (2.13-2.8.1).
    tag = re.sub(
        r"^.*kafka-|^2\.1\d-|^v",
        "",
        (known["tag"] or "") if known else image.partition("@")[0].rpartition("/")[2].partition(":")[2],
    )
    version = parse_kafka_version(tag)
    vendor = known["vendor"] if known else ""
    if version and known:
        document.set_version(
            convert_confluent_version(version) if vendor == "confluentinc" else version, origin
        )
    elif vendor == "wurstmeister":
        document.set_version(_LAST_WURSTMEISTER, origin)
    elif not (
        known and vendor in ("apache", "confluentinc") and tag in ("", "latest") and not known["digest"]
    ):
        document.add_version_gap(origin, "the image does not show the version of Kafka")
    if (build := service.find_node_at_path("build")) or (image and not known):
        document.gaps.append(
            Gap(
                (build.origin if build else origin),
                "this image can contain settings that the audit has not read",
                BROKER_ROUTE,
                BROKER_SETTINGS,
            )
        )


def read_node_startup(
    document: Document, service: Tree, entries: Sequence[Entry], options: ReadOptions
) -> None:
    """Add a gap for each command and mount that can configure a Kafka node, and a risk if its log is on a tmpfs."""
    for key in ("command", "entrypoint", "configs", "volumes_from"):
        if (node := service.find_node_at_path(key)) is not None and not node.is_null:
            document.gaps.append(
                Gap(
                    node.origin,
                    f"`{key}` can change the settings of this node",
                    BROKER_ROUTE,
                    BROKER_SETTINGS,
                )
            )
    passed = {Path(path).resolve() for path in options.paths}
    directories = [entry for entry in entries if entry.name in (LOG_DIRS, "log.dir")]
    if not any(_list_mounts(service)):
        document.assumptions.append(
            f"A Kafka node in {document.path} has no volume. The audit assumes that its container is restarted, but never replaced."
        )
    for mount in _list_mounts(service):
        inside = [
            entry
            for entry in directories
            if all(
                PurePosixPath(each.strip()).is_relative_to(mount.target) for each in entry.value.split(",")
            )
        ]
        if mount.is_tmpfs:
            if inside or (not directories and re.search(r"kafka|kraft|^/tmp/?$", mount.target)):
                document.risks.append(
                    Risk(
                        RiskName.EPHEMERAL_STORAGE,
                        mount.origin,
                        "the log is on a tmpfs, so every restart of a container erases it",
                        "Mount a volume",
                    )
                )
        elif inside:
            for entry in inside:
                entry.ignored = "the directory is on a volume"
        elif _is_configuration(mount):
            path = _locate(document, mount)
            if not any(each == path.resolve() or each.parent == path.resolve() for each in passed):
                document.gaps.append(
                    Gap(
                        mount.origin,
                        "this mount can contain settings that the audit has not read",
                        f"pass {path} too, the broker's startup log, or --bootstrap HOST:PORT"
                        if mount.target.endswith(".properties")
                        else BROKER_ROUTE,
                        BROKER_SETTINGS,
                    )
                )


def read_tool_scripts(document: Document, service: Tree, load: Callable[[str], Source]) -> None:
    """Load the scripts that a container with Kafka's tools mounts, so that they are searched for settings."""
    for mount in _list_mounts(service):
        path = _locate(document, mount)
        if mount.source.endswith(".sh") and path.is_file():
            load(str(path))
        elif (
            not mount.is_tmpfs
            and mount.source.startswith((".", "/", "$"))
            and not _NOT_KAFKA_SETTINGS.search(mount.target)
        ):
            document.gaps.append(
                Gap(
                    mount.origin,
                    "this mount can contain a script that creates topics",
                    "pass --bootstrap HOST:PORT, or the output of kafka-topics --describe",
                    {REPLICATION: (), MIN_ISR: ()},
                    is_beyond_broker=True,
                )
            )


def find_override_files(document: Document, options: ReadOptions) -> Iterator[Gap]:
    path = Path(document.path)
    override = path.with_name(f"{path.stem}.override{path.suffix}")
    if override.is_file() and override.resolve() not in {Path(each).resolve() for each in options.paths}:
        yield Gap(
            Origin(str(override), 1),
            "Compose loads this file, but it was not passed",
            "pass it too",
            BROKER_SETTINGS,
        )


def _is_configuration(mount: Mount) -> bool:
    return (
        _CONFIGURATION.search(mount.target) is not None
        and not _NOT_KAFKA_SETTINGS.search(mount.target)
        and "/data" not in mount.target
    )


def _locate(document: Document, mount: Mount) -> Path:
    return Path(os.path.normpath(Path(document.path).parent / mount.source))


def _list_mounts(service: Tree) -> Iterator[Mount]:
    volumes, tmpfs = service.find_node_at_path("volumes"), service.find_node_at_path("tmpfs")
    for item in volumes.list_sequence_items() if volumes else ():
        if item.is_mapping:
            source, target, kind = (item.find_text_at_path(key) for key in ("source", "target", "type"))
            yield Mount(source, target, item.origin, kind == "tmpfs")
        else:
            source, separator, target = item.text.rpartition(":/")
            yield Mount(source, f"{separator[1:]}{target}".partition(":")[0], item.origin)
    for item in (tmpfs.list_sequence_items() or [tmpfs]) if tmpfs else ():
        yield Mount("", item.text.partition(":")[0], item.origin, True)
