"""Finds the nodes that crashed while the features of a healthy cluster were tried."""

from __future__ import annotations

from collections.abc import Iterator

from ...api.cluster import Cluster
from ...api.failures import CRASH, Failure
from ...files.first_error import find_environmental_cause, find_first_error

EXIT_DELAY_S = 0.5
"""The time between a request that fails because of a crash, and the report of the exit."""


def find_probe_crashes(cluster: Cluster) -> Iterator[Failure]:
    """Yield a crash for each node that has exited. It is in doubt if something else may be the cause."""
    lost = [name for name in cluster.topology.service_names if not cluster.running(name)]
    for node in cluster.members:
        if not cluster.running(node) and (ended := cluster.get_last_exit(node)):
            error = find_first_error(ended.log, ended.code)
            doubt = (
                f"service {lost[0]} has exited" if lost else find_environmental_cause(ended.log, ended.code)
            )
            yield Failure(
                kind=CRASH,
                node=node,
                time=cluster.now_ns(),
                summary=f"{node} crashed before the workload began, while chaos tried each kind of request",
                error=error.text,
                cause=error.cause,
                doubt=doubt or "",
                ended_run=True,
            )
