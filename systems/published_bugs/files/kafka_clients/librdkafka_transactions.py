"""Writes invoices and offsets in one transaction, and exits on any error.

With the argument `resume`, it resumes its partitions after each transaction, although none is paused.
"""

import faulthandler
import json
import os
import sys

from confluent_kafka import Consumer, Producer, TopicPartition

SERVERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
GROUP = {"group.id": "billing", "session.timeout.ms": 6_000, "heartbeat.interval.ms": 1_000}
TRANSACTIONS = {"transactional.id": f"billing-{os.environ['INSTANCE']}", "transaction.timeout.ms": 10_000}

consumer = Consumer(SERVERS | GROUP | {"auto.offset.reset": "earliest", "enable.auto.commit": False})
producer = Producer(SERVERS | TRANSACTIONS)
producer.init_transactions()
batch = []
consumer.subscribe(["orders"], on_revoke=lambda *_: batch.clear(), on_lost=lambda *_: batch.clear())
while True:
    while len(batch) < 30 and (record := consumer.poll(0.05)) is not None:
        if not record.error():
            batch.append(record)
    if not batch:
        continue
    producer.begin_transaction()
    for record in batch:
        invoice = {"order": json.loads(record.value())["id"]}
        producer.produce("invoices", key=record.key(), value=json.dumps(invoice))
    ends = {record.partition(): record.offset() + 1 for record in batch}
    offsets = [TopicPartition("orders", partition, end) for partition, end in ends.items()]
    # Exit if the call hangs, as it can after a lost connection (librdkafka issues 5456 and 5511).
    faulthandler.dump_traceback_later(8, exit=True)
    producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata())
    faulthandler.cancel_dump_traceback_later()
    producer.commit_transaction()
    batch.clear()
    if "resume" in sys.argv:
        consumer.resume(consumer.assignment())
