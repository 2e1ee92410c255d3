"""Gives each fetch its own size limits, so that responses end at every kind of boundary."""

from __future__ import annotations

import random
import struct
from typing import Any

from aiokafka.protocol.fetch import FetchRequest

from ....harness.api.log_records import draw_fetch_limit

_BATCH_HEADER = struct.Struct("!qi")


def vary_fetch_limits(client: Any, rng: random.Random) -> None:
    send = client.send

    async def send_with_limits(node_id: int, request: Any, **options: Any) -> Any:
        if not isinstance(request, FetchRequest):
            return await send(node_id, request, **options)
        request._max_bytes = draw_fetch_limit(rng, request._max_bytes)
        for _, wanted in request.topics:
            wanted[:] = [(index, offset, draw_fetch_limit(rng, limit)) for index, offset, limit in wanted]
        response = await send(node_id, request, **options)
        # A broker may cut a batch at the limit. If no whole batch precedes it, aiokafka would skip an offset.
        for _, parts in response.topics:
            parts[:] = [part if _has_whole_batch(part[-1]) else (*part[:-1], b"") for part in parts]
        return response

    client.send = send_with_limits


def _has_whole_batch(data: bytes | None) -> bool:
    if data is None or len(data) < _BATCH_HEADER.size:
        return False
    return bool(len(data) >= _BATCH_HEADER.size + _BATCH_HEADER.unpack_from(data)[1])
