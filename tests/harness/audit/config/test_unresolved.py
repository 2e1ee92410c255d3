"""Whatever could change a safety setting is either read correctly or reported as unresolved."""

import pytest
from msgspec.structs import replace

from chaos_harness.harness.api.errors import UserError
from chaos_harness.harness.audit.config import build_config_file_diffs, read_configuration, read_with_changes

SAFE = {"server.properties": "default.replication.factor=3\nmin.insync.replicas=2\n"}
SPRING = "spring.kafka.bootstrap-servers: k\n"
NODE = "services:\n  k:\n    image: {}\n    scale: 3\n    environment: {{KAFKA_DEFAULT_REPLICATION_FACTOR: 3, KAFKA_MIN_INSYNC_REPLICAS: 2{}}}\n"
COMPOSE = NODE.format("apache/kafka:4.1.0", "")
TOPIC = "Topic: t\tPartitionCount: 1\tReplicationFactor: 3\tConfigs: min.insync.replicas=2\n"
ELR = "eligible.leader.replicas.version"


def read_weaker(options):
    return {
        name: value for item in read_configuration(options).unresolved for name, value in item.weaker.items()
    }


@pytest.mark.parametrize(
    ("name", "text", "weaker"),
    [
        ("a.yml", SPRING + "app: {requiredAcks: 1}", {"acks": "1"}),
        ("a.yml", SPRING + "app: {requiredAcks: all}", {}),
        ("a.yml", SPRING + "app.acks: ${MODE}", {"acks": "0"}),
        ("a.yml", SPRING + "# app.acks: 0\napp.ack-mode: manual\napp.tracks: 1", {}),
        ("a.yml", SPRING + "topics:\n  - name: a\n    replicas: 1", {"default.replication.factor": "1"}),
        ("a.yml", SPRING + "replication:\n  factor: 2", {"default.replication.factor": "2"}),
        ("a.yml", "{spring.kafka.producer.acks: all, app.acks: 0}", {"acks": "0"}),
        ("a.yml", SPRING + "spring.config.import: configserver:http://c", {"acks": "0"}),
        ("a.yml", "spring.kafka.producer.acks: ${ACKS:all}", {"acks": "0"}),
        ("a.yml", SPRING + "---\nspring.config.activate.on-profile: fast\nspring.kafka.producer.acks: 1", {"acks": "1"}),
        ("a.yml", SPRING + "spring.profiles.active: prod\n---\nspring.profiles: fast\nspring.kafka.producer.acks: 1", {}),
        ("p.properties", "client.id=a\nproducer.override.acks=1", {"acks": "1"}),
        ("t", TOPIC + "\tPartition: 0\tLeader: 1\tReplicas: 1,2,3\tIsr: 1,2,3", {ELR: "0"}),
        ("t", TOPIC + "\tPartition: 0\tLeader: 1\tReplicas: 1,2,3\tIsr: 1,2,3\tElr: ", {}),
        ("t", TOPIC + "> Partition 0, Replicas: [1], Elr: ", {"default.replication.factor": "1"}),
        ("k.yml", "apiVersion: kafka.strimzi.io/v1\nkind: KafkaNodePool\nspec: {replicas: 3, storage: {type: $TYPE}}", {"log.dirs": "/tmp"}),
        ("c.yml", COMPOSE, {}),
        ("c.yml", "x-n: &n 3\n" + COMPOSE.replace("FACTOR: 3", "FACTOR: *n"), {}),
        ("c.yml", NODE.format("apache/kafka:${TAG}", ""), {ELR: "0"}),
        ("c.yml", NODE.format("apache/kafka:4.1.0", ", KAFKA_CONFLUENT_LICENSE_TOPIC_REPLICATION_FACTOR: 1"), {}),
        ("c.yml", NODE.format("apache/kafka:4.1.0", ", KAFKA_CREATE_TOPICS: 'a:1:1'"), {"default.replication.factor": "1"}),
        ("c.yml", COMPOSE + "  app:\n    environment: [MP_MESSAGING_OUTGOING_A_ACKS=1]", {"acks": "1"}),
        ("c.yml", COMPOSE + "  app:\n    command: run --config min.insync.replicas=1", {"min.insync.replicas": "1"}),
    ],
)  # fmt: skip
def test_weakest_plausible_values(write_files, name, text, weaker):
    assert read_weaker(write_files({**SAFE, name: text})) == weaker


@pytest.mark.parametrize(
    ("name", "text", "options"),
    [
        ("a.yml", SPRING + "app.acks: 1", {"overrides": {"acks": "all"}}),
        ("a.yml", SPRING + "app.acks: 1", {"ignored": ("./a.yml:2",)}),
        ("a.yml", "spring.kafka.producer.acks: ${ACKS:all}", {"variables": {"ACKS": "all"}}),
        (
            "a.yml",
            SPRING + "---\nspring.profiles: fast\nspring.kafka.producer.acks: 1",
            {"profiles": ("default",)},
        ),
        ("c.yml", NODE.format("apache/kafka:${TAG}", ""), {"kafka_version": "4.2"}),
    ],
)
def test_option_settles(write_files, name, text, options):
    plain = write_files({**SAFE, name: text})
    assert read_weaker(plain)
    assert not read_weaker(replace(plain, **options))


def test_files_that_were_not_passed(write_files):
    write_files(
        {
            "topics.sh": "kafka-topics --create --replication-factor 1",
            "application-prod.yml": "spring.kafka.producer.acks: 1",
        }
    )
    compose = (
        COMPOSE + "  init: {image: apache/kafka, command: /topics.sh, volumes: ['./topics.sh:/topics.sh']}"
    )
    found = read_configuration(
        write_files({"c.yml": compose, "application.yml": SPRING + "spring.profiles.active: prod"})
    )
    assert [str(item.origin) for item in found.unresolved] == ["application-prod.yml:1", "topics.sh:1"]


@pytest.mark.parametrize(
    "options", [{"ignored": ("other:1",)}, {"accepted": ("all",)}, {"kafka_version": "new"}]
)
def test_bad_option(write_files, options):
    with pytest.raises(UserError):
        read_configuration(write_files(SAFE, **options))


BASE, FAST = "spring.kafka.producer.acks: all\n", "spring.kafka.producer.acks: 1\n"
ON = "---\nspring.config.activate.on-profile: {}\n" + FAST


@pytest.mark.parametrize(
    ("files", "profiles", "acks"),
    [
        ({"application.yml": BASE + "spring.profiles.include: [fast]\n" + ON.format("fast")}, ("prod",), "1"),
        ({"application.yml": BASE + "spring.profiles.default: fast\n" + ON.format("fast")}, (), "1"),
        ({"application.yml": BASE + ON.format("prod & (eu | us)")}, ("us",), "all"),
        ({"application.yml": BASE + ON.format("prod & (eu | us)")}, ("us", "prod"), "1"),
        ({"application-a.yml": FAST, "application-b.yml": BASE}, ("b", "a"), "1"),
        ({"application.yml": BASE + ON.format("fast"), "c.yml": "services: {a: {environment: [SPRING_PROFILES_ACTIVE=fast]}}"}, (), "1"),
        ({"application.yml": "spring.kafka.producer.acks: ${MODE:all}", "c.yml": COMPOSE + "  a: {environment: [MODE=1]}"}, (), "1"),
        ({"extra.yml": FAST, "application.yml": BASE + "spring.config.import: classpath:extra.yml"}, (), "1"),
    ],
)  # fmt: skip
def test_spring_profiles(write_files, files, profiles, acks):
    assert (
        read_configuration(write_files({**SAFE, **files}, profiles=profiles)).chaos_settings["acks"] == acks
    )


@pytest.mark.parametrize(
    ("image", "version"),
    [
        ("quay.io/strimzi/kafka:0.48.0-kafka-4.1.0", "4.1"),
        ("wurstmeister/kafka", "2.8"),
        ("confluentinc/cp-kafka:6.2.1", "2.8"),
        ("apache/kafka:${TAG:-3.8.1}", "3.8"),
    ],
)
def test_version_of_an_image(write_files, image, version):
    assert read_configuration(write_files({"c.yml": NODE.format(image, "")})).kafka_version == version


def test_controller_decides_and_gets_the_fix(write_files):
    files = {
        "broker.properties": "process.roles=broker\n" + SAFE["server.properties"],
        "controller.properties": "process.roles=controller\n",
    }
    options, change = write_files(files), {"replication.factor": "3", "min.insync.replicas": "2"}
    assert [read_configuration(options).chaos_settings[name] for name in change] == ["1", "1"]
    assert [read_with_changes(options, change).chaos_settings[name] for name in change] == ["3", "2"]
    (patch,) = build_config_file_diffs(options, change)
    assert patch.path == "controller.properties"
    assert patch.commands[0].endswith(
        "--entity-type brokers --entity-default --add-config min.insync.replicas=2"
    )


@pytest.mark.parametrize(
    ("extra", "risks"),
    [
        ("", ["temporary-log-directory"]),
        ("    volumes: ['data:/tmp/logs']", []),
        ("    tmpfs: /tmp", ["ephemeral-storage", "temporary-log-directory"]),
    ],
)
def test_log_directory_in_a_container(write_files, extra, risks):
    compose = NODE.format("apache/kafka", ", KAFKA_LOG_DIRS: /tmp/logs") + extra
    assert [risk.name for risk in read_configuration(write_files({"c.yml": compose})).risks] == risks


def test_wrapped_configs_of_describe(write_files):
    text = "Topic: t\tPartitionCount: 1\tReplicationFactor: 3\nConfigs: min.insync.replicas=2,retention.ms=1000\n"
    found = read_configuration(write_files({"t": text}))
    assert (found.chaos_settings["min.insync.replicas"], found.risks[0].name) == ("2", "short-retention")


def test_mention_in_a_secret_is_not_shown(write_files):
    (item,) = read_configuration(write_files({**SAFE, "a.yml": SPRING + "password: hunter2-acks"})).unresolved
    assert "hunter2" not in item.problem + item.option


def test_dynamic_settings_alone_leave_the_replicas_open(write_files):
    text = "Dynamic configs for topic t are:\n  min.insync.replicas=2 sensitive=false\n"
    (item,) = read_configuration(write_files({"t": text})).unresolved
    assert item.safer == {"default.replication.factor": "3"}
