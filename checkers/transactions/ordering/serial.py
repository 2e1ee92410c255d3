"""The fast path for list-append histories that are strictly serializable, as most are.

The C code takes each key's version order from its longest read, sorts the transactions consistently with
those orders and with real time, and executes them serially. If any step fails, the full list-append analysis
runs instead. It gives the same result more slowly.
"""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Final

import numpy as np

from ....harness.native import library
from .. import loops
from ..micro_operations import NEVER, Transactions
from .topological_order import sort_transactions

SOURCE: Final = Path(__file__).with_name("serial.c")


@dataclass(frozen=True, slots=True)
class SerialExecutionStats:
    """The statistics of a valid history: the numbers of committed transactions, dependency edges, and
    appends that were never read.
    """

    committed: int
    edges: int
    unread: int


def try_serial_execution(txns: Transactions) -> SerialExecutionStats | None:
    """Return statistics if a serial execution in real-time order explains the history.

    Return None if no such execution is easily found or the C code is unavailable.
    """
    if library(SOURCE) is None:
        return None
    micros, keys = len(txns.kind), len(txns.keys)
    positions = np.empty(micros, dtype=np.int64)
    committed, unread = np.empty(len(txns), dtype=np.bool_), np.zeros(1, dtype=np.int64)
    columns = (txns.txn, txns.key, txns.kind, txns.value, txns.start, txns.length, txns.elements, txns.first)
    arrays = (*columns, txns.outcome, positions, committed, unread)
    sizes = (len(txns), micros, keys, len(txns.elements))
    # The C function returns the number of edges plus one, even if they do not fit, and 0 if it gives up. So a
    # second call with the exact capacity is enough.
    capacity, edges = 2 * micros, -1
    while True:
        source, target = np.empty(capacity, dtype=np.int64), np.empty(capacity, dtype=np.int64)
        edges = (
            loops.call_c_function(
                "chaos_list_dependencies", *sizes, capacity, *arrays, source, target, source=SOURCE
            )
            - 1
        )
        if edges <= capacity:
            break
        capacity = edges
    if edges < 0:
        return None
    order = sort_transactions(
        len(txns), source[:edges], target[:edges], txns.invoked, np.where(committed, txns.completed, NEVER)
    )
    if order is None:
        return None
    replayed = (order, committed, txns.first, txns.count, txns.key, txns.kind, txns.length, positions)
    if not loops.call_c_function("chaos_replay_serially", len(txns), keys, *replayed, source=SOURCE):
        return None
    return SerialExecutionStats(int(committed.sum()), edges, int(unread[0]))
