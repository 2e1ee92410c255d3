"""The names of other products' settings are accepted or explained, and never mistaken for another."""

import pytest

from chaos_harness.harness.api import registry
from chaos_harness.harness.api.errors import UserError
from chaos_harness.harness.api.spec import Spec
from chaos_harness.harness.api.text.product_settings import (
    explain_unknown_setting,
    load_equivalents,
    load_known_setting_names,
)
from chaos_harness.harness.campaign.definition import TestDefinition
from chaos_harness.harness.campaign.ineffective_options import describe_ignored_settings
from chaos_harness.harness.campaign.resolution import build_test_from_user_options
from chaos_harness.harness.run.planning.plan import list_declared_settings, resolve_plan


def build_spec(workload: str, settings: str) -> Spec:
    return Spec(
        system="quorum" if workload == "register" else "broker",
        workload=workload,
        nemesis="none",
        settings=dict(pair.split("=") for pair in settings.split()),
    )


def list_names(system: str, workload: str) -> set[str]:
    plugins = registry.load("systems", system), registry.load("workloads", workload)
    return {setting.name for setting in list_declared_settings(*plugins)}


@pytest.mark.parametrize(
    ("workload", "given", "ours"),
    [
        ("produce", "message.timeout.ms=3000", {"delivery.timeout.ms": 3000}),
        ("produce", "message.timeout.ms=0", {"delivery.timeout.ms": 2**31 - 1}),
        ("produce", "request.required.acks=-1", {"acks": "all"}),
        ("produce", "acks=1 request.required.acks=0", {"acks": "0"}),
        ("produce", "log.retention.hours=2", {"log.retention.ms": 7_200_000}),
        ("produce", "log.retention.hours=-1", {"log.retention.ms": -1}),
        ("group", "enable.auto.commit=TRUE", {"group.policy": "auto-commit"}),
        ("group", "group.instance.id=a max.poll.records=3", {"group.static": True, "group.batch.records": 3}),
        ("eos", "max.poll.records=3", {"eos.batch.records": 3}),
        ("register", "consistency=TWO", {"read.quorum": "TWO", "write.quorum": "TWO"}),
        ("register", "commitlog_sync=group", {"commitlog.sync": "batch"}),
        ("register", "max_hint_window=3h", {"max.hint.window.ms": 10_800_000}),
        ("register", "gc_grace_seconds=60", {"gc.grace.ms": 60_000}),
        ("register", "read_request_timeout=500ms", {"coordinator.read.timeout.ms": 500}),
    ],
)
def test_a_run_takes_the_equivalent(workload, given, ours):
    settings = resolve_plan(build_spec(workload, given)).spec.settings
    assert {name: value for name, value in settings.items() if name != "client"} == ours


def test_a_translation_is_printed():
    resolution = build_test_from_user_options({"set": ["message.timeout.ms=3000"]}, TestDefinition())
    assert resolution.choices == ("using delivery.timeout.ms=3000 for message.timeout.ms=3000",)


@pytest.mark.parametrize(
    ("workload", "given", "error"),
    [
        ("produce", "max.block.ms=1", "Kafka's producer is not modelled; delivery.timeout.ms"),
        ("register", "concurrent_writes=1", "Cassandra is not modelled"),
        ("produce", "consistency=ONE", "belongs to system 'quorum'"),
        ("register", "max_hint_window=soon", "max.hint.window.ms=soon: expected an integer"),
        ("register", "consistency=TWO replication.factor=1", "needs more than 1 replicas"),
    ],
)
def test_an_error_explains_the_name(workload, given, error):
    with pytest.raises(UserError, match=error):
        resolve_plan(build_spec(workload, given))


def test_every_equivalent_is_a_setting():
    plugins = (*registry.load_available("systems"), *registry.load_available("workloads"))
    declared = {setting.name for _, plugin in plugins for setting in plugin.settings}
    assert {name for other in load_equivalents().values() for name in other.sets} <= declared


def test_no_real_name_is_taken_for_a_misspelling():
    known = list_names("broker", "produce")
    for name in set().union(*load_known_setting_names().values()) - known - load_equivalents().keys():
        assert "is not modelled" in explain_unknown_setting(name, known)


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("ack", "acks"),
        ("lingerms", "linger.ms"),
        ("min.in.sync.replicas", "min.insync.replicas"),
        ("unclean.leader.election", "unclean.leader.election.enable"),
        ("spring.kafka.producer.acks", "acks"),
        ("mesage.timeout.ms", "message.timeout.ms"),
        ("send.timeout.ms", ""),
        ("commit.timeout", ""),
        ("timeout.ms", ""),
        ("max.wait.time", ""),
    ],
)
def test_only_a_misspelling_gets_a_suggestion(typed, meant):
    hint = explain_unknown_setting(typed, list_names("broker", "produce"))
    assert hint == (meant and f"did you mean '{meant}'?")


@pytest.mark.parametrize(
    ("workload", "setting", "cure"),
    [
        ("produce", "delivery.timeout.ms=30000", "op.timeout.ms=40000"),
        ("produce", "message.timeout.ms=30000", "defaults=real"),
        ("produce", "enable.idempotence=true acks=1", "acks=all"),
        ("produce", "retries=3 client=aiokafka-plain", "client=aiokafka"),
        ("eos", "acks=1", "eos.producer=idempotent"),
        ("eos", "session.timeout.ms=9000", "eos.assignment=subscribe"),
        ("group", "transaction.timeout.ms=5000", "group.policy=eos"),
        ("group", "heartbeat.interval.ms=500 group.protocol=consumer", "group.protocol=classic"),
        ("group", "group.remote.assignor=range", "group.protocol=consumer"),
        ("group", "auto.commit.interval.ms=5", "enable.auto.commit=true"),
        ("register", "commitlog_sync_period=1s", "defaults=real"),
        ("register", "read_consistency=ALL conflict=raft", "conflict=lww"),
        ("register", "client.timeout.ms=20000", "op.timeout.ms=30000"),
        ("register", "client.remote.failover=true", "client.datacenter=dc1"),
    ],
)
def test_a_setting_without_effect_is_reported(workload, setting, cure):
    (warning,) = describe_ignored_settings(build_spec(workload, setting)).values()
    assert " is ignored " in warning

    cured = build_spec(workload, f"{setting} {cure}")
    resolve_plan(cured)
    assert describe_ignored_settings(cured) == {}
