"""Checks of the requests that no workload sends, on a cluster that has recovered from its faults."""
