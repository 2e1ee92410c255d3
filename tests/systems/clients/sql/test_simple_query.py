"""The connection of the protocol `postgres`, against a scripted server."""

import asyncio

from chaos_harness.harness.clusters.client_tasks import ClientLoop, TaskHost
from chaos_harness.systems.clients.postgres.any_server import PostgresProtocol

LOGGED_IN = b"R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I"
"""The messages AuthenticationOk and ReadyForQuery."""


def test_killing_a_client_closes_its_idle_connection():
    async def scenario():
        ended = asyncio.Event()

        async def serve(reader, writer):
            writer.write(LOGGED_IN)
            await reader.read()
            writer.close()
            ended.set()

        protocol, host = PostgresProtocol(), TaskHost("client-0")
        async with await asyncio.start_server(serve, "127.0.0.1") as server:
            address = server.sockets[0].getsockname()
            connection = await host.spawn(protocol.open(address, protocol.fill_settings({})))
            try:
                assert not ended.is_set()
                await host.kill()
                assert await asyncio.wait_for(ended.wait(), 30)
            finally:
                connection.close()

    with asyncio.Runner(loop_factory=ClientLoop) as runner:
        runner.run(scenario())
