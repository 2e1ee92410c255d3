"""What is compiled answers as its twins in numpy do."""

from __future__ import annotations

import random
from collections import Counter

import numpy as np
import pytest
from black_boxes import black_box
from hypothesis import given
from hypothesis import strategies as st
from multi_version_store import LEVELS, Store

from chaos_harness.checkers.transactions import ElleChecker, loops, own_writes
from chaos_harness.checkers.transactions.ordering import topological_order
from chaos_harness.checkers.transactions.parsing.loading import extract_transactions
from chaos_harness.harness.api.checker import CheckContext
from chaos_harness.harness.api.history.history import History, build_history
from chaos_harness.harness.native import library
from tests.seeds import examples

pytestmark = [
    pytest.mark.native,
    pytest.mark.skipif(library(loops.SOURCE) is None, reason="no C compiler, or CHAOS_KERNEL=python"),
]
BOTH = pytest.mark.parametrize("lists", [True, False], ids=["list-append", "rw-register"])


def agree(history: History, *, lists: bool) -> Counter[str]:
    """Anomalies with their words, measures and verdict."""
    context = CheckContext(options={"model": "list-append" if lists else "rw-register"})
    fast = ElleChecker().check(history, context)
    with pytest.MonkeyPatch.context() as patch:
        for module in (loops, topological_order):
            patch.setattr(module, "library", lambda source: None)
        assert ElleChecker().check(history, context) == fast
    return Counter({anomaly.name: 1 for anomaly in fast.anomalies})


@BOTH
@examples(30)
@given(rng=st.randoms(use_true_random=False))
def test_the_same_result(lists: bool, rng: random.Random) -> None:
    agree(black_box(rng, lists=lists), lists=lists)


@pytest.mark.long
@BOTH
def test_the_same_anomalies_of_databases(lists: bool) -> None:
    found: Counter[str] = Counter()
    for level in LEVELS:
        for seed in range(3):
            store = Store(random.Random(seed), level, lists=lists)
            found += agree(store.run(60, processes=6, keys=3), lists=lists)
    assert found["fractured-read" if lists else "G1b"] > 1


@examples(100)
@given(
    st.lists(st.lists(st.tuples(st.sampled_from(["r", "append"]), st.integers(0, 2)), max_size=8), min_size=1)
)
def test_own_writes_of_long_transactions(programs: list[list[tuple[str, int]]]) -> None:
    events, value = [], 0
    for program in programs:
        done: list[list[object]] = []
        for f, key in program:
            value += 1
            done.append([f, key, value if f == "append" else []])
        events += [
            {"process": 0, "type": kind, "f": "txn", "value": done, "index": len(events) + later}
            for later, kind in enumerate(("invoke", "ok"))
        ]
    txns = extract_transactions(build_history(events), "list-append")
    fast, slow = (
        own_writes.link_in_c(txns),
        own_writes.link_in_numpy(txns),
    )
    for name in ("before", "previous", "previous_write", "final"):
        assert np.array_equal(getattr(fast, name), getattr(slow, name)), name
