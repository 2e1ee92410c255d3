"""The driver for confluent-kafka, which wraps librdkafka."""

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from protocol import Rejected, declare, pace, polled, report, serve

RENAMED = {
    "fetch.max.wait.ms": "fetch.wait.max.ms",
    "metadata.max.age.ms": "topic.metadata.refresh.interval.ms",
}
# The nearest values that librdkafka has.
VALUES = {
    ("auto.offset.reset", "none"): "error",
    ("partition.assignment.strategy", "sticky"): "cooperative-sticky",
}
CLASSIC_ONLY = ("session.timeout.ms", "heartbeat.interval.ms", "partition.assignment.strategy")


def rename(config):
    dropped = CLASSIC_ONLY if config.get("group.protocol") == "consumer" else ()
    return {
        RENAMED.get(name, name): VALUES.get((name, value), value)
        for name, value in config.items()
        if name not in dropped
    }


def to_partitions(offsets):
    return [TopicPartition(o["topic"], o["partition"], o["offset"]) for o in offsets]


class Driver:
    def __init__(self):
        self.clients, self.by_group, self.members = {}, {}, set()

    def hello(self, **_):
        return declare(
            "confluent-kafka",
            lacks={"ordering": "its manual says that retries may reorder without idempotence"},
        )

    def open(self, **_):
        pass

    def open_producer(self, producer, config):
        if "transactional.id" in config:
            del config["delivery.timeout.ms"]  # It must not exceed the transaction's timeout.
        self.clients[producer] = client = Producer(rename(config))
        if "transactional.id" in config:
            client.init_transactions()

    def produce(self, producer, records, interval_ms):
        client, outcomes = self.clients[producer], [None] * len(records)
        for at, record in enumerate(pace(records, interval_ms)):

            def on_delivery(error, message, at=at):
                sent = {"type": "ok", "partition": message.partition(), "offset": message.offset()}
                outcomes[at] = {"type": "info", "error": str(error)} if error else sent

            partition = -1 if record["partition"] is None else record["partition"]
            client.produce(
                record["topic"],
                record["value"],
                record["key"],
                partition,
                on_delivery=on_delivery,
                headers=[tuple(header) for header in record["headers"]],
            )
        client.flush()
        return outcomes

    def close_producer(self, producer):
        del self.clients[producer]

    def begin_transaction(self, producer):
        self.clients[producer].begin_transaction()

    def send_offsets(self, producer, consumer, group, offsets):
        member = self.by_group[group] if consumer is None else self.clients[consumer]
        self.clients[producer].send_offsets_to_transaction(
            to_partitions(offsets), member.consumer_group_metadata()
        )

    def commit_transaction(self, producer):
        try:
            self.clients[producer].commit_transaction()
        except KafkaException as error:
            if error.args[0].txn_requires_abort():
                raise Rejected(error) from None
            raise

    def abort_transaction(self, producer):
        self.clients[producer].abort_transaction()

    def open_consumer(self, consumer, config):
        config["socket.timeout.ms"] = config.pop("request.timeout.ms")
        config = {"group.id": "unused", **rename(config), "enable.auto.commit": False}
        self.clients[consumer] = self.by_group[config["group.id"]] = Consumer(config)

    def assign(self, consumer, offsets):
        self.clients[consumer].assign(to_partitions(offsets))

    def subscribe(self, consumer, topics):
        self.members.add(consumer)
        self.clients[consumer].subscribe(
            topics,
            on_assign=lambda _, partitions: report("assigned", consumer, partitions),
            on_revoke=lambda _, partitions: report("revoked", consumer, partitions),
        )

    def poll(self, consumer, timeout_ms, max_records):
        # A member takes one message, because a rebalance during a batch would leave revoked records in it.
        messages, limit = [], 1 if consumer in self.members else max_records
        while len(messages) < limit:
            message = self.clients[consumer].poll(0 if messages else timeout_ms / 1000)
            if message is None:
                break
            if message.error():
                raise KafkaException(message.error())
            messages.append(message)
        return [polled(m.topic(), m.partition(), m.offset(), m.key(), m.value()) for m in messages]

    def seek(self, consumer, offsets):
        for partition in to_partitions(offsets):
            self.clients[consumer].seek(partition)

    def commit_offsets(self, consumer, offsets):
        for partition in self.clients[consumer].commit(offsets=to_partitions(offsets), asynchronous=False):
            if partition.error:
                raise KafkaException(partition.error)

    def close_consumer(self, consumer):
        self.clients.pop(consumer).close()


if __name__ == "__main__":
    serve(Driver())
