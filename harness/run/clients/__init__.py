"""The workers that run the clients of a workload, and the log of their latest attempts."""
