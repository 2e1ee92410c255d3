"""Each rule in which the profile `cassandra` differs from the store's defaults, beside its safe neighbour."""

import asyncio

import pytest

from chaos_harness.systems.quorum.membership.administration import run_action
from tests.systems.quorum.simulated import simulate

pytestmark = pytest.mark.long
KEYS = [f"k{number}" for number in range(20)]
HOUR_MS = 3_600_000


def run(work, nodes=3, **settings):
    return simulate(work, profile="cassandra", nodes=nodes, gossip_interval_ms=500, **settings)


async def write_all(store, node="n1"):
    for key in KEYS:
        await store.at(node, lambda client, key=key: client.put(key, 1))


async def count_missing(store, node="n1"):
    return [(await store.at(node, lambda client, key=key: client.get(key))).value for key in KEYS].count(None)


async def list_holders(store, node="n1"):
    held = await store.at(node, lambda client: client.replicas("k"), "replicas")
    return sorted(name for name, value in held.items() if value is not None)


async def let_pass(store, ms):
    for node in store.cluster.members:
        await store.cluster.skew(node, offset_ms=ms)
    await asyncio.sleep(1.5)


async def act(store, action, node="n1"):
    return (await run_action(store.cluster, action, node)).verified


@pytest.mark.parametrize(
    ("end", "wait_s", "sync", "kept"),
    [
        ("kill", 0, "periodic", None),
        ("kill", 0.2, "periodic", 1),
        ("kill", 0, "batch", 1),
        ("stop", 0, "periodic", 1),
        ("power", 0.2, "periodic", None),
    ],
)
def test_a_periodic_commit_log_loses_its_end(end, wait_s, sync, kept):
    async def work(store):
        await asyncio.sleep(1)
        await store.put("n1", 1)
        await asyncio.sleep(wait_s)
        if end == "stop":
            await store.cluster.leave("n1", patience_ms=1_000)
        else:
            await (store.cluster.kill if end == "kill" else store.cluster.power_fail)("n1")
        await store.cluster.restart("n1")
        await store.recovered()
        return await store.get("n1")

    assert run(work, nodes=1, replication_factor=1, commitlog_sync=sync) == kept


@pytest.mark.parametrize(("hours", "holders"), [(2.9, 3), (3.1, 2)])
def test_hints_end_with_their_window_and_nothing_repairs_by_itself(hours, holders):
    async def work(store):
        await store.cluster.kill("n3")
        await write_all(store)
        await let_pass(store, hours * HOUR_MS)
        await store.put("n1", 1)
        await store.cluster.restart("n3")
        await store.recovered()
        await asyncio.sleep(3)
        return await list_holders(store)

    assert len(run(work)) == holders


@pytest.mark.parametrize(("days", "value"), [(9.9, None), (10.1, 1)])
def test_a_late_repair_spreads_deleted_data(days, value):
    async def work(store):
        await store.put("n1", 1)
        await asyncio.sleep(0.5)
        await store.cluster.kill("n3")
        await store.delete("n1")
        assert await act(store, "repair") is False
        await store.cluster.restart("n3")
        await store.recovered()
        await let_pass(store, days * 24 * HOUR_MS)
        assert await act(store, "repair")
        await let_pass(store, 20 * 24 * HOUR_MS)
        return await store.get("n1"), len(await list_holders(store))

    assert run(work, hinted_handoff_enabled=False) == (value, 3 if value else 0)


def test_a_read_repairs_only_the_replicas_that_it_contacted():
    async def work(store):
        for node in ("n2", "n3"):
            await store.cluster.kill(node)
        await store.put("n1", 1)
        await asyncio.sleep(3)
        for node in ("n2", "n3"):
            await store.cluster.restart(node)
        await store.recovered()
        await store.get("n1")
        return await list_holders(store)

    assert len(run(work, write_quorum="ONE", hinted_handoff_enabled=False)) == 2
    assert len(run(work, write_quorum="ONE", read_quorum="ONE", hinted_handoff_enabled=False)) == 1


@pytest.mark.parametrize(
    ("bootstrap", "spares", "misses"), [(True, 3, False), (False, 1, False), (False, 3, True)]
)
def test_quorum_reads_miss_data_once_two_replicas_have_not_bootstrapped(bootstrap, spares, misses):
    async def work(store):
        await write_all(store)
        for number in range(spares):
            assert (await store.change("join", f"n{4 + number}")).verified
        return await count_missing(store, "n4")

    assert bool(run(work, spares=spares, auto_bootstrap=bootstrap)) is misses


@pytest.mark.parametrize(("mode", "misses"), [("stream", False), ("serve", True)])
def test_a_node_with_an_empty_disk_streams_before_it_serves_reads(mode, misses):
    async def work(store):
        await write_all(store)
        await store.wiped("n1")
        await store.recovered()
        return await count_missing(store)

    assert bool(run(work, nodes=4, empty_disk=mode, read_quorum="ONE", write_quorum="ALL")) is misses


def test_a_cluster_recovers_without_its_data_if_every_disk_is_erased():
    async def work(store):
        await write_all(store)
        for node in store.cluster.members:
            await store.wiped(node)
        await store.recovered()
        return await count_missing(store)

    assert run(work) == len(KEYS)


@pytest.mark.parametrize("repaired", [False, True])
def test_new_replicas_are_empty_until_a_repair(repaired):
    async def work(store):
        await write_all(store)
        assert await act(store, "raise-replication")
        await store.recovered()
        for node in store.cluster.members if repaired else ():
            assert await act(store, "repair", node)
        return await count_missing(store)

    assert bool(run(work, replication_factor=1, replication_raised_factor=3)) is not repaired


@pytest.mark.parametrize("cleaned", [False, True])
def test_a_former_owner_revives_deleted_keys_unless_it_is_cleaned_up(cleaned):
    async def work(store):
        await write_all(store)
        await store.change("join", "n4")
        await store.recovered()
        for node in store.cluster.members if cleaned else ():
            assert await act(store, "cleanup", node)
        for key in KEYS:
            await store.at("n1", lambda client, key=key: client.delete(key))
        await let_pass(store, 11 * 24 * HOUR_MS)
        await store.change("leave", "n4")
        return await count_missing(store)

    assert (run(work, spares=1) == len(KEYS)) is cleaned
