"""The user's request for an audit, and the choice of the subject that it describes."""

from __future__ import annotations

from collections.abc import Mapping
from typing import cast

import msgspec
from msgspec.structs import replace

from ..api.errors import UserError, make_unknown_name_error
from ..api.registry import is_simulated
from .cassandra import config as cassandra
from .cassandra.subject import CassandraSubject
from .experiments.subject import Subject
from .kafka.config import live_cluster
from .kafka.config.formats.log_blocks import MARKER
from .kafka.config.snapshot import Snapshot, SnapshotSource
from .kafka.subject import APACHE, BUNDLED, KafkaSubject
from .model import Origin, ReadOptions
from .quorum.subject import QUORUM, QuorumSubject

SYSTEMS = (BUNDLED, APACHE, QUORUM, *cassandra.LABELS)
BACKENDS = ("sim", "local")
KAFKA_VERSION = "kafka.version"


class AuditRequest(msgspec.Struct, frozen=True, kw_only=True):
    """The user's request for an audit: the configuration to test and the options for testing it.
    `files.overrides` holds the `--set` options.
    """

    files: ReadOptions
    system: str | None = None
    """None means the product that the inputs describe, with the bundled broker for Kafka."""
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
    snapshot: Snapshot | cassandra.Snapshot | None = None
    """The description of a running cluster, which is audited together with the files."""


def choose_system(request: AuditRequest) -> tuple[str, Origin | None]:
    """Return the system to audit, and the place in the inputs that shows it if the user has not named it."""
    if request.system is not None:
        if request.system not in SYSTEMS:
            raise make_unknown_name_error("system for an audit", request.system, SYSTEMS)
        return request.system, None
    if isinstance(request.snapshot, cassandra.Snapshot):
        return request.snapshot.product, Origin(request.snapshot.bootstrap)
    return (None if request.snapshot else cassandra.detect_product(request.files, MARKER.search)) or (
        BUNDLED,
        None,
    )


def add_snapshot(request: AuditRequest, bootstrap: str, login: str) -> AuditRequest:
    """Return the request with the description of the running cluster at `bootstrap`."""
    if choose_system(request)[0] not in cassandra.LABELS:
        return replace(request, snapshot=live_cluster.take_snapshot(bootstrap, login, request.files.topic))
    # The server shows whether it is Cassandra or ScyllaDB.
    return replace(request, system=None, snapshot=cassandra.take_snapshot(bootstrap, login))


def load_subject(request: AuditRequest, backend: str) -> Subject:
    """Read the inputs of the request. Raises `UserError` for bad input."""
    system, evidence = choose_system(request)
    if backend not in BACKENDS:
        raise make_unknown_name_error("backend for an audit", backend, BACKENDS)
    if system in cassandra.LABELS:
        return _load_cassandra(request, cast("cassandra.Product", system), evidence, backend)
    if option := next(
        (option for name, option in cassandra.OPTIONS.items() if name in request.files.overrides), None
    ):
        raise UserError(f"{option} applies to Cassandra: pass its files, or --system cassandra")
    return _load_quorum(request, backend) if system == QUORUM else _load_kafka(request, system, backend)


def _load_cassandra(
    request: AuditRequest, product: cassandra.Product, evidence: Origin | None, backend: str
) -> Subject:
    options, sources = request.files, {}
    if isinstance(snapshot := request.snapshot, cassandra.Snapshot):
        sources[snapshot.bootstrap] = snapshot.to_source()
        options = replace(options, paths=(*options.paths, snapshot.bootstrap))
    if not is_simulated(backend):
        raise UserError(
            f"--on {backend}: an audit of {cassandra.LABELS[product]} is always simulated: remove --on"
        )
    return CassandraSubject(cassandra.read_files(options, sources, product, evidence))


def _load_quorum(request: AuditRequest, backend: str) -> Subject:
    files = request.files
    if request.snapshot or files != ReadOptions(
        (), overrides=files.overrides, assumed=files.assumed, needs=files.needs
    ):
        raise UserError(
            "the quorum store has no configuration files: pass its settings with --set, "
            "as in --set N=3 --set W=2"
        )
    return QuorumSubject(files.overrides, backend)


def _load_kafka(request: AuditRequest, system: str, backend: str) -> Subject:
    files = request.files
    sources = {}
    if isinstance(snapshot := request.snapshot, Snapshot):
        sources[snapshot.bootstrap] = SnapshotSource(snapshot.bootstrap, "", snapshot=snapshot)
        files = replace(files, paths=(*files.paths, snapshot.bootstrap))
    if not files.paths:
        raise UserError(
            "no files to audit: pass them, as in `chaos audit server.properties producer.properties`, "
            "or use --bootstrap HOST:PORT or --system quorum"
        )
    extra: Mapping[str, str] = {
        k: v for k, v in files.overrides.items() if system == APACHE and k == KAFKA_VERSION
    }
    if system == APACHE and is_simulated(backend):
        raise UserError(
            "Apache Kafka cannot be simulated: pass --on local, "
            "or omit --system to simulate the bundled broker"
        )
    overrides = {key: value for key, value in files.overrides.items() if key not in extra}
    return KafkaSubject(replace(files, overrides=overrides), system, backend, extra, sources)
