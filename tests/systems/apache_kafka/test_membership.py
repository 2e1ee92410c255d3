"""The plans by which replicas move between brokers, and the tests that may move them."""

from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from chaos_harness.harness.api.errors import UserError
from chaos_harness.harness.api.spec import Spec
from chaos_harness.harness.run.planning.plan import resolve_plan
from chaos_harness.systems.apache_kafka.actions import select_dispensable
from chaos_harness.systems.apache_kafka.admin import Partition
from chaos_harness.systems.apache_kafka.membership import give_share, take_replicas
from tests.seeds import examples

BROKERS = [1, 2, 3, 4, 5]


def build_partitions(*replicas):
    return [Partition("t", number, each, each) for number, each in enumerate(replicas)]


def plan(nemesis, seed=0, **settings):
    return resolve_plan(Spec(system="kafka", backend="local", nemesis=nemesis, seed=seed, settings=settings))


def test_a_new_broker_gets_an_equal_share_and_leads_some():
    moves = give_share(build_partitions(*[[1, 2, 3]] * 8), 4, 4)
    assert len(moves) == 6
    assert Counter(each.replicas.index(4) for each in moves) == {0: 2, 1: 2, 2: 2}


@examples(200)
@given(st.lists(st.permutations(BROKERS).map(lambda each: each[:3])), st.sampled_from([None, *BROKERS]))
def test_a_drained_broker_is_replaced_once_in_each_of_its_partitions(replicas, preferred):
    moves = {
        each.number: each.replicas
        for each in take_replicas(build_partitions(*replicas), 1, BROKERS, preferred)
    }
    assert list(moves) == [number for number, each in enumerate(replicas) if 1 in each]
    for number, after in moves.items():
        assert len(set(after)) == 3
        assert set(replicas[number]) - set(after) == {1}
        assert preferred in (None, 1, *after)


def test_a_replica_is_deleted_only_if_enough_others_are_in_sync():
    safe, unsafe = Partition("t", 0, [1, 2, 3], [2, 3]), Partition("t", 1, [1, 2, 3], [1, 2])
    assert select_dispensable([safe, unsafe], 1, 2) == [safe]


def test_spares_get_a_separate_controller():
    assert plan("membership", spares=1).spec.config["process.roles"] == "broker"
    with pytest.raises(UserError, match="cannot join the controller quorum"):
        plan("membership", spares=1, **{"process.roles": "broker,controller"})


@pytest.mark.long
def test_any_draws_no_membership_change():
    assert all(
        plan("any", seed).schedule.kinds.isdisjoint({"join", "leave", "replace"}) for seed in range(20)
    )
