"""An at-least-once loop on kafka-python: offsets are committed after all replicas have the invoices."""

import json
import logging
import os

from kafka import KafkaConsumer, KafkaProducer
from kafka.errors import KafkaError

SERVERS = os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(",")

consumer = KafkaConsumer(
    "orders",
    bootstrap_servers=SERVERS,
    group_id="billing",
    auto_offset_reset="earliest",
    enable_auto_commit=False,
    session_timeout_ms=6_000,
    heartbeat_interval_ms=1_000,
    max_poll_records=20,
)
producer = KafkaProducer(
    bootstrap_servers=SERVERS, acks="all", retries=1_000, max_in_flight_requests_per_connection=1
)
while True:
    records = [record for batch in consumer.poll(300).values() for record in batch]
    invoices = [(record.key, json.dumps({"order": json.loads(record.value)["id"]})) for record in records]
    for sent in [producer.send("invoices", key=key, value=value.encode()) for key, value in invoices]:
        sent.get()
    if records:
        try:
            consumer.commit()
        except KafkaError:
            logging.exception("the commit failed")
