"""The defaults, the stated guarantees and the hints of an adapter with the protocol `kafka`."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from chaos_harness.harness.api.config.grace_periods import GracePeriods
from chaos_harness.harness.api.permitted_anomalies import Strain
from chaos_harness.harness.api.results import Blame
from chaos_harness.harness.api.spec import Spec
from chaos_harness.harness.run.planning.plan import resolve_plan
from chaos_harness.harness.run.stored.repro import format_driver_command
from chaos_harness.systems.clients.kafka.any_server import ABORT_DELAY, KafkaProtocol


@pytest.fixture(autouse=True)
def in_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def describe(workload="txn", own="", **options):
    Path("broker.toml").write_text(f'protocol = "kafka"\nstart = "true {{address}}"\n[settings]\n{own}')
    return Spec(system="broker.toml", workload=workload, backend="local", **options)


def anomaly(name="aborted-read", blame=Blame.SERVER):
    return SimpleNamespace(name=name, blame=blame, allowed=False)


def test_the_load_is_varied_only_for_adapters():
    defaults = KafkaProtocol.workload_defaults
    assert resolve_plan(describe()).spec.config.items() >= defaults.items()
    assert not any(map(resolve_plan(Spec(workload="txn")).spec.config.get, defaults))


def test_an_adapter_can_turn_a_variation_off():
    assert resolve_plan(describe(own='"record.padding.bytes" = 0')).spec.config["record.padding.bytes"] == 0


def test_the_final_reads_outlast_a_stated_abort_delay():
    config = resolve_plan(describe(own=f'"{ABORT_DELAY.name}" = 60000')).spec.config
    assert config["final.timeout.ms"] / 2 > GracePeriods(config).abort_wait_ms > 70_000


@pytest.mark.parametrize(
    ("after", "off", "permits"), [("write", 2, True), ("write", 1, False), ("fsync", 3, False)]
)
def test_unsynced_records_survive_the_power_loss_of_a_minority(after, off, permits):
    config = resolve_plan(describe(own=f'"acknowledged.after" = "{after}"')).spec.config
    assert any(KafkaProtocol().get_permitted_anomalies(config, Strain(without_power=off))) == permits


@pytest.mark.parametrize(
    ("name", "faults", "is_noted"),
    [("aborted-read", 1, True), ("aborted-read", 0, False), ("poll-skip", 1, False)],
)
def test_the_old_protocol_is_mentioned_only_if_it_can_be_the_cause(name, faults, is_noted):
    history = SimpleNamespace(injected_faults=["partition"] * faults)
    assert (
        any(KafkaProtocol().describe_doubts({"log-transactions"}, {}, history, [anomaly(name)])) == is_noted
    )


@pytest.mark.parametrize(
    ("workload", "blame", "is_offered"),
    [("txn", Blame.SERVER, True), ("txn", Blame.CONFIGURATION, False), ("group", Blame.SERVER, False)],
)
def test_another_client_is_offered_for_a_bug_of_the_server(workload, blame, is_offered):
    spec = describe(workload)
    command = format_driver_command(spec, resolve_plan(spec), [anomaly(blame=blame)], "")
    assert ("--driver librdkafka" in command) == is_offered


@pytest.mark.long
def test_the_bundled_driver_starts_in_any_directory():
    plan = resolve_plan(describe(driver="librdkafka"))
    assert (plan.spec.driver, plan.driver.declaration.library) == ("librdkafka", "confluent-kafka")
