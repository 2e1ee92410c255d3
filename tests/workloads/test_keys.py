"""The pool of keys, on a system with shards."""

import random
from types import SimpleNamespace

import pytest

from chaos_harness.systems.clients.redis.any_server import RedisProtocol
from chaos_harness.systems.clients.redis.slots import hash_slot, parse_own_slots
from chaos_harness.workloads.keys import Keys


@pytest.mark.parametrize("live", [1, 4])
def test_every_shard_always_has_a_key(live):
    system = SimpleNamespace(list_shards=lambda: "abc", find_shard=lambda key: "abc"[hash_slot(key) % 3])
    keys, rng = Keys("s", live, 100, system=system), random.Random(0)
    chosen = [keys.choose_key(rng) for _ in range(3_000)]
    for start in range(0, len(chosen), 60):
        assert {*map(system.find_shard, chosen[start : start + 60])} == {*"abc"}
    assert {*chosen} <= {*keys.used}
    assert len({*keys.used}) == len(keys.used) > 25


def test_slots_of_redis_cluster():
    assert hash_slot("123456789") == 0x31C3  # the check value in the specification of Redis Cluster
    reply = (
        "a h:1@2 master - 0 0 1 connected 0-99\nb h:3@4 myself,master - 0 0 2 connected 100-199 300 [5-<-a]\n"
    )
    assert parse_own_slots(reply) == [range(100, 200), range(300, 301)]


def test_probes_have_one_key_at_each_shard():
    protocol = RedisProtocol()
    assert len(protocol.list_probe_keys(None)) == 1
    protocol._slots = {range(16_000): "large", range(16_000, 16_384): "small"}
    assert sorted(map(protocol.locate_key, protocol.list_probe_keys(None))) == ["large", "small"]
