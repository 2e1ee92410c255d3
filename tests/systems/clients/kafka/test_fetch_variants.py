"""The consumer on brokers whose responses to Fetch and ListOffsets differ from those of Apache Kafka."""

import pytest
from aiokafka.conn import AIOKafkaConnection
from aiokafka.consumer import fetcher
from aiokafka.protocol.fetch import FetchRequest
from aiokafka.protocol.offset import OffsetRequest

from chaos_harness.harness.api.capabilities import TopicPartition

from .simulated import simulate

pytestmark = pytest.mark.long
PARTITION = TopicPartition("input", 0)


def alter_broker(monkeypatch, alter_fetched):
    """Make ListOffsets ignore the isolation level, and change each partition of a fetch response."""
    send = AIOKafkaConnection.send

    async def send_altered(self, request, expect_response=True):
        if isinstance(request, OffsetRequest):
            request._isolation_level = 0
        response = await send(self, request, expect_response)
        if isinstance(request, FetchRequest):
            for _, parts in response.topics:
                parts[:] = map(alter_fetched, parts)
        return response

    monkeypatch.setattr(AIOKafkaConnection, "send", send_altered)


def read_with_open_transaction(*, verifies=True):
    """Return the end offset and the position in a log of a record, its marker and an uncommitted record."""

    async def work(log):
        log.verifies_end_offsets = verifies
        producer = log.producer(transactional_id="t")
        await producer.start()
        await producer.begin()
        await producer.send("input", b"committed", partition=0)
        await producer.commit()
        await producer.begin()
        await producer.send("input", b"open", partition=0)
        consumer = await log.consumer(isolation="read_committed")
        await consumer.assign([PARTITION])
        for _ in range(3):
            await consumer.poll(timeout_ms=600)
        found = (await consumer.end_offsets([PARTITION]))[PARTITION], await consumer.position(PARTITION)
        await consumer.close()
        await producer.close()
        return found

    return simulate(lambda simulated: simulated.on("k1", work(simulated.log())))


@pytest.mark.parametrize(("verifies", "end"), [(True, 2), (False, 3)])
def test_end_offset_stops_at_an_open_transaction(monkeypatch, verifies, end):
    alter_broker(monkeypatch, lambda part: part)
    assert read_with_open_transaction(verifies=verifies) == (end, 2)


@pytest.mark.parametrize("stable", [-1, 0])
def test_constant_stable_offset_hides_nothing(monkeypatch, stable):
    alter_broker(monkeypatch, lambda part: (*part[:3], stable, *part[4:]))
    assert read_with_open_transaction() == (3, 2)


def test_null_records_skip_no_offset(monkeypatch):
    alter_broker(monkeypatch, lambda part: (*part[:-1], part[-1] or None))
    # What aiokafka's extension makes of None depends on the build of Python, so reject it on every build.
    parse = fetcher.MemoryRecords
    monkeypatch.setattr(fetcher, "MemoryRecords", lambda data: parse(bytes(data)))
    assert read_with_open_transaction() == (2, 2)
