"""A former leader's OUT_OF_ORDER_SEQUENCE_NUMBER must not make a producer write a batch twice."""

import asyncio
from types import SimpleNamespace

import pytest
from aiokafka.protocol.produce import ProduceRequest

from chaos_harness.systems.clients.kafka.stale_leaders import StaleSequenceFilter

UNKNOWN, TIMED_OUT, OUT_OF_ORDER = -1, 7, 45


@pytest.mark.parametrize(
    ("first_attempt", "end_offset", "expected"),
    [(2, 1, UNKNOWN), (2, 2, OUT_OF_ORDER), (1, 1, OUT_OF_ORDER)],
    ids=["deposed", "has the records", "stored nowhere else"],
)
def test_a_rejected_retry_fails_only_at_a_former_leader(first_attempt, end_offset, expected):
    replies = iter([(0, 0, 0), (0, 0, 1), (0, TIMED_OUT, -1), (0, OUT_OF_ORDER, -1)])

    async def respond(node_id, request):
        answer = next(replies) if isinstance(request, ProduceRequest) else (0, 0, end_offset)
        return SimpleNamespace(topics=[("t", [answer])])

    async def produce():
        send = StaleSequenceFilter(SimpleNamespace(send=respond)).send
        for node_id, sequence in ((1, 0), (2, 1), (first_attempt, 2), (1, 2)):
            response = await send(node_id, ProduceRequest(None, -1, 0, [("t", [(0, sequence.to_bytes(57))])]))
        return response.topics

    assert asyncio.run(produce()) == [("t", [(0, expected, -1)])]
