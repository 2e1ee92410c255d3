"""The server side of the Kafka protocol."""
