"""Process crashes. Data handed to the operating system survives, and data in memory is lost.

The variants crash a single node, the whole ISR at once or in sequence, a leader whose followers are paused,
or a node at a named protocol step.
"""

import random
from collections.abc import Mapping
from typing import Any

from ..harness.api.durations import LogRange, Range
from ..harness.api.nemesis import Nemesis
from ..harness.api.schedule import Fault, Schedule
from ..harness.api.topology import OUTPUT_STEP, Topology
from .aim import Aim
from .rhythm import choose_weighted_random_value, schedule_episodes

STEPS = (
    "coordinator.prepare_commit.written",
    "coordinator.marker.sent",
    "coordinator.complete.written",
    "group.offsets.committed",
)
"""The protocol steps at which a crash is most likely to expose a bug. They are used only if the run has
coordinators with these steps.
"""


class Kill(Nemesis):
    description = (
        "kills a leader, coordinator, controller, random node or client; also kills the whole ISR, "
        "a leader whose followers lag, or a node at a named protocol step"
    )
    needs = frozenset({"kill", "pause"})
    starts_at_data = True
    awaits_failover = True
    crashes_in_flight = True

    def schedule(
        self, topology: Topology, time_limit_ms: int, rng: random.Random, config: Mapping[str, Any]
    ) -> Schedule:
        """Fill the run with crashes. Every second one strikes the application under test, if there is one."""
        aim = Aim(topology, rng, config, time_limit_ms)
        script = aim.alternate_app_faults_with_other_faults(
            lambda: [_draw_app_kill_or_stop(aim)], lambda: _draw_random_process_kill_faults(aim)
        )
        return schedule_episodes(
            time_limit_ms,
            rng,
            script,
            quiet_ms=_get_gaps(aim),
            redraw=not (aim.has_application_under_test or aim.is_short_run),
            first_whole=aim.has_application_under_test,
        )


def _get_gaps(aim: Aim) -> Range | LogRange:
    if aim.has_application_under_test:
        return Range(2_500, 5_000)
    failover_ms = aim.session_timeout_ms
    return Range(failover_ms * 5 // 6, failover_ms * 5 // 3) if aim.is_short_run else aim.failover_gaps


def _draw_down_ms(aim: Aim) -> int:
    """Return how long a node stays down. Its clients move at once, so their timeouts do not matter.

    Unlike a cut, even a brief kill has an effect, so a short run has brief ones in order to have more.
    """
    failover_ms = aim.session_timeout_ms
    if aim.is_short_run:
        return Range(failover_ms // 3, failover_ms * 7 // 3).draw_random_value(aim.rng)
    return aim.draw_duration_ms(failover_ms)


def _draw_random_process_kill_faults(aim: Aim) -> list[Fault]:
    """Choose one of the variants of a crash that suit the cluster, and return its faults."""
    partition = aim.choose_random_topic_partition() if aim.has_multiple_data_nodes else None
    down_ms = _draw_down_ms(aim)
    has_coordinators = aim.topology.subjects.get("coordinator")
    steps = [step for step in STEPS if has_coordinators and step in aim.topology.steps]

    variant = choose_weighted_random_value(
        aim.rng,
        (
            (3, "leader"),
            (3, "coordinator"),
            (2 if aim.active_controller_selector else 0, "controller"),
            (2, "random"),
            (aim.get_client_weight(2, for_app=20), "client"),
            (6 if partition else 0, "leader-ahead"),
            (2 if aim.has_multiple_data_nodes else 0, "isr-at-once"),
            (2 if partition else 0, "isr-staggered"),
            (4 if steps else 0, "at-step"),
        ),
    )

    match variant:
        case "leader":
            return [_make_kill_fault(aim.choose_selector_for_random_leader(), down_ms)]
        case "coordinator":
            return [_make_kill_fault(aim.choose_selector_for_random_coordinator(), down_ms)]
        case "controller":
            return [_make_kill_fault("controller", down_ms)]
        case "random":
            return [_make_kill_fault(aim.any_data_node_selector, down_ms)]
        case "client" if aim.has_application_under_test:
            return [_draw_app_kill_or_stop(aim)]
        case "client":
            return [_make_kill_fault("one-of(clients)", 1)]
        case "isr-at-once":
            return [_make_kill_fault(aim.choose_selector_for_in_sync_replicas(), down_ms)]
        case "leader-ahead":
            return _draw_lagging_kill(aim, partition or "")
        case "isr-staggered":
            return _draw_isr_kills(aim, partition or "", down_ms)
        case _:
            return [_crash_at_step(aim, aim.rng.choice(steps), down_ms)]


def _make_kill_fault(selector: str, down_ms: int, *, at_ms: int = 0) -> Fault:
    return Fault(at_ms=at_ms, kind="kill", selector=selector, duration_ms=down_ms)


def _draw_app_kill_or_stop(aim: Aim) -> Fault:
    """Return a fault that kills the application under test while it writes outputs or, one time in four,
    stops it gracefully.

    If the fault triggers at a step, it targets all instances, because the instance that reached the step is
    unknown. The instances restart before their sessions expire.
    """
    kind = aim.rng.choice(("kill", "kill", "kill", "stop"))
    moment = aim.choose_app_step_that_triggers_fault(OUTPUT_STEP)
    whom = aim.all_clients_selector if moment else aim.any_client_selector
    down_ms = aim.rng.randint(2_000, 8_000)
    return Fault(at_ms=0, kind=kind, selector=whom, duration_ms=down_ms, params=moment)


def _draw_lagging_kill(aim: Aim, partition: str) -> list[Fault]:
    """Return faults that pause a partition's followers, so that only the leader has the latest writes, and
    then kill the leader before its in-sync replica set (ISR) shrinks.
    """
    alone_ms = aim.max_allowed_replica_lag_ms * aim.rng.randint(4, 8) // 10
    down_ms = aim.session_timeout_ms + aim.rng.randint(1_500, 4_000)
    return [
        Fault(at_ms=0, kind="pause", selector=aim.get_log(partition).followers, duration_ms=alone_ms + 200),
        _make_kill_fault(f"leader({partition})", down_ms, at_ms=alone_ms),
    ]


def _draw_isr_kills(aim: Aim, partition: str, down_ms: int) -> list[Fault]:
    """Return faults that kill a partition's leader, and then kill the other in-sync replicas shortly
    before or after a new leader is elected.
    """
    gap_ms = aim.rng.randint(1, aim.session_timeout_ms + 2_000)
    return [
        _make_kill_fault(f"leader({partition})", gap_ms + down_ms),
        _make_kill_fault(aim.name_in_sync_replicas(partition), down_ms, at_ms=gap_ms),
    ]


def _crash_at_step(aim: Aim, step: str, armed_ms: int) -> Fault:
    return Fault(
        at_ms=0,
        kind="crash-at",
        selector=aim.all_data_nodes_selector,
        duration_ms=armed_ms,
        params={"step": step},
    )
