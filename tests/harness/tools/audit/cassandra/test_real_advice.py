"""Follows the commands that an audit prints, word for word, on real Cassandra with data and under load."""

import json
import time

import pytest

from chaos_harness.harness.tools.audit.model import ReadOptions
from chaos_harness.harness.tools.audit.request import AuditRequest, load_subject
from tests.command_line import invoke
from tests.systems.cassandra.ring import MARKS, Ring

pytestmark = [*MARKS, pytest.mark.usefixtures("all_commands")]
KEYS = range(100)
SETTINGS = {"auto_bootstrap": "true", "read_consistency": "LOCAL_QUORUM", "write_consistency": "LOCAL_QUORUM"}


@pytest.fixture(autouse=True)
def _work_in_temporary_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def describe(ring, keyspace):
    """Save the schema as the guide says, and return the files of an audit."""
    node = ring[0]
    node.shell(f"cqlsh -e 'DESCRIBE KEYSPACE {keyspace}' > schema.cql")
    return [str(node.directory / "schema.cql")]


def load(paths, **settings):
    return load_subject(AuditRequest(files=ReadOptions(tuple(paths), overrides=SETTINGS | settings)), "sim")


def audit(paths, scenario, *options):
    sets = (f"--set={name}={value}" for name, value in SETTINGS.items())
    result = invoke(
        "audit", *paths, *sets, "--only", scenario, *options, "--no-fixes", "--seeds=1", "--jobs=1", "--json"
    )
    return json.loads(result.stdout)["verdict"]


def read_alone(node, table, keys):
    """Return the keys that a read at the weakest level finds."""
    return {key for key in keys if node.query(f"SELECT k FROM {table} WHERE k = {key}", "LOCAL_ONE")}


def test_durable_writes(tmp_path):
    with Ring(tmp_path, ["east"], commitlog_sync="batch", commitlog_sync_period=None) as ring:
        (node,) = ring
        for keyspace in ("shop", "control"):
            ring.create(f"{keyspace}.orders", {"east": 1})
            ring.define(f"ALTER KEYSPACE {keyspace} WITH durable_writes = false")
            node.insert(f"{keyspace}.orders", KEYS)
        advice = load(describe(ring, "shop")).advise({"durable_writes": "true"})
        with node.under_load("shop.orders", kept := set(KEYS)):
            ring.follow(advice)
            time.sleep(1)
        node.kill()
        ring.start(node)
        assert (node.read("shop.orders"), node.read("control.orders")) == (kept, set())
        paths = describe(ring, "shop")
    assert audit(paths, "node-crash", "--set=commitlog_sync=batch") == "valid"


def test_ttl(tmp_path):
    with Ring(tmp_path, ["east"]) as ring:
        (node,) = ring
        ring.create("shop.carts", {"east": 1}, "WITH default_time_to_live = 3600")
        node.insert("shop.carts", KEYS)
        subject = load(describe(ring, "shop"))
        (limit,) = subject.list_limits({})
        with node.under_load("shop.carts", kept := set(KEYS)):
            ring.follow(subject.advise(limit.raise_to(30 * 86_400_000)))
        node.insert("shop.carts", [-1])
        ttls = {row.k: row.ttl for row in node.query("SELECT k, TTL(v) AS ttl FROM shop.carts")}
        assert (ttls.keys(), ttls[0] <= 3600, ttls[-1] > 29 * 86_400) == (kept | {-1}, True, True)
        paths = describe(ring, "shop")
    assert audit(paths, "rolling-restart", "--tolerate=row-age=30d") == "valid"


def test_grace_and_repairs(tmp_path):
    tables = ("shop.orders", 'shop."Order"')
    deleted = range(50)
    with Ring(tmp_path, ["east"] * 2, hinted_handoff_enabled=False) as ring:
        n1, n2 = ring
        for table in (*tables, "control.orders"):
            ring.create(table, {"east": 2}, "WITH gc_grace_seconds = 0")
            n1.insert(table, KEYS)
        with ring.without(n2):
            for table in (*tables, "control.orders"):
                n1.delete(table, deleted, "ONE")
        subject = load(describe(ring, "shop"), repair_interval="never")
        change = {name: subject.list_edits()[name] for name in ("gc_grace_seconds", "repair_interval")}
        remaining = set(KEYS) - set(deleted)
        with n1.under_load(tables[0], kept := set(remaining)):
            ring.follow(subject.advise(change))
        assert n1.read("control.orders", "ALL") == set(KEYS)
        with ring.without(n1):
            assert [n2.read(table, "ONE") for table in tables] == [kept, remaining]
        paths = describe(ring, "shop")
    assert audit(paths, "late-repair", "--repair-interval=7d") == "valid"


@pytest.mark.parametrize(
    "replication",
    ["'NetworkTopologyStrategy', 'east': 1", "'SimpleStrategy', 'replication_factor': 2"],
    ids=["from-one", "from-two"],
)
def test_raise_factor(tmp_path, replication):
    with Ring(tmp_path, ["east"] * 3) as ring:
        first, *others = ring
        ring.define(f"CREATE KEYSPACE shop WITH replication = {{'class': {replication}}}")
        # Otherwise the reads of the load would fill the new replicas.
        ring.create("shop.orders", {}, "WITH read_repair = 'NONE'")
        first.insert("shop.orders", kept := set(KEYS))
        advice = load(describe(ring, "shop")).advise({"replication_factor": "3"})
        with others[0].under_load("shop.orders", kept):
            ring.follow(advice)
        paths = describe(ring, "shop")
        for node in others:
            node.stop()
        assert read_alone(first, "shop.orders", kept) == kept
    assert audit(paths, "lost-disk") == "valid"


def test_new_data_center(tmp_path):
    with Ring(tmp_path, ["east", "west", "west"]) as ring:
        old, *new = ring
        for keyspace in ("shop", "control"):
            ring.create(f"{keyspace}.orders", {"east": 1})
            old.insert(f"{keyspace}.orders", KEYS)
        paths = describe(ring, "shop")
        alter = "ALTER KEYSPACE {} WITH replication = "
        alter += "{{'class': 'NetworkTopologyStrategy', 'east': 1, 'west': 2}};"
        (tmp_path / "V2.cql").write_text(alter.format("shop"))
        risks = load([*paths, "V2.cql"]).configuration.risks
        (advice,) = (risk.full_advice for risk in risks if risk.name == "replication-change")
        rebuild, repair = advice.steps
        with old.under_load("shop.orders", kept := set(KEYS)):
            ring.define(alter.format("shop"), alter.format("control"))
            for node in new:
                node.shell(rebuild.command)
                node.shell("nodetool rebuild -ks control")
            assert [read_alone(new[0], f"{name}.orders", KEYS) for name in ("shop", "control")] == [
                set(KEYS),
                set(),
            ]
            for node in ring:
                node.shell(repair.command)
        assert all(read_alone(node, "shop.orders", kept) == kept for node in new)
        paths = describe(ring, "shop")
    assert audit(paths, "rolling-restart") == "valid"


def test_two_new_data_centers(tmp_path):
    """The script of `logs` does not name its first data center, so a repair replaces the rebuilds."""
    names = ["east", "central", "west"]
    define = "{} KEYSPACE {} WITH replication = {{'class': 'NetworkTopologyStrategy', {}}};".format
    factors = ["'east': 1, 'central': 1", "'east': 1, 'central': 1, 'west': 1"]

    def advise(keyspace, first):
        script = [define("CREATE", keyspace, first), *(define("ALTER", keyspace, each) for each in factors)]
        (tmp_path / "script.cql").write_text("\n".join(script))
        risks = load(["script.cql"]).configuration.risks
        (advice,) = (risk.full_advice for risk in risks if risk.name == "replication-change")
        return advice

    *rebuilds, repair = advise("shop", "'east': 1").steps
    without_source = advise("logs", "'replication_factor': 1")
    with Ring(tmp_path, names) as ring:
        east, central, west = ring
        for keyspace in ("shop", "logs", "control"):
            ring.create(f"{keyspace}.orders", {"east": 1}, "WITH read_repair = 'NONE'")
            east.insert(f"{keyspace}.orders", KEYS)
        with east.under_load("shop.orders", kept := set(KEYS)):
            for each in factors:
                ring.define(*(define("ALTER", keyspace, each) for keyspace in ("shop", "logs", "control")))
            for step, name, node in zip(rebuilds, names[1:], ring[1:], strict=True):
                assert step.text.startswith(f"on every node in {name},")
                assert "a local level in east until" in step.only_if[0].text
                assert read_alone(node, "shop.orders", KEYS) == set()
                node.shell(step.command)
                assert read_alone(node, "shop.orders", KEYS) == set(KEYS)
            for node in ring:
                node.shell(repair.command)
        assert all(read_alone(node, "shop.orders", kept) == kept for node in ring)

        west.shell("nodetool rebuild -ks control -- central")
        assert read_alone(west, "control.orders", KEYS) == set()

        assert west.read("logs.orders", "ALL") == set(KEYS)
        assert read_alone(central, "logs.orders", KEYS) == set()
        ring.follow(without_source)
        assert all(read_alone(node, "logs.orders", KEYS) == set(KEYS) for node in ring)
