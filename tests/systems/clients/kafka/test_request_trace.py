"""How the feature trials describe a request that fails."""

import asyncio
import struct

import pytest
from aiokafka.conn import create_conn
from aiokafka.errors import KafkaError
from aiokafka.protocol.metadata import MetadataRequest

from chaos_harness.systems.clients.kafka.request_trace import trace_failures

ONLY_METADATA_V1 = struct.pack("!hihhhi", 0, 1, 3, 1, 1, 0)


@pytest.mark.parametrize(("body", "words"), [(b"\0", "got a malformed response"), (None, "got no response")])
def test_malformed_response_is_not_called_missing(body, words):
    async def serve(reader, writer):
        for response in (ONLY_METADATA_V1, body):
            request = await reader.readexactly(int.from_bytes(await reader.readexactly(4)))
            if response is not None:
                writer.write(struct.pack("!i", len(response) + 4) + request[4:8] + response)
        writer.close()

    async def send():
        async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
            connection = await create_conn(*server.sockets[0].getsockname())
            with trace_failures() as failures, pytest.raises(KafkaError):
                await connection.send(MetadataRequest([]))
            return failures

    assert words in asyncio.run(send())["Metadata v1"]
