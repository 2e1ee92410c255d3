"""Derives the loss, the outages and the latency of a run from its history. See docs/reference/measures.md."""
