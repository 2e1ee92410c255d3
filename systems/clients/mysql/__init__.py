"""The protocol of MySQL."""
