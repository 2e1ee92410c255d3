"""The driver for confluent-kafka's share consumer. A queue is a topic, and a group of the same name."""

from importlib.metadata import version

from confluent_kafka import KafkaException, Producer, ShareConsumer
from protocol import Rejected, serve

POLL_S = 0.05
TIMEOUT_S = 5.0
INVALID_RECORD_STATE = 121


class Driver:
    def hello(self, **_):
        declaration = {"protocol": 1, "capabilities": ["messages", "acknowledgements"]}
        return declaration | {"library": "confluent-kafka", "version": version("confluent-kafka")}

    def open(self, nodes, client, **_):
        brokers = ",".join(f"{node['host']}:{node['port']}" for node in nodes if node["role"] == "broker")
        self.config = {"bootstrap.servers": brokers, "client.id": client}
        options = {"enable.idempotence": True, "linger.ms": 0, "message.timeout.ms": int(TIMEOUT_S * 1000)}
        self.producer = Producer(self.config | options)
        self.consumers = {}
        self.fetched = {}

    def send(self, queue, message):
        outcomes = []
        self.producer.produce(queue, message.encode(), on_delivery=lambda error, _: outcomes.append(error))
        self.producer.flush()
        if outcomes[0] is not None:
            raise KafkaException(outcomes[0])

    def receive(self, queue):
        if queue not in self.consumers:
            options = {"group.id": queue, "share.acknowledgement.mode": "explicit", "max.poll.records": 1}
            self.consumers[queue] = ShareConsumer(self.config | options)
            self.consumers[queue].subscribe([queue])
        if not self.fetched.get(queue):
            self.fetched[queue] = [each for each in self.consumers[queue].poll(POLL_S) if not each.error()]
        if not self.fetched[queue]:
            return None
        record = self.fetched[queue].pop(0)
        return {"message": record.value().decode(), "receipt": [record.partition(), record.offset()]}

    def ack(self, queue, receipt):
        consumer = self.consumers[queue]
        consumer.acknowledge_offset(queue, *receipt)
        [error] = consumer.commit_sync(TIMEOUT_S).values()
        if error is not None:
            raise Rejected(error) if error.args[0].code() == INVALID_RECORD_STATE else error


serve(Driver())
