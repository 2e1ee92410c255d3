"""A configuration of the quorum store under audit. It has no files, only `--set` options."""

from __future__ import annotations

import difflib
from collections.abc import Mapping
from typing import Any

import msgspec

from ...api.errors import UserError
from ...api.spec import Spec
from ...run.planning.plan import resolve_plan
from ..experiments.failures import MAX_REPLICAS, ScenarioGroup
from ..experiments.subject import Subject
from ..model import Change, Patch
from .scenarios import TIMEOUTS, quorum_failures

QUORUM = "quorum"
SHORT_NAMES = {"N": "replication.factor", "R": "read.quorum", "W": "write.quorum"}
SHOWN = (*SHORT_NAMES.values(), "conflict", "sloppy.quorum", "commitlog.sync")


class QuorumSubject(Subject):
    """The quorum store with the given settings.

    `N`, `R` and `W` are short for the replication factor and the quorums.
    """

    def __init__(self, settings: Mapping[str, Any], backend: str) -> None:
        self._settings = {SHORT_NAMES.get(key.upper(), key): value for key, value in settings.items()}
        if len(self._settings) < len(settings):
            raise UserError(
                "--set: N, R or W is also given under its long name, "
                "such as replication.factor for N: remove one of them"
            )
        self._backend = backend
        self._config = self._resolve_test_cluster_spec({}, backend).config

    def list_assumptions(self) -> tuple[str, ...]:
        shown = ", ".join(
            f"{key}="
            f"{str(self._config[key]).lower() if isinstance(self._config[key], bool) else self._config[key]}"
            for key in SHOWN
        )
        timeouts = ", ".join(f"{key}={self._config[key]}" for key in TIMEOUTS)
        return (
            f"The store runs with {shown} (change with --set).",
            "The cluster has as many nodes as replicas, so a sloppy quorum has no fallback nodes.",
            f"Clients use short timeouts to switch away from a failed node: {timeouts} (change with --set).",
        )

    def list_edits(self) -> dict[str, str]:
        config = self._config
        few = config["replication.factor"] < 3
        candidates = (
            ("write.quorum", "QUORUM", str(config["write.quorum"]).upper() in ("ANY", "ONE", "1")),
            ("read.quorum", "QUORUM", str(config["read.quorum"]).upper() != "QUORUM"),
            ("conflict", "abd", config["conflict"] == "lww"),
            ("sloppy.quorum", "false", config["sloppy.quorum"]),
            ("replication.factor", "3", few),
            ("commitlog.sync", "batch", config["commitlog.sync"] != "batch"),
        )
        return {key: value for key, value, applies in candidates if applies}

    def list_failures(self, change: Change, *, simulated: bool = False) -> tuple[ScenarioGroup, ...]:
        resolved = self._resolve_test_cluster_spec(change, "sim" if simulated else self._backend)
        cluster = Spec(
            system=QUORUM, backend=resolved.backend, nodes=resolved.nodes, settings=resolved.settings
        )
        return tuple(
            msgspec.structs.replace(failure, cluster=cluster) for failure in quorum_failures(resolved.nodes)
        )

    def build_patches(self, change: Change) -> tuple[Patch, ...]:
        before, after = (
            [f"--set {key}={value}\n" for key, value in each.items()]
            for each in (self._settings, {**self._settings, **change})
        )
        return (
            Patch(
                "options", "".join(difflib.unified_diff(before, after, "options", "options", n=len(before)))
            ),
        )

    def list_requirements(self, change: Change) -> tuple[str, ...]:
        return ()

    def _resolve_test_cluster_spec(self, change: Change, backend: str) -> Spec:
        settings = {**TIMEOUTS, **self._settings, **change}
        replicas = str(settings.get("replication.factor", 3))
        if not replicas.isdecimal() or not 1 <= int(replicas) <= MAX_REPLICAS:
            raise UserError(
                f"--set replication.factor={replicas}: "
                f"the replication factor of an audit must be a whole number from 1 to {MAX_REPLICAS}"
            )
        return resolve_plan(
            Spec(
                system=QUORUM, backend=backend, workload="write-once", nodes=int(replicas), settings=settings
            )
        ).spec
