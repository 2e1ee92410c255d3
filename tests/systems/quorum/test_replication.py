"""The placement of replicas in racks and data centers, and the consistency levels."""

from collections import Counter
from itertools import combinations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from chaos_harness.harness.api.errors import UserError
from chaos_harness.harness.api.spec import Spec
from chaos_harness.harness.run.planning.plan import resolve_plan
from chaos_harness.systems.quorum.quorums import has_quorum
from chaos_harness.systems.quorum.replication import Location, Replication, parse_locations
from tests.seeds import examples

LEVELS = ("ONE", "LOCAL_ONE", "LOCAL_QUORUM", "QUORUM", "EACH_QUORUM", "ALL")
NODES = ("a1", "a2", "a3", "b1", "b2")
TWO_CENTERS = Replication(5, {"a": 3, "b": 2}, {node: Location(node[0], "r") for node in NODES})


def satisfies(nodes, level, coordinator):
    sets, need = TWO_CENTERS.build_quorum([NODES], level, coordinator)
    return has_quorum(sets, nodes, need)


@examples(100)
@given(st.lists(st.tuples(st.sampled_from("ab"), st.sampled_from("xyz")), min_size=1), st.integers(1, 5))
def test_each_data_center_uses_as_many_racks_as_it_can(places, copies):
    locations = {f"n{number}": Location(*place) for number, place in enumerate(places)}
    replicas = Replication(copies, {"a": copies}, locations).select_replicas(tuple(locations))
    local = [place for place in locations.values() if place.datacenter == "a"]
    assert Counter(locations[node].datacenter for node in replicas) == Counter(a=min(copies, len(local)))
    assert len({locations[node] for node in replicas}) == min(copies, len(set(local)))


def test_without_data_centers_racks_are_ignored():
    locations = parse_locations("n1=a/x,n2=a/x,n3=a/y")
    assert Replication(2, {}, locations).select_replicas(("n1", "n2", "n3")) == ("n1", "n2")
    assert Replication(2, {"a": 2}, locations).select_replicas(("n1", "n2", "n3")) == ("n1", "n3")


@pytest.mark.parametrize(
    ("level", "enough", "too_few"),
    [
        ("LOCAL_ONE", "a3", "b1 b2"),
        ("LOCAL_QUORUM", "a1 a2", "a1 b1 b2"),
        ("QUORUM", "a1 b1 b2", "a1 a2"),
        ("EACH_QUORUM", "a1 a2 b1 b2", "a1 a2 a3 b1"),
    ],
)
def test_a_level_counts_the_replicas_of_its_data_centers(level, enough, too_few):
    assert satisfies(enough.split(), level, "a1")
    assert not satisfies(too_few.split(), level, "a1")


@pytest.mark.parametrize("client", ["", "a"])
def test_levels_that_are_said_to_overlap_do(client):
    def list_quorums(level):
        return [
            set(nodes)
            for coordinator in ("a1", "b1")[: 1 if client else 2]
            for size in range(1, len(NODES) + 1)
            for nodes in combinations(NODES, size)
            if satisfies(nodes, level, coordinator)
        ]

    quorums = {level: list_quorums(level) for level in LEVELS}
    for read in LEVELS:
        for write in LEVELS:
            if TWO_CENTERS.levels_overlap(read, write, client_datacenter=client):
                assert all(one & other for one in quorums[read] for other in quorums[write]), (read, write)
    assert TWO_CENTERS.levels_overlap("LOCAL_QUORUM", "LOCAL_QUORUM", client_datacenter=client) is bool(
        client
    )


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"replication.datacenters": "dc1"}, "expected NAME=REPLICAS"),
        ({"replication.datacenters": "dc1=1,dc1=2"}, "each name once"),
        ({"replication.datacenters": "dc1=2,dc2=1"}, "dc2 needs 1 nodes"),
        ({"replication.datacenters": "dc1=2", "replication.factor": 3}, "leave replication.factor out"),
        ({"replication.datacenters": "dc1=3", "conflict": "abd"}, "needs conflict=lww"),
        ({"replication.raised.factor": 5}, "pass --nodes 5"),
        ({"ring.locations": "n1=dc1"}, "expected NODE=DATACENTER/RACK"),
        ({"ring.locations": "n9=dc1/a"}, "n9"),
        ({"client.datacenter": "dc2"}, "dc2"),
    ],
)
def test_contradictory_settings_are_rejected(settings, message):
    with pytest.raises(UserError, match=message):
        resolve_plan(Spec(system="quorum", workload="register", profile="cassandra", settings=settings))
