"""The operator's client for membership changes: it requests a change from a node and polls until it
completes.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

from ....harness.api.cluster import Cluster, Evidence
from ...rpc import RpcClient
from ..messages import CODEC
from .messages import Begin, Progress
from .state import Change

HOST = "health-probe"
TIMEOUT_MS = 1_000
POLL_S = 0.2

DONE: dict[str, Callable[[Change], str]] = {
    "join": lambda change: f"{change.node} has joined the ring and fetched its ranges",
    "leave": lambda change: f"{change.node} has transferred its ranges and hints",
    "replace": lambda change: f"{change.node} has replaced {change.replaced}",
}


async def apply_membership_change(cluster: Cluster, change: Change) -> Evidence:
    """Request a membership change and wait until it completes or is rejected. The caller must set a
    timeout.
    """
    host = cluster.client_host(HOST)
    while True:
        progress: Progress | None = await host.spawn(_request_membership_change(cluster, change))
        if progress is not None and progress.refused:
            return Evidence(False, progress.refused)
        if progress is not None and progress.done:
            return Evidence(True, DONE[change.kind](change))
        await asyncio.sleep(POLL_S)


async def _request_membership_change(cluster: Cluster, change: Change) -> Any:
    link = RpcClient(cluster.address(change.node, client=HOST), CODEC)
    try:
        return await link.call(Begin(change), timeout_ms=TIMEOUT_MS)
    except (OSError, TimeoutError):
        return None
    finally:
        link.close()
