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
"""The average time between two metadata updates of a client that has used up its burst, by default."""
PROBE_BACKOFF_S = 0.1
"""That of a probe, which retries its writes no sooner either."""
PATIENT_BACKOFF_S = 0.25
"""That of a client that also backs off between connections. The Java client's grows from 0.1 to 1 s
(KIP-580), but here the delay also holds back the fetches of healthy partitions.
"""
BURST = 50
"""The number of updates that a client may make without any delay."""

_update = AIOKafkaClient._metadata_update
_send = AIOKafkaClient.send


def set_backoff(client: Any, seconds: float) -> None:
    """Replace `BACKOFF_S` for one `AIOKafkaClient`."""
    client._update_backoff_s = seconds


def _get_backoff_s(client: Any) -> float:
    return getattr(client, "_update_backoff_s", BACKOFF_S)


def _measure_delay_s(client: Any) -> float:
    """Return how long the client's latest update is held back, by the generic cell rate algorithm."""
    paid_until_s: float = getattr(client, "_updates_paid_until_s", 0.0)
    return paid_until_s - BURST * _get_backoff_s(client) - asyncio.get_running_loop().time()


async def _update_after_backoff(client: Any, *args: Any) -> Any:
    now_s = asyncio.get_running_loop().time()
    paid_until_s = max(now_s, getattr(client, "_updates_paid_until_s", 0.0))
    client._updates_paid_until_s = paid_until_s + _get_backoff_s(client)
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
