"""The driver for kafka-python."""

from kafka import ConsumerRebalanceListener, KafkaConsumer, KafkaProducer, OffsetAndMetadata, TopicPartition
from protocol import declare, describe, encode, pace, polled, report, serve, to_arguments


def to_offsets(offsets):
    return {
        TopicPartition(o["topic"], o["partition"]): OffsetAndMetadata(o["offset"], "", -1) for o in offsets
    }


class Listener(ConsumerRebalanceListener):
    def __init__(self, consumer):
        self.consumer = consumer

    def on_partitions_assigned(self, assigned):
        report("assigned", self.consumer, assigned)

    def on_partitions_revoked(self, revoked):
        report("revoked", self.consumer, revoked)


class Driver:
    def __init__(self):
        self.clients = {}

    def hello(self, **_):
        return declare("kafka-python")

    def open(self, **_):
        pass

    def open_producer(self, producer, config):
        self.clients[producer] = client = KafkaProducer(**to_arguments(config, KafkaProducer.DEFAULT_CONFIG))
        if "transactional.id" in config:
            client.init_transactions()

    def produce(self, producer, records, interval_ms):
        futures = [
            self.clients[producer].send(
                r["topic"],
                encode(r["value"]),
                encode(r["key"]),
                headers=[(name, encode(value)) for name, value in r["headers"]],
                partition=r["partition"],
            )
            for r in pace(records, interval_ms)
        ]
        outcomes = []
        for future in futures:
            try:
                sent = future.get()
                outcomes.append({"type": "ok", "partition": sent.partition, "offset": sent.offset})
            except Exception as error:
                outcomes.append(describe(error))
        return outcomes

    def close_producer(self, producer):
        self.clients.pop(producer).close(timeout=1)

    def begin_transaction(self, producer):
        self.clients[producer].begin_transaction()

    def send_offsets(self, producer, consumer, group, offsets):
        metadata = group if consumer is None else self.clients[consumer].group_metadata()
        self.clients[producer].send_offsets_to_transaction(to_offsets(offsets), metadata)

    def commit_transaction(self, producer):
        self.clients[producer].commit_transaction()

    def abort_transaction(self, producer):
        self.clients[producer].abort_transaction()

    def open_consumer(self, consumer, config):
        config.pop("partition.assignment.strategy", None)
        if "group.id" in config:
            del config["request.timeout.ms"]  # It must exceed the session's timeout.
        arguments = to_arguments(config, KafkaConsumer.DEFAULT_CONFIG)
        self.clients[consumer] = KafkaConsumer(**arguments, enable_auto_commit=False)

    def assign(self, consumer, offsets):
        self.clients[consumer].assign(list(to_offsets(offsets)))
        self.seek(consumer, offsets)

    def subscribe(self, consumer, topics):
        self.clients[consumer].subscribe(topics, listener=Listener(consumer))

    def poll(self, consumer, timeout_ms, max_records):
        batches = self.clients[consumer].poll(timeout_ms, max_records).values()
        return [polled(r.topic, r.partition, r.offset, r.key, r.value) for batch in batches for r in batch]

    def seek(self, consumer, offsets):
        for partition, target in to_offsets(offsets).items():
            self.clients[consumer].seek(partition, target.offset)

    def commit_offsets(self, consumer, offsets):
        self.clients[consumer].commit(to_offsets(offsets))

    def close_consumer(self, consumer):
        self.clients.pop(consumer).close()


if __name__ == "__main__":
    serve(Driver())
