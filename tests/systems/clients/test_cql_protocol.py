"""The keyspace of the protocol `cql` on a server that rejects SimpleStrategy."""

import asyncio
from types import SimpleNamespace

from cassandra.protocol import ConfigurationException

from chaos_harness.systems.clients.cql.any_server import CqlProtocol
from chaos_harness.systems.clients.cql.client import CqlSession


def test_other_strategy_is_tried(monkeypatch):
    accepted = []

    async def query(session, text, **options):
        if "SimpleStrategy" in text:
            raise ConfigurationException(0x2300, "SimpleStrategy doesn't support tablet replication", None)
        accepted.append(text)
        return [["version"]]

    monkeypatch.setattr(CqlSession, "query", query)
    cluster = SimpleNamespace(members=("a",), address=lambda node, client: None)
    asyncio.run(
        CqlProtocol().check_health(cluster, {each.name: each.default for each in CqlProtocol.settings})
    )
    assert "NetworkTopologyStrategy" in accepted[-1]
