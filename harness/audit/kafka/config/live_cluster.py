"""Takes the snapshot of a running cluster, and stores it."""

from __future__ import annotations

from pathlib import Path

import msgspec

from ....api import registry
from ....api.errors import UserError
from ....files.atomic_write import write_atomically
from .snapshot import BROKER_KEYS, TOPIC_KEYS, Snapshot


def take_snapshot(bootstrap: str, login: str = "", topic: str | None = None) -> Snapshot:
    """Describe the cluster at `bootstrap`, with requests that only read.

    `login` is a file of client properties for TLS and SASL. Raises `UserError` if the cluster is unreachable
    or denies a request.
    """
    described = registry.load("systems", "kafka").describe_cluster(
        bootstrap, login, topic, BROKER_KEYS, TOPIC_KEYS
    )
    return msgspec.convert(described, Snapshot)


def write_snapshot(snapshot: msgspec.Struct, path: Path) -> None:
    try:
        write_atomically(path, msgspec.json.format(msgspec.json.encode(snapshot), indent=1) + b"\n")
    except OSError as error:
        raise UserError(f"cannot write the snapshot to {path}: {error.strerror}") from None
