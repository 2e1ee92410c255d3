"""A driver for Taskiq with the Redis stream broker."""

import asyncio

from jobs import report, serve
from taskiq.api import run_receiver_task
from taskiq_redis import RedisStreamBroker


async def handle(queue, message):
    await asyncio.wrap_future(report(queue, message))


class Client:
    def __init__(self, node, lease_s):
        self.url, self.lease_s = f"redis://{node['host']}:{node['port']}", lease_s
        self.tasks = {}

    async def get_task(self, queue):
        if queue not in self.tasks:
            timeouts = {"idle_timeout": self.lease_s * 1000, "unacknowledged_lock_timeout": self.lease_s}
            broker = RedisStreamBroker(self.url, queue, consumer_id="0", **timeouts)
            await broker.startup()
            self.tasks[queue] = broker.register_task(handle, "handle")
        return self.tasks[queue]

    async def send(self, queue, message):
        await (await self.get_task(queue)).kiq(queue, message)

    async def work(self, queue):
        await run_receiver_task((await self.get_task(queue)).broker)


serve("taskiq-redis", Client)
