"""The driver for confluent-kafka with one deliberate bug, which is named after the guarantee that it breaks."""

import sys
import time
import uuid
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[2] / "examples/drivers/kafka/python"))

from confluent_driver import Driver
from protocol import serve

BUG = sys.argv[1]


class Broken(Driver):
    stuck, failure, last_read = False, None, None

    def open_producer(self, producer, config):
        if BUG == "acks":
            config["acks"] = "1"
        elif BUG == "idempotence":
            config["enable.idempotence"] = "false"
        elif BUG == "fencing" and "transactional.id" in config:
            config["transactional.id"] += uuid.uuid4().hex
        super().open_producer(producer, config)

    def produce(self, producer, records, interval_ms):
        outcomes = super().produce(producer, records, interval_ms)
        if BUG in ("recovery", "transaction-recovery"):
            self.failure = self.failure or next((each for each in outcomes if each["type"] != "ok"), None)
            return [self.failure or outcome for outcome in outcomes]
        return [outcome | {"type": "ok"} for outcome in outcomes] if BUG == "failures" else outcomes

    def abort_transaction(self, producer):
        (super().commit_transaction if BUG == "atomicity" else super().abort_transaction)(producer)

    def open_consumer(self, consumer, config):
        if BUG == "read-committed":
            config["isolation.level"] = "read_uncommitted"
        elif BUG == "group-recovery":
            config["error_cb"] = self.give_up
        super().open_consumer(consumer, config)

    def give_up(self, error):
        self.stuck = True

    def poll(self, consumer, timeout_ms, max_records):
        records = super().poll(consumer, timeout_ms, max_records)
        if BUG == "failover" and records:
            # Gives up after the silence of a leader election.
            self.stuck |= self.last_read is not None and time.monotonic() - self.last_read > 2
            self.last_read = time.monotonic()
        return [] if self.stuck else records

    def commit_offsets(self, consumer, offsets):
        # The offset of the last record, where that of the next one is required.
        shift = BUG == "rebalances"
        super().commit_offsets(consumer, [o | {"offset": o["offset"] - shift} for o in offsets])


serve(Broken())
