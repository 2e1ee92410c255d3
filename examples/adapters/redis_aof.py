"""One Redis server that fsyncs its append-only file before it acknowledges a write."""

import json

import redis

start = (
    "redis-server --bind {host} --port {port} --dir {data} --save '' --appendonly yes --appendfsync always "
    "--aof-use-rdb-preamble {preamble}"
)
nodes = 1
settings = {"preamble": "yes"}
stress_settings = {"preamble": ["yes", "no"]}
admin_actions = ["rewrite"]


def connect(node):
    return redis.Redis(node.host, node.port, socket_timeout=2, retry=None)


def get(server, key):
    return json.loads(server.get(key) or "null")


def put(server, key, value):
    server.set(key, json.dumps(value))


def delete(server, key):
    server.delete(key)


def rewrite(server):
    """Rewrite the append-only file in the background."""
    server.bgrewriteaof()
