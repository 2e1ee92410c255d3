"""Reads the files of a Cassandra or ScyllaDB cluster and its clients."""
