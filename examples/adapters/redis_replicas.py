"""Redis with a fixed primary. With `--set appendonly=no`, a restart loses the data of all nodes."""

protocol = "redis"
failover = False
settings = {"appendonly": "yes"}


def start(node):
    command = "redis-server --bind {host} --port {port} --appendonly {appendonly} --repl-diskless-sync no"
    return command if node.id == 1 else f"{command} --replicaof {node.members['n1'].replace(':', ' ')}"
