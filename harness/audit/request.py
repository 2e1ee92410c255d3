"""The user's request for an audit, and the choice of the subject that it describes."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from ..api.errors import UserError, make_unknown_name_error
from ..api.registry import is_simulated
from .experiments.subject import Subject
from .kafka.config.snapshot import Snapshot, SnapshotSource
from .kafka.subject import APACHE, BUNDLED, KafkaSubject
from .model import ReadOptions
from .quorum.subject import QUORUM, QuorumSubject

SYSTEMS = (BUNDLED, APACHE, QUORUM)
BACKENDS = ("sim", "local")
KAFKA_VERSION = "kafka.version"


class AuditRequest(msgspec.Struct, frozen=True, kw_only=True):
    """The user's request for an audit: the configuration to test and the options for testing it.
    `files.overrides` holds the `--set` options.
    """

    files: ReadOptions
    system: str = BUNDLED
    backend: str | None = None
    """None means simulation, or `local` for Apache Kafka."""
    tolerate: tuple[str, ...] = ()
    """The failures that must lose no data, in addition to those of a single node, and the absences that
    the limits must allow, such as `consumer-away=3d`.
    """
    only: tuple[str, ...] = ()
    seeds: int | None = None
    seed: int = 0
    fixes: bool = True
    snapshot: Snapshot | None = None
    """The description of a running cluster, which is audited together with the files."""


def load_subject(request: AuditRequest, backend: str) -> Subject:
    """Read the inputs of the request. Raises `UserError` for bad input."""
    files = request.files
    if request.system not in SYSTEMS:
        raise make_unknown_name_error("system for an audit", request.system, SYSTEMS)
    if backend not in BACKENDS:
        raise make_unknown_name_error("backend for an audit", backend, BACKENDS)
    if request.system == QUORUM:
        if request.snapshot or files != ReadOptions(
            (), overrides=files.overrides, assumed=files.assumed, needs=files.needs
        ):
            raise UserError(
                "the quorum store has no configuration files: pass its settings with --set, "
                "as in --set N=3 --set W=2"
            )
        return QuorumSubject(files.overrides, backend)
    sources = {}
    if (snapshot := request.snapshot) is not None:
        sources[snapshot.bootstrap] = SnapshotSource(snapshot.bootstrap, "", snapshot=snapshot)
        files = msgspec.structs.replace(files, paths=(*files.paths, snapshot.bootstrap))
    if not files.paths:
        raise UserError(
            "no files to audit: pass them, as in `chaos audit server.properties producer.properties`, "
            "or use --bootstrap HOST:PORT or --system quorum"
        )
    extra: Mapping[str, str] = {
        k: v for k, v in files.overrides.items() if request.system == APACHE and k == KAFKA_VERSION
    }
    if request.system == APACHE and is_simulated(backend):
        raise UserError(
            "Apache Kafka cannot be simulated: pass --on local, "
            "or omit --system to simulate the bundled broker"
        )
    overrides = {key: value for key, value in files.overrides.items() if key not in extra}
    return KafkaSubject(
        msgspec.structs.replace(files, overrides=overrides), request.system, backend, extra, sources
    )
