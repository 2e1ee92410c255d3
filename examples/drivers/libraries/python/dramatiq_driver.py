"""A driver for Dramatiq on Redis."""

import functools
import threading

import dramatiq
from dramatiq.brokers.redis import RedisBroker
from jobs import report, serve


class Client:
    def __init__(self, node, lease_s):
        # Every fifth command looks for dead workers, so that their jobs return within the run.
        self.broker = RedisBroker(
            host=node["host"], port=node["port"], heartbeat_timeout=lease_s * 1000, maintenance_chance=200_000
        )
        self.get_actor = functools.cache(self.create_actor)

    def create_actor(self, queue):
        def handle(message):
            report(queue, message).result()

        return dramatiq.actor(handle, actor_name=queue, queue_name=queue, broker=self.broker)

    def send(self, queue, message):
        self.get_actor(queue).send(message)

    def work(self, queue):
        self.get_actor(queue)
        dramatiq.Worker(self.broker, queues={queue}, worker_threads=2).start()
        threading.Event().wait()


serve("dramatiq", Client)
