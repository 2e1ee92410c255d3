"""Target selection for nemeses: selectors and timings that suit a run's topology and configuration.

Selectors are plain strings here. They are resolved when the fault fires (see `harness.api.selectors`).
"""

import itertools
import random
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from ..harness.api.durations import LogRange, Timeouts, get_failover_ms, get_timeouts
from ..harness.api.logs import ReplicatedLog, choose_log
from ..harness.api.schedule import Fault
from ..harness.api.topology import PROGRAM, Topology
from .rhythm import allowed_time_range, choose_weighted_random_value

APP_STEP_PREFIX = "program."
"""The prefix of the step names of an application under test."""
QUORUM_ROLE = "controller"
"""The role of nodes that form a majority quorum. At most a minority of them is taken down at a time."""
Script = Callable[[], list[Fault]]


class Aim(NamedTuple):
    """The context in which a nemesis chooses faults: the topology, a random generator and the
    configuration.
    """

    topology: Topology
    rng: random.Random
    config: Mapping[str, Any]
    time_limit_ms: int = 60_000

    @property
    def timeouts(self) -> Timeouts:
        return get_timeouts(self.topology, self.config)

    @property
    def failover_gaps(self) -> LogRange:
        """The times between faults to which the clients' timeouts do not matter."""
        return self.timeouts.only(self.session_timeout_ms).gaps

    def draw_duration_ms(self, timeout_ms: int = 0) -> int:
        """Return a random duration for a fault. If only one timeout matters to it, pass that."""
        timeouts = self.timeouts.only(timeout_ms) if timeout_ms else self.timeouts
        return timeouts.draw_duration_ms(self.rng, self._room_ms)

    def draw_long_duration_ms(self) -> int:
        """Return a random duration that outlasts every timeout."""
        return self.timeouts.draw_long_duration_ms(self.rng, self._room_ms)

    @property
    def is_short_run(self) -> bool:
        return self.timeouts.is_short_run(self._room_ms)

    @property
    def _room_ms(self) -> int:
        allowed = allowed_time_range(self.time_limit_ms)
        return allowed.high - allowed.low

    @property
    def role_name_of_data_nodes(self) -> str:
        """The role name of the nodes that serve client requests, such as the brokers of a Kafka cluster."""
        return self.topology.data_nodes[0].role

    @property
    def all_data_nodes_selector(self) -> str:
        """The selector for all nodes that serve clients, such as `brokers` or `stores`."""
        return f"{self.role_name_of_data_nodes}s"

    @property
    def has_multiple_data_nodes(self) -> bool:
        """True if more than one node serves clients."""
        return len(self.topology.with_role(self.role_name_of_data_nodes)) > 1

    @property
    def any_data_node_selector(self) -> str:
        return f"one-of({self.all_data_nodes_selector})"

    @property
    def has_clients(self) -> bool:
        return bool(self.topology.clients)

    @property
    def has_application_under_test(self) -> bool:
        """True if an application is under test, in which case most faults should target it."""
        return bool(self.topology.applications)

    @property
    def is_externally_managed_cluster(self) -> bool:
        """True for a cluster that chaos did not start. Only the links between its servers can be cut."""
        return self.topology.has_external_servers

    @property
    def all_clients_selector(self) -> str:
        """The selector for all clients, or for all instances of the application under test."""
        return f"{PROGRAM}s" if self.has_application_under_test else "clients"

    @property
    def any_client_selector(self) -> str:
        return f"one-of({self.all_clients_selector})"

    def get_client_weight(self, weight: int, *, for_app: int) -> int:
        """Return the weight of the clients among a fault's possible targets, which is 0 if there are none."""
        if self.has_application_under_test:
            return for_app
        return weight if self.has_clients else 0

    def draw_random_app_downtime_ms(self) -> int:
        """Return a random outage duration for an application instance. It is long enough for the
        instance's 10-second session to expire and for another instance to take over.
        """
        return self.rng.randint(13_500, 16_000)

    def choose_app_step_that_triggers_fault(self, step: str = "") -> dict[str, Any]:
        """Return parameters that make a fault wait until the application under test reaches a step, such
        as writing an output. Return an empty dictionary if its steps cannot be observed.

        Most bugs occur between an action and its acknowledgement, which a random time rarely hits. After an
        output, a batch is partly processed; after a commit, all of it may be pending. The trigger waits 3
        seconds, because inputs arrive once per second and a rebalance may delay them.
        """
        app_steps = [(1, name) for name in self.topology.steps if name.startswith(APP_STEP_PREFIX)]
        if not app_steps:
            return {}
        return {"step": step or choose_weighted_random_value(self.rng, app_steps), "wait_ms": 3_000}

    def choose_app_step_that_triggers_pause(self) -> dict[str, Any]:
        """Return fault parameters that delay a pause until the application under test reaches the step that
        the system prefers, or else a randomly chosen one.
        """
        return self.choose_app_step_that_triggers_fault(self.topology.pause_step)

    def alternate_app_faults_with_other_faults(self, program: Script, other: Script) -> Script:
        """Return a function that alternately draws faults for the application under test (by calling
        `program`) and other faults (by calling `other`). If no application is under test, return `other`.
        """
        if not self.has_application_under_test:
            return other
        turns = itertools.cycle((program, other))
        return lambda: next(turns)()

    @property
    def active_controller_selector(self) -> str | None:
        """The selector for the active controller, or None if its quorum cannot tolerate a failure."""
        return "controller" if len(self.topology.with_role(QUORUM_ROLE)) >= 3 else None

    def choose_random_topic_partition(self) -> str | None:
        """Choose a log that serves clients, such as `orders/0` or a coordinator's, or return None if the run
        has none.
        """
        logs = self.topology.client_logs
        return choose_log(logs, self.rng).name if logs else None

    def choose_selector_for_any_leader(self) -> str:
        """Return the selector for the leader of a random log, which can be the controller."""
        logs = self.topology.logs
        return choose_log(logs, self.rng).leader if logs else self.any_data_node_selector

    def choose_selector_for_random_leader(self) -> str:
        partition = self.choose_random_topic_partition()
        return f"leader({partition})" if partition else self.any_data_node_selector

    def get_log(self, name: str) -> ReplicatedLog:
        return next(log for log in self.topology.logs if log.name == name)

    def name_in_sync_replicas(self, partition: str | None) -> str:
        """Return the selector for a log's in-sync replicas. A view that knows only leaders rejects `isr`."""
        is_known = partition and self.get_log(partition).reports_followers
        return f"isr({partition})" if is_known else self.all_data_nodes_selector

    def choose_selector_for_in_sync_replicas(self) -> str:
        return self.name_in_sync_replicas(self.choose_random_topic_partition())

    def choose_selector_for_random_coordinator(self) -> str:
        """Return a selector for a random transaction or group coordinator, or for a leader if there is
        none.
        """
        subjects = self.topology.subjects
        if functions := [name for name in ("coordinator", "group-coordinator") if subjects.get(name)]:
            function = self.rng.choice(functions)
            return f"{function}({self.rng.choice(subjects[function])})"
        return self.choose_selector_for_random_leader()

    @property
    def replication_factor(self) -> int:
        """The number of nodes that store each item, which is also the minimum cluster size."""
        return int(self.config.get("replication.factor", 3))

    @property
    def message_kinds(self) -> tuple[str, ...]:
        """The types of messages that the nodes send each other, if the system under test declares them."""
        return self.topology.message_kinds

    @property
    def session_timeout_ms(self) -> int:
        """The time after which an unresponsive node is considered dead."""
        return get_failover_ms(self.config)

    @property
    def max_allowed_replica_lag_ms(self) -> int:
        """The time that a follower may lag before it is removed from the ISR."""
        return int(self.config.get("replica.lag.time.max.ms", 2_000))

    @property
    def inter_node_request_timeout_ms(self) -> int:
        """The time that a node waits for another node's response before it retries or gives up."""
        known = ("coordinator.timeout.ms", "replica.socket.timeout.ms")
        return max(
            (int(self.config[name]) for name in known if name in self.config), default=self.request_timeout_ms
        )

    @property
    def request_timeout_ms(self) -> int:
        """The time that a client waits for a response before it retries."""
        return int(self.config.get("request.timeout.ms", 3_000))
