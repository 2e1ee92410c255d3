"""A Kafka configuration under audit: the test clusters that model it, and the settings that could be made
safer.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from ...api import registry
from ...api.errors import UserError
from ...api.fault_kind import get_fault_kind
from ...api.spec import Spec
from ...run.plan import resolve_plan
from ..config import (
    Change,
    Configuration,
    Patch,
    ReadOptions,
    build_config_file_diffs,
    read_configuration,
    read_with_changes,
)
from .failures import MAX_REPLICAS, Failure, Harm
from .kafka_scenarios import GROUP_SETTINGS, MAX_SHRINKABLE_REPLICAS, PRODUCE_SETTINGS, KafkaScenarios

BUNDLED, APACHE = "broker", "kafka"
SAFE_REPLICAS = 3
REAL_SETTINGS = {"ready.timeout.ms": 240_000, "setup.timeout.ms": 120_000, "recovery.timeout.ms": 240_000}
"""Several JVMs on a small machine can take minutes to start."""
AUTO_COMMIT, OFFSET_STORE = "enable.auto.commit", "enable.auto.offset.store"
REQUIREMENTS = {
    "eligible.leader.replicas.version": "Eligible leader replicas need Kafka 4.0 or later in KRaft mode.",
    AUTO_COMMIT: "The application must then commit each offset after it has processed the record.",
    OFFSET_STORE: "The application must then store each offset after it has processed the record.",
}


class KafkaSubject:
    """A Kafka configuration under audit, read from the user's files and tested on the given `system` and
    `backend`. `extra` holds settings that only that system has.
    """

    def __init__(self, options: ReadOptions, system: str, backend: str, extra: Mapping[str, str]) -> None:
        self._options, self._system, self._backend, self._extra = options, system, backend, extra
        self.configuration = _annotate_overrides(read_configuration(options))
        if (replicas := self.configuration.replication_factor) > MAX_REPLICAS:
            raise UserError(
                f"an audit tests at most {MAX_REPLICAS} replicas, not {replicas}: pass --set replication.factor={MAX_REPLICAS}"
            )
        self._failures: dict[tuple[bytes, bool], tuple[Failure, ...]] = {}

    def list_assumptions(self) -> tuple[str, ...]:
        configuration = self.configuration
        assumptions = [
            *configuration.assumptions,
            "The test runs write to one partition, one record per batch, without transactions, retention or compaction.",
            f"For the consumer crash, the session timeout is {GROUP_SETTINGS['session.timeout.ms']} ms, and automatic commits "
            f"happen every {GROUP_SETTINGS['auto.commit.interval.ms']} ms.",
            "In the test runs, the controllers are separate from the brokers, and fail only when all brokers lose power.",
        ]
        if (nodes := _choose_test_cluster_size(configuration)) < configuration.brokers:
            assumptions.append(
                f"The runs use {nodes} of the {configuration.brokers} brokers, because the others hold no replica of that partition."
            )
        return tuple(assumptions)

    def list_edits(self) -> dict[str, str]:
        config = _resolve_test_cluster_spec(self.configuration, BUNDLED, "sim", {}).config
        replicas = min(SAFE_REPLICAS, self.configuration.brokers)
        stores_offsets = self.configuration.find_setting(OFFSET_STORE) is not None
        candidates = (
            (
                OFFSET_STORE if stores_offsets else AUTO_COMMIT,
                "false",
                self.configuration.commits_before_processing,
            ),
            ("acks", "all", str(config["acks"]) != "all"),
            ("unclean.leader.election.enable", "false", config["unclean.leader.election.enable"]),
            ("replication.factor", str(replicas), config["replication.factor"] < replicas),
            ("min.insync.replicas", "2", config["min.insync.replicas"] < 2 <= replicas),
            ("eligible.leader.replicas.version", "1", config["eligible.leader.replicas.version"] < 1),
            ("log.flush.interval.messages", "1", config["log.flush.interval.messages"] != 1),
        )
        return {key: value for key, value, applies in candidates if applies}

    def list_failures(self, change: Change, *, simulated: bool = False) -> tuple[Failure, ...]:
        key = msgspec.json.encode(change, order="sorted"), simulated
        if key not in self._failures:
            configuration = read_with_changes(self._options, change) if change else self.configuration
            failures = _build_failures_to_test(configuration, BUNDLED, "sim", {})
            if not simulated and self._backend != "sim":
                real = _build_failures_to_test(configuration, self._system, self._backend, self._extra)
                failures = tuple(map(_fall_back_to_simulation, real, failures))
            self._failures[key] = failures
        return self._failures[key]

    def build_patches(self, change: Change) -> tuple[Patch, ...]:
        return build_config_file_diffs(self._options, change)

    def list_requirements(self, change: Change) -> tuple[str, ...]:
        return tuple(text for key, text in REQUIREMENTS.items() if key in change)


def _annotate_overrides(configuration: Configuration) -> Configuration:
    """Return the configuration with a note on each setting that the audit's test runs override with a
    value of their own.
    """
    replaced = {key: str(value) for key, value in {**PRODUCE_SETTINGS, **GROUP_SETTINGS}.items()}
    settings = tuple(
        msgspec.structs.replace(setting, note=f"tested as {replaced[setting.chaos_name]}")
        if setting.effective
        and setting.chaos_name is not None
        and replaced.get(setting.chaos_name, setting.value) != setting.value
        else setting
        for setting in configuration.settings
    )
    return msgspec.structs.replace(configuration, settings=settings)


def _choose_test_cluster_size(configuration: Configuration) -> int:
    return min(configuration.brokers, max(configuration.replication_factor, SAFE_REPLICAS))


def _resolve_test_cluster_spec(
    configuration: Configuration, system: str, backend: str, extra: Mapping[str, str]
) -> Spec:
    """Return the resolved specification of the cluster. Raises `UserError` if the system rejects its settings."""
    settings: dict[str, Any] = dict(configuration.chaos_settings)
    if system == APACHE:
        declared = {setting.name for setting in registry.load("systems", APACHE).settings}
        settings = {key: value for key, value in settings.items() if key in declared} | {
            "process.roles": "broker"
        }
    if backend != "sim":
        settings |= REAL_SETTINGS
    asked = Spec(
        system=system,
        backend=backend,
        workload="produce",
        nodes=_choose_test_cluster_size(configuration),
        settings=settings | dict(extra),
    )
    return resolve_plan(asked).spec


def _build_failures_to_test(
    configuration: Configuration, system: str, backend: str, extra: Mapping[str, str]
) -> tuple[Failure, ...]:
    resolved = _resolve_test_cluster_spec(configuration, system, backend, extra)
    cluster = Spec(system=system, backend=backend, nodes=resolved.nodes, settings=resolved.settings)
    policy = "auto-commit" if configuration.auto_commit else "commit-after"
    policy = "auto-commit-async" if configuration.commits_before_processing else policy
    failures = KafkaScenarios(resolved.config, resolved.nodes, policy, backend == "sim").list_failures()
    doubts: dict[Harm, str] = {
        "lost": _explain_retention_risk(configuration),
        **_explain_retry_risks(resolved.config),
    }
    return tuple(
        msgspec.structs.replace(
            failure,
            cluster=cluster,
            doubts=doubts,
            caveats=_list_untested_risks(failure.name, configuration, resolved.config),
        )
        for failure in failures
    )


def _fall_back_to_simulation(real: Failure, simulated: Failure) -> Failure:
    """Return the version of a failure that runs on the real cluster. Return the simulated version instead
    if Apache Kafka does not support its faults, such as power loss.
    """
    kinds = {fault.kind for scenario in real.scenarios for fault in scenario.faults}
    if real.cluster.system == APACHE and any(get_fault_kind(kind).needs_our_node for kind in kinds):
        note = "Simulated on the bundled broker, because cutting the power of Apache Kafka needs root."
        return msgspec.structs.replace(simulated, caveats=(note, *simulated.caveats))
    return real


def _explain_retry_risks(config: Mapping[str, Any]) -> dict[Harm, str]:
    """Return a warning for each problem (duplicates, reordering) that producer retries can cause under
    this configuration, even if no run happens to show it.
    """
    acks = str(config["acks"])
    if acks == "0" or not config["retries"] or (acks == "all" and config["enable.idempotence"]):
        return {}
    risks: dict[Harm, str] = {
        "duplicated": "duplicates were not seen in these runs, but without idempotence any retry can duplicate a record"
    }
    if config["max.in.flight.requests.per.connection"] > 1:
        risks["reordered"] = (
            "reordering was not seen in these runs, but without idempotence a retried request can be written after a later request"
        )
    return risks


def _explain_retention_risk(configuration: Configuration) -> str:
    """Return a warning if the retention settings let Apache Kafka delete the records of an open
    transaction. The test runs cannot show this loss, because the bundled broker never deletes such
    records.
    """
    found = [configuration.find_setting(name) for name in ("log.retention.ms", "transaction.timeout.ms")]
    retention_ms, timeout_ms = (
        int(each.value) if each is not None and each.value.isdecimal() else None for each in found
    )
    if (
        configuration.transactional
        and retention_ms is not None
        and timeout_ms is not None
        and retention_ms < timeout_ms
    ):
        return (
            f"retention ({retention_ms} ms) is shorter than the transaction timeout ({timeout_ms} ms), "
            "so Apache Kafka can delete the first records of a transaction that commits later"
        )
    return ""


def _list_untested_risks(
    failure: str, configuration: Configuration, config: Mapping[str, Any]
) -> tuple[str, ...]:
    """Return the risks that the scenarios of a failure do not cover for this configuration."""
    resets_to_latest = config["auto.offset.reset"] == "latest"
    caveats = (
        (
            failure == "two-brokers-down" and config["log.flush.interval.messages"] != 1,
            "Both brokers keep their page cache. If one loses power or its disk while no third replica is in sync, Apache Kafka can lose "
            "acknowledged records: it elects the last known leader, whereas the bundled broker elects the longest log.",
        ),
        (
            failure == "two-brokers-down" and configuration.replication_factor > MAX_SHRINKABLE_REPLICAS,
            f"With more than {MAX_SHRINKABLE_REPLICAS} replicas, the audit does not test a crash of all in-sync replicas after the ISR has shrunk.",
        ),
        (
            failure == "two-brokers-down"
            and configuration.combined_controllers
            and (configuration.controllers or configuration.brokers) < 5,
            "Your controllers run in the brokers, so this failure can also stop leader elections, which the runs do not show.",
        ),
        (
            failure == "lost-disk" and configuration.brokers == 1,
            "No setting protects the disk of the only broker. Pass --brokers 3 to see what a larger cluster needs.",
        ),
        (
            failure == "lost-disk" and configuration.offsets_replication_factor < 2,
            "Committed offsets have one replica (offsets.topic.replication.factor). If they are lost, consumers "
            + ("skip unread records" if resets_to_latest else "lose their position")
            + ", which the runs do not test.",
        ),
        (
            failure == "consumer-crash" and resets_to_latest,
            "The runs start at the earliest offset. With auto.offset.reset=latest, a consumer skips records of a partition "
            "for which its group has no committed offset, such as after a crash before the first commit.",
        ),
        (
            failure == "consumer-crash" and not configuration.commits_before_processing,
            "Assumes that the application finishes each record before it "
            + ("polls again." if configuration.auto_commit else "commits its offset."),
        ),
    )
    return tuple(text for applies, text in caveats if applies)
