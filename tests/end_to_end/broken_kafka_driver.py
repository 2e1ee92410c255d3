"""The driver for confluent-kafka with the deliberate bugs in its arguments, each named after the guarantee
that it breaks.
"""

import sys
import time
import uuid
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[2] / "examples/drivers/kafka/python"))

from confluent_driver import Driver
from protocol import declare, serve

BUGS = sys.argv[1:]


class Broken(Driver):
    stuck, failure, leaders, config = False, None, None, ()

    def hello(self, **_):
        return declare("confluent-kafka")

    def open_producer(self, producer, config):
        self.config = dict(config)
        is_transactional, is_idempotent = "transactional.id" in config, config["enable.idempotence"] == "true"
        if is_idempotent:
            # With more, librdkafka itself duplicates records.
            config["max.in.flight.requests.per.connection"] = "1"
        if "acks" in BUGS and not is_idempotent:
            config["acks"] = "1"
        if "idempotence" in BUGS and not is_transactional:
            config["enable.idempotence"] = "false"
        if "fencing" in BUGS and is_transactional:
            config["transactional.id"] += uuid.uuid4().hex
        super().open_producer(producer, config)

    def produce(self, producer, records, interval_ms):
        # Without idempotence, librdkafka keeps the order only if it gets one record at a time.
        is_serial = "ordering" not in BUGS and self.config["enable.idempotence"] == "false"
        outcomes, started = [], time.monotonic()
        for batch in [[record] for record in records] if is_serial else [records]:
            outcomes += super().produce(producer, batch, interval_ms)
        if ("transaction-recovery" if "transactional.id" in self.config else "recovery") in BUGS:
            self.failure = self.failure or next((each for each in outcomes if each["type"] != "ok"), None)
            outcomes = [self.failure or outcome for outcome in outcomes]
            # Whether an outage makes a transaction's send time out or only wait is a matter of chance.
            if "transactional.id" in self.config and time.monotonic() - started > 4:
                self.failure = self.failure or {"type": "info", "error": "timed out"}
        if "failures" in BUGS:
            return [
                each | {"type": "ok"} if "TOO_LARGE" in each.get("error", "") else each for each in outcomes
            ]
        return outcomes

    def send_offsets(self, producer, consumer, group, offsets):
        if "group-fencing" in BUGS:
            # The metadata of a consumer that has not joined has no generation.
            if 0 not in self.clients:
                self.open_consumer(0, self.consumer_config)
            consumer = 0
        super().send_offsets(producer, consumer, group, offsets)

    def abort_transaction(self, producer):
        (super().commit_transaction if "atomicity" in BUGS else super().abort_transaction)(producer)

    def open_consumer(self, consumer, config):
        self.consumer_config = dict(config)
        if "read-committed" in BUGS:
            config["isolation.level"] = "read_uncommitted"
        if "group-recovery" in BUGS and "group.id" in config:
            config["error_cb"] = self.give_up
        super().open_consumer(consumer, config)

    def give_up(self, error):
        self.stuck = True

    def poll(self, consumer, timeout_ms, max_records):
        records = super().poll(consumer, timeout_ms, max_records)
        if "failover" in BUGS and records and consumer not in self.members:
            topic = self.clients[consumer].list_topics(records[0]["topic"]).topics[records[0]["topic"]]
            leaders = {number: partition.leader for number, partition in topic.partitions.items()}
            self.leaders = self.leaders or leaders
            self.stuck |= leaders != self.leaders
        return [] if self.stuck else records

    def commit_offsets(self, consumer, offsets):
        # The offset of the last record, where that of the next one is required.
        shift = "rebalances" in BUGS
        super().commit_offsets(consumer, [o | {"offset": o["offset"] - shift} for o in offsets])


serve(Broken())
