"""The protocol of Redis (RESP)."""
