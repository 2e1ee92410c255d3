"""The quorum store's catalogue of injectable bugs and unsafe configurations, based on real systems and
grouped by component.
"""

from __future__ import annotations

from ....harness.api.catalogue import Entry, attach_schedules
from . import (
    directed,
    directed_registers,
    directed_repair,
    directed_ring,
    durability,
    merging,
    registers,
    ring,
)

CATALOGUE: tuple[Entry, ...] = attach_schedules(
    (
        *registers.ENTRIES,
        *merging.ENTRIES,
        *durability.ENTRIES,
        *ring.ENTRIES,
    ),
    {
        **directed.SCHEDULES,
        **directed_registers.SCHEDULES,
        **directed_repair.SCHEDULES,
        **directed_ring.SCHEDULES,
    },
)
