"""Kafka's messages on the wire: framing, encoding, outgoing connections and faults at requests."""
