"""A young Kafka broker in memory: small_broker.py HOST PORT ADVERTISED [DEFECT].

It gives each topic one partition, and has neither idempotence, groups nor transactions. With the defect
`first-record`, it stores only the first record of a batch.
"""

import asyncio
import contextlib
import struct
import sys
from io import BytesIO

from aiokafka.protocol import admin, fetch, metadata, offset, produce
from aiokafka.record.default_records import DefaultRecordBatch, DefaultRecordBatchBuilder

host, port, advertised, *defects = sys.argv[1:]
UNKNOWN_TOPIC, OUT_OF_RANGE, EARLIEST = 3, 1, -2
logs = {}
"""The records of each topic, each in a batch of its own."""


def list_versions(request):
    return 0, [(key, kind.API_VERSION, kind.API_VERSION) for key, (kind, _) in HANDLERS.items()]


def describe(request):
    name, _, number = advertised.partition(":")
    topics = [
        (0, topic, False, [(0, 0, 1, [1], [1])]) if topic in logs else (UNKNOWN_TOPIC, topic, False, [])
        for topic in (logs if request.topics is None else request.topics)
    ]
    return [(1, name, int(number), None)], 1, topics


def create(request):
    for topic, *_ in request.create_topic_requests:
        logs.setdefault(topic, [])
    return 0, [(topic, 0, None) for topic, *_ in request.create_topic_requests]


def append(log, batch):
    first = len(log)
    for record in list(DefaultRecordBatch(batch))[: 1 if "first-record" in defects else None]:
        builder = DefaultRecordBatchBuilder(2, 0, False, -1, -1, -1, len(batch))
        builder.append(0, record.timestamp, record.key, record.value, record.headers)
        log.append(struct.pack(">q", len(log)) + bytes(builder.build())[8:])
    return first


def store(request):
    return [(topic, [(0, 0, append(logs[topic], batch), -1)]) for topic, [(_, batch)] in request.topics], 0


def read(request):
    def read_log(log, start):
        return 0, OUT_OF_RANGE * (start > len(log)), len(log), len(log), [], b"".join(log[start : start + 99])

    return 0, [(topic, [read_log(logs[topic], start)]) for topic, [(_, start, _)] in request.topics]


def find_offsets(request):
    ends = ((topic, 0 if time == EARLIEST else len(logs[topic])) for topic, [(_, time)] in request.topics)
    return 0, [(topic, [(0, 0, -1, end)]) for topic, end in ends]


HANDLERS = {
    kind.API_KEY: (kind, handle)
    for kind, handle in (
        (admin.ApiVersionRequest_v0, list_versions),
        (metadata.MetadataRequest_v1, describe),
        (admin.CreateTopicsRequest_v2, create),
        (produce.ProduceRequest_v3, store),
        (fetch.FetchRequest_v4, read),
        (offset.OffsetRequest_v2, find_offsets),
    )
}


async def serve(reader, writer):
    with contextlib.suppress(asyncio.IncompleteReadError, ConnectionError), contextlib.closing(writer):
        while True:
            data = BytesIO(await reader.readexactly(int.from_bytes(await reader.readexactly(4))))
            key, _, correlation, client_length = struct.unpack(">hhih", data.read(10))
            data.read(max(0, client_length))
            kind, handle = HANDLERS[key]
            await asyncio.sleep(0.02 * (handle is read))
            body = kind.RESPONSE_TYPE(*handle(kind.decode(data))).encode()
            writer.write(struct.pack(">ii", len(body) + 4, correlation) + body)


async def main():
    await (await asyncio.start_server(serve, host, int(port))).serve_forever()


asyncio.run(main())
