"""The loads that a search tries with the Kafka workloads."""

from __future__ import annotations

from collections.abc import Iterator

from ....harness.api.settings import Scope, Setting
from ....harness.api.variations import Variation

LIGHT = Variation(aspect="load", name="light", rate=0.25)
"""For workloads whose operations cost more CPU time than the idle cluster, half of all simulations. More
would save little, because heartbeats and retries then cost the most, and races need operations in flight.
"""
LONG_HOLD_MS = 3_000


def declare_hold(workload: str) -> Setting:
    return Scope("workload")(
        f"{workload}.hold.ms",
        0,
        "Maximum time for which a transaction stays open after its last write. Long transactions overlap "
        "each other and the faults, even at a low rate",
        minimum=0,
        maximum=5_000,
    )


def list_transaction_variations(hold: Setting) -> Iterator[Variation]:
    settings = {hold.name: LONG_HOLD_MS}
    yield LIGHT
    yield Variation(aspect="transactions", name="long", settings=settings, weight=0.5)
    yield Variation(aspect="transactions", name="overlapping", settings=settings, clients=2, weight=0.5)
