"""Nodes on cycles, against networkx, which goes from node to node."""

import networkx
import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from chaos_harness.checkers.transactions.anomalies import components
from chaos_harness.checkers.transactions.anomalies.components import label_strong_components
from chaos_harness.checkers.transactions.micro_operations import NEVER
from chaos_harness.checkers.transactions.ordering.realtime import (
    label_with_real_time,
)

EDGES = st.lists(
    st.tuples(st.integers(0, 11), st.integers(0, 11)).filter(lambda e: e[0] != e[1]), max_size=30
)


def columns(edges):
    return np.array(edges, dtype=np.int64).reshape(-1, 2).T


def groups(labels):
    return {frozenset(np.flatnonzero(labels == label).tolist()) for label in set(labels.tolist()) - {-1}}


def expected(edges):
    return {
        frozenset(c) for c in networkx.strongly_connected_components(networkx.DiGraph(edges)) if len(c) > 1
    }


@given(EDGES, st.permutations(range(12)), st.sampled_from([1, 300]))
def test_components_are_those_of_networkx(edges, when, patience):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(components, "MAX_VISITS_PER_EDGE", patience)
        assert groups(label_strong_components(12, *columns(edges), np.array(when))) == expected(edges)


@given(
    EDGES, st.lists(st.tuples(st.integers(0, 20), st.integers(1, 9)), min_size=6, max_size=6), st.booleans()
)
def test_real_time_is_an_edge_from_every_end_to_every_later_beginning(edges, spans, twins):
    spans.sort()
    invoked = np.array([2 * begin for begin, _ in spans])
    completed = np.array([NEVER if length == 9 else 2 * (begin + length) + 1 for begin, length in spans])
    nodes = 12 if twins else 6
    edges = [(a % nodes, b % nodes) for a, b in edges if a % nodes != b % nodes]
    real = [
        (form, later)
        for early in range(6)
        for later in range(6)
        for form in range(early, nodes, 6)
        if completed[early] != NEVER and completed[early] < invoked[later]
    ]
    found = label_with_real_time(nodes, *columns(edges), invoked, completed, (6,) if twins else ())
    assert groups(found) == expected(edges + real)
