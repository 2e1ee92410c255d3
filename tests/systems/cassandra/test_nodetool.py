"""The port at which nodetool reaches a node."""

import socket
from types import SimpleNamespace

from chaos_harness.systems.cassandra.nodetool import NodetoolRunner
from chaos_harness.systems.cassandra.system import CassandraSystem


def choose_port(folder, uses):
    ports = {use: SimpleNamespace(listen=("127.0.0.1", 1)) for use in uses}
    file = SimpleNamespace(ports=ports, events=str(folder / "events.jsonl"), data=str(folder))
    return NodetoolRunner(file, ["nodetool"]).port


def test_jmx_port_is_one_that_the_backend_has_reserved(tmp_path):
    assert choose_port(tmp_path, CassandraSystem.node.ports) == 1


def test_subclass_that_declares_no_jmx_port_gets_a_free_one(tmp_path):
    port = choose_port(tmp_path, ["storage"])
    assert port != 1
    socket.create_server(("127.0.0.1", port)).close()
