"""Adds members to a set for two seconds, and notes each one that Redis has acknowledged."""

import os
import socket
import time
import uuid
from pathlib import Path

# Each instance of the project starts without data, so it has its own file.
ACKNOWLEDGED = Path(__file__).with_name("acknowledged") / os.environ.get("COMPOSE_PROJECT_NAME", "default")


def test_writes_are_acknowledged():
    ACKNOWLEDGED.parent.mkdir(exist_ok=True)
    address = ("127.0.0.1", int(os.environ.get("REDIS_PORT", "6390")))
    with socket.create_connection(address, timeout=2) as redis, ACKNOWLEDGED.open("a") as acknowledged:
        responses = redis.makefile("rb")
        for _ in range(100):
            member = uuid.uuid4().hex
            redis.sendall(f"SADD members {member}\r\n".encode())
            assert responses.readline() == b":1\r\n"
            print(member, file=acknowledged, flush=True)
            time.sleep(0.02)
