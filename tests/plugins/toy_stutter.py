"""A kind of fault as a plug-in brings it, word for word that of docs/developers/fault-kinds.md, and a nemesis
that uses it.
"""

import asyncio
import random
from collections.abc import Mapping
from typing import Any

from chaos_harness import (
    ActiveFault,
    Evidence,
    Fault,
    FaultKind,
    Nemesis,
    Parameter,
    Schedule,
    Topology,
    fault_kinds,
)


class Stutter(FaultKind):
    name = "stutter"
    description = "the process is paused and resumed repeatedly"
    needs = frozenset({"pause"})
    parameters = (Parameter("period_ms", 200.0, "The time between two pauses.", minimum=10, label="{} ms"),)
    begins = "{who} begin{s} to stutter"
    label = "{who} stuttering"  # in a list of faults: "n1 stuttering for 5.0 s"
    ends = "{who} run{s} smoothly again"

    async def begin(self, fault: ActiveFault) -> Evidence:
        stopped = await fault_kinds()["pause"].begin(fault)
        fault.memory = asyncio.ensure_future(self._repeat(fault))
        return stopped

    async def _repeat(self, fault: ActiveFault) -> None:
        pause = fault_kinds()["pause"]
        while True:
            await asyncio.sleep(fault.params["period_ms"] / 2000)
            await pause.end(fault, fault.targets, ())
            await asyncio.sleep(fault.params["period_ms"] / 2000)
            await pause.begin(fault)

    async def end(self, fault: ActiveFault, targets, links) -> Evidence:
        fault.memory.cancel()
        return await fault_kinds()["pause"].end(fault, targets, links)


class ToyStutter(Nemesis):
    description = "the leader stutters once (test nemesis)"
    needs = frozenset({"stutter"})

    def schedule(
        self, topology: Topology, time_limit_ms: int, rng: random.Random, config: Mapping[str, Any]
    ) -> Schedule:
        return Schedule((Fault(at_ms=500, kind="stutter", selector="leader", duration_ms=1_000),))
