"""The protocol of PostgreSQL."""
