"""Inserts unique values through each node in turn. No request is ever sent twice."""

import json
import os
import uuid
from urllib.request import Request, urlopen

PORTS = [os.environ.get(f"NODE{node}_PORT", f"401{node}") for node in (1, 2, 3)]


def execute(port, *statement):
    url = f"http://127.0.0.1:{port}/db/execute"
    request = Request(url, json.dumps([statement]).encode(), {"Content-Type": "application/json"})
    with urlopen(request, timeout=10) as response:
        [result] = json.load(response)["results"]
    assert "error" not in result
    return result


def test_each_node_accepts_inserts():
    execute(PORTS[0], "CREATE TABLE IF NOT EXISTS events (id INTEGER PRIMARY KEY, value TEXT)")
    for port in PORTS * 50:
        result = execute(port, "INSERT INTO events (value) VALUES (?)", f"{port}-{uuid.uuid4().hex}")
        assert result["rows_affected"] == 1
