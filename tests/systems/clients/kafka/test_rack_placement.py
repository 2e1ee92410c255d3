"""The placement of replicas, against the properties that Kafka's placer has at any random start."""

from collections import Counter

from hypothesis import given
from hypothesis import strategies as st

from chaos_harness.systems.clients.kafka.placement import place_behind, place_partition
from tests.seeds import examples

CLUSTERS = st.lists(st.sampled_from("abcd"), min_size=1, max_size=9).map(
    lambda racks: dict(enumerate(racks, 1))
)


def assert_spread(racks, replicas):
    """A rack gets a further replica only if every rack with a free broker has as many."""
    sizes, used = Counter(racks.values()), Counter(racks[broker] for broker in replicas)
    assert len(set(replicas)) == len(replicas)
    assert all(used[rack] >= max(used.values()) - 1 for rack in sizes if used[rack] < sizes[rack])


@examples(200)
@given(CLUSTERS, st.integers(0, 100), st.data())
def test_replicas_are_spread_as_evenly_as_the_racks_permit(racks, number, data):
    factor = data.draw(st.integers(1, len(racks)))
    replicas = place_partition(racks, number, factor)
    assert len(replicas) == factor
    assert_spread(racks, replicas)

    leader = data.draw(st.sampled_from(sorted(racks)))
    behind = place_behind(racks, leader, factor)
    assert (behind[0], len(behind)) == (leader, factor)
    assert_spread(racks, behind)


def test_the_racks_lead_in_turn_and_so_do_their_brokers():
    placed = [place_partition(dict(enumerate("aabb", 1)), number, 3) for number in range(4)]
    assert placed == [(1, 3, 2), (3, 1, 4), (2, 4, 1), (4, 2, 3)]
