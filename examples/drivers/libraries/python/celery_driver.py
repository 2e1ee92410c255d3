"""A driver for Celery on Redis, with late acknowledgements and the thread pool."""

from celery import Celery
from jobs import report, serve


class Client:
    def __init__(self, node, lease_s):
        self.app = Celery(broker=f"redis://{node['host']}:{node['port']}")
        self.app.conf.update(
            task_acks_late=True,
            task_reject_on_worker_lost=True,
            broker_connection_max_retries=None,
            broker_transport_options={"visibility_timeout": lease_s},
        )

        @self.app.task(name="handle")
        def handle(queue, message):
            report(queue, message).result()

    def send(self, queue, message):
        self.app.send_task("handle", (queue, message), queue=queue)

    def work(self, queue):
        options = {"without_mingle": True, "without_gossip": True, "without_heartbeat": True}
        self.app.WorkController(pool_cls="threads", concurrency=2, queues=[queue], **options).start()


serve("celery", Client)
