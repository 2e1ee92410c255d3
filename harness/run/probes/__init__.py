"""The probes of a run: steady writes and reads beside the workload, from which its outages are measured."""
