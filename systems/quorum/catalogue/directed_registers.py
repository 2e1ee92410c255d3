"""Hand-written fault schedules that trigger bugs in registers, siblings and CRDTs.

The register workload uses the single key `r0`, and faults target its replicas. `owner(r0)` is the first
replica.
"""

from __future__ import annotations

from typing import Any

import msgspec

from ....harness.api.catalogue import DirectedTest
from ....harness.api.schedule import Fault, Schedule

NODES = 5
ONE_REGISTER: dict[str, Any] = {"register.keys": 1, "register.ops.per.key": 100_000}
LATER = "replicas(r0)-owner(r0)"
"""Selector for the replicas that a write reaches last: all but the owner."""


def _make_message_delay_fault(
    kinds: list[str],
    to: str,
    latency_ms: float,
    *,
    at_ms: int = 2_000,
    duration_ms: int = 10_000,
    selector: str = "all",
    direction: str = "out",
) -> Fault:
    """Return a fault that delays the given kinds of message to `to`, so that other messages overtake them."""
    params = {"latency_ms": latency_ms, "jitter_ms": 0.0, "kinds": kinds, "to": to, "direction": direction}
    return Fault(at_ms=at_ms, kind="slow", selector=selector, duration_ms=duration_ms, params=params)


def _make_network_partition_fault(
    selector: str, *, at_ms: int = 2_000, duration_ms: int = 10_000, **params: Any
) -> Fault:
    return Fault(at_ms=at_ms, kind="partition", selector=selector, duration_ms=duration_ms, params=params)


# A write has reached the owner but not yet the other replicas, so only reads that query the owner see it.
_ON_ITS_WAY = Schedule((_make_message_delay_fault(["store"], LATER, 400.0),))
# All five nodes are replicas. A write has reached n1 and n2, and each of them gets the other's response
# first.
_TWO_HAVE_IT = Schedule(
    (
        _make_message_delay_fault(["store"], "n3+n4+n5", 400.0),
        _make_message_delay_fault(["found"], "n3+n4+n5", 50.0, selector="n1+n2", direction="both"),
    )
)
# One side has two replicas and half of the clients. The other has the third replica, its fallbacks and the
# remaining clients.
_REPLICAS_APART = Schedule(
    (
        _make_network_partition_fault(LATER, shape="halves"),
        _make_network_partition_fault("client-0+client-1+client-2+client-3+client-4", to=LATER, how="reject"),
        _make_network_partition_fault(
            "client-5+client-6+client-7+client-8+client-9", to=f"all-({LATER})", how="reject"
        ),
    )
)


def _duplicate_version_faults(at_ms: int) -> tuple[Fault, ...]:
    """Return faults that make node `n4`, which coordinates writes but stores no replica, give two
    different writes the same version number in the ABD (Attiya, Bar-Noy, Dolev) register protocol.

    `n4` crashes after one of its writes has reached only the owner. It restarts while the owner is
    partitioned, writes again and crashes again. Only the clients of `n4` are connected during this time;
    afterwards all clients read.
    """
    others = "+".join(f"client-{number}" for number in (0, 1, 2, 4, 5, 6, 7, 9))
    return (
        _make_network_partition_fault(others, at_ms=at_ms, duration_ms=5_000, how="reject"),
        _make_network_partition_fault(
            "client-3+client-8", at_ms=at_ms, duration_ms=5_500, how="reject", to="all-n4"
        ),
        _make_message_delay_fault(["store"], LATER, 8_000.0, selector="n4", at_ms=at_ms, duration_ms=1_600),
        _make_fault_that_crashes_node_n4("store.write.stored", at_ms=at_ms + 50, duration_ms=1_700),
        _make_network_partition_fault("owner(r0)", at_ms=at_ms + 1_500, duration_ms=3_000, how="reject"),
        _make_fault_that_crashes_node_n4("store.write.acknowledged", at_ms=at_ms + 1_800, duration_ms=3_700),
    )


def _make_fault_that_crashes_node_n4(step: str, at_ms: int, duration_ms: int) -> Fault:
    return Fault(at_ms=at_ms, kind="crash-at", selector="n4", duration_ms=duration_ms, params={"step": step})


_AHEAD = Schedule(
    (
        Fault(
            at_ms=2_000,
            kind="clock",
            selector="n1",
            duration_ms=8_000,
            params={"mode": "jump", "offset_ms": 10_000},
        ),
    )
)
_QUIET = Schedule()


def _make_register_bug_scenario(
    schedule: Schedule, settings: dict[str, Any] | None = None, **more: Any
) -> DirectedTest:
    return DirectedTest(
        workload="register",
        schedule=schedule,
        settings={**ONE_REGISTER, **(settings or {})},
        nodes=NODES,
        **{"rate": 100.0, "time_limit_ms": 15_000, **more},
    )


def _make_unsynced_write_loss_faults(at_ms: int) -> tuple[Fault, ...]:
    """Return faults that cut power to the node that owns key `x0`, and delay that node's repair until it
    has handled another put.
    """
    return (
        Fault(at_ms=at_ms, kind="power", selector="owner(x0)", duration_ms=500),
        _make_message_delay_fault(["store"], "owner(x0)", 2_500.0, at_ms=at_ms, duration_ms=2_500),
    )


def _siblings_scenario(schedule: Schedule, settings: dict[str, Any] | None = None) -> DirectedTest:
    return DirectedTest(
        workload="siblings",
        schedule=schedule,
        settings={"siblings.keys": 1, "siblings.ops.per.key": 100_000, **(settings or {})},
        rate=60.0,
        nodes=NODES,
        time_limit_ms=15_000,
    )


SCHEDULES: dict[str, DirectedTest] = {
    "abd-no-write-back": _make_register_bug_scenario(_ON_ITS_WAY),
    "new-old-inversion": _make_register_bug_scenario(_ON_ITS_WAY, {"conflict": "lww", "read.repair": "none"}),
    "async-read-repair": _make_register_bug_scenario(
        _ON_ITS_WAY, {"conflict": "lww", "read.repair": "async"}
    ),
    "r1-wn-inversion": _make_register_bug_scenario(
        _ON_ITS_WAY,
        {"conflict": "lww", "read.quorum": "ONE", "write.quorum": "ALL", "read.repair": "none"},
    ),
    "sloppy-quorum": _make_register_bug_scenario(_REPLICAS_APART, {"conflict": "lww", "sloppy.quorum": True}),
    "abd-unanimous-skip-with-small-r": _make_register_bug_scenario(
        _TWO_HAVE_IT,
        {"replication.factor": 5, "read.quorum": "2", "write.quorum": "4"},
    ),
    "abd-used-for-rmw": DirectedTest(
        workload="set-rmw", schedule=_QUIET, settings={"conflict": "abd"}, nodes=NODES, time_limit_ms=10_000
    ),
    "pn-nonatomic-local-inc": DirectedTest(
        workload="counter", schedule=_QUIET, rate=200.0, nodes=NODES, time_limit_ms=10_000
    ),
    "put-without-context-overwrites": _siblings_scenario(_QUIET),
    "stomp-ignores-context": _siblings_scenario(_QUIET),
    "vclock-pruning": _siblings_scenario(_QUIET),
    "vclock-prune-newest": _siblings_scenario(_QUIET),
    "context-dropped-on-read-merge": _siblings_scenario(
        Schedule((_make_message_delay_fault(["store"], "replicas(x0)-n1", 400.0),))
    ),
    "actor-reuse-after-amnesia": _siblings_scenario(
        Schedule(
            tuple(fault for n in range(3) for fault in _make_unsynced_write_loss_faults(3_000 + 4_000 * n))
        ),
        {
            "commitlog.sync": "periodic",
            "commitlog.sync.period.ms": 3_000,
            "anti.entropy.interval.ms": 0,
            "siblings.blind.share": 0.9,
        },
    ),
    "abd-tag-reuse-after-restart": _make_register_bug_scenario(
        Schedule(tuple(fault for n in range(3) for fault in _duplicate_version_faults(2_000 + 6_000 * n))),
        {"register.read.share": 0.96, "anti.entropy.interval.ms": 0},
        rate=200.0,
        time_limit_ms=20_000,
    ),
    "raft-read-without-quorum": msgspec.structs.replace(
        _make_register_bug_scenario(
            Schedule(
                tuple(
                    _make_network_partition_fault("leader(r0)", at_ms=2_000 + 7_000 * n, duration_ms=5_000)
                    for n in range(3)
                )
            ),
            {"conflict": "raft", "consensus.election.timeout.ms": 2_000, "coordinator.timeout.ms": 200},
            time_limit_ms=22_000,
        ),
        nodes=3,
    ),
    "cart-union-resurrects": DirectedTest(
        workload="cart", schedule=_QUIET, settings={"cart.merge": "union"}, nodes=NODES, time_limit_ms=10_000
    ),
    "counter-delta-log-replay": DirectedTest(
        workload="counter",
        schedule=Schedule(
            (
                Fault(
                    at_ms=3_000,
                    kind="crash-at",
                    selector="owner(c0)",
                    duration_ms=3_000,
                    params={"step": "store.snapshot.renamed"},
                ),
            )
        ),
        settings={"commitlog.snapshot.bytes": 16_384},
        rate=200.0,
        nodes=NODES,
        time_limit_ms=12_000,
    ),
    "future-tombstone": DirectedTest(
        workload="kv-delete",
        schedule=_AHEAD,
        settings={"conflict": "lww"},
        rate=60.0,
        nodes=NODES,
        time_limit_ms=15_000,
    ),
    "lwt-mixed-with-plain-writes": _make_register_bug_scenario(_AHEAD, {"conflict": "raft"}),
}
