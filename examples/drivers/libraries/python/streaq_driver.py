"""A driver for streaQ. With the argument `chain`, each job depends on a task that takes 0.2 seconds."""

import asyncio
import sys

from jobs import report, serve
from streaq import Worker


class Client:
    def __init__(self, node, lease_s):
        self.url, self.lease_s = f"redis://{node['host']}:{node['port']}", lease_s

    def create_worker(self, queue):
        worker = Worker(
            self.url, queue_name=queue, concurrency=4, idle_timeout=self.lease_s, handle_signals=False
        )

        @worker.task(name="prepare", max_tries=None)
        async def prepare(message):
            await asyncio.sleep(0.2)
            return message

        @worker.task(name="handle", max_tries=None)
        async def handle(message):
            await asyncio.wrap_future(report(queue, message))

        return worker, prepare, handle

    async def send(self, queue, message):
        worker, prepare, handle = self.create_worker(queue)
        async with worker:
            await (prepare.enqueue(message).then(handle) if "chain" in sys.argv else handle.enqueue(message))

    async def work(self, queue):
        await self.create_worker(queue)[0].run_async()


serve("streaq", Client)
