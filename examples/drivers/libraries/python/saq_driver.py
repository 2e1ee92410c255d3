"""A driver for SAQ on Redis."""

import asyncio
import functools

from jobs import report, serve
from saq import Queue, Worker


async def handle(context, message):
    await asyncio.wrap_future(report(context["job"].queue.name, message))


class Client:
    def __init__(self, node, lease_s):
        url = f"redis://{node['host']}:{node['port']}"
        self.get_queue = functools.cache(lambda name: Queue.from_url(url, name=name))
        self.lease_s = lease_s

    async def send(self, queue, message):
        await self.get_queue(queue).enqueue("handle", message=message, timeout=self.lease_s, retries=1000)

    async def work(self, queue):
        functions = [("handle", handle)]
        await Worker(self.get_queue(queue), functions, concurrency=2, timers={"sweep": self.lease_s}).start()


serve("saq", Client)
