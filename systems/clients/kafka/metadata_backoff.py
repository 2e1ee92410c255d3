"""Gives aiokafka the backoff between metadata requests that it lacks.

While a partition has no leader, aiokafka asks for metadata again as soon as it gets a response. A real run
loses only spare CPU time to that loop, but a simulation must execute thousands of requests for each simulated
second. The delay is indistinguishable from a slow network, and clients that do not loop never meet it.
"""

import asyncio
from typing import Any

from aiokafka.client import AIOKafkaClient
from aiokafka.protocol.fetch import FetchRequest

BACKOFF_S = 0.05
"""The average time between two metadata updates of a client that has used up its burst."""
BURST = 50
"""The number of updates that a client may make without any delay."""

_update = AIOKafkaClient._metadata_update
_send = AIOKafkaClient.send


def _measure_delay_s(client: Any) -> float:
    """Return how long the client's latest update is held back, by the generic cell rate algorithm."""
    paid_until_s: float = getattr(client, "_updates_paid_until_s", 0.0)
    return paid_until_s - BURST * BACKOFF_S - asyncio.get_running_loop().time()


async def _update_after_backoff(client: Any, *args: Any) -> Any:
    now_s = asyncio.get_running_loop().time()
    client._updates_paid_until_s = max(now_s, getattr(client, "_updates_paid_until_s", 0.0)) + BACKOFF_S
    if (delay_s := _measure_delay_s(client)) > 0:
        await asyncio.sleep(delay_s)
    return await _update(client, *args)


async def _send_after_backoff(client: Any, node_id: Any, request: Any, **options: Any) -> Any:
    # A fetch from a former leader starts an update, and is repeated without waiting for it.
    if isinstance(request, FetchRequest) and (delay_s := _measure_delay_s(client)) > 0:
        await asyncio.sleep(delay_s)
    return await _send(client, node_id, request, **options)


def add_metadata_backoff() -> None:
    """Patch aiokafka to limit the rate of metadata updates of every client in this process.

    Calling this again has no further effect.
    """
    AIOKafkaClient._metadata_update = _update_after_backoff
    AIOKafkaClient.send = _send_after_backoff
