"""The protocol `etcd` against a server that has only the requests of Kubernetes, and returns short pages."""

import asyncio
from types import SimpleNamespace

import pytest

from chaos_harness import DefiniteFailure
from chaos_harness.harness.api.errors import UserError
from chaos_harness.harness.api.topology import Topology
from chaos_harness.systems.clients.etcd.any_server import EtcdProtocol
from chaos_harness.systems.clients.etcd.grpc_connection import GrpcError
from chaos_harness.systems.clients.etcd.kv_service import MESSAGES, KvService

CLUSTER = SimpleNamespace(members=("a",), topology=Topology(nodes=()), address=lambda node, client: None)
CONFIG = {each.name: each.default for each in EtcdProtocol.settings} | {"probe.timeout.ms": 60_000}


class Server:
    def __init__(self):
        self.keys = {}
        self.revision = 1
        self.failing = ""

    async def send(self, service, method, request):
        await asyncio.sleep(0)
        if method == self.failing or method not in ("Range", "Txn"):
            raise GrpcError(f"{method} failed")
        return MESSAGES[f"{method}Response"](**getattr(self, method.lower())(request))

    def range(self, request):
        end = request.range_end or request.key + b"\0"
        found = [self.keys[key] for key in sorted(self.keys) if request.key <= key < end]
        return {"kvs": found[:2], "more": len(found) > 2}

    def txn(self, request):
        [guard], [change] = request.compare, request.success
        assert guard.key.startswith(b"/registry/")
        assert len(request.failure) == bool(guard.mod_revision)
        if self.keys.get(guard.key, {}).get("mod_revision", 0) != guard.mod_revision:
            return {}
        self.revision += 1
        self.keys[guard.key] = {
            "key": guard.key,
            "value": change.request_put.value,
            "mod_revision": self.revision,
        }
        if change.HasField("request_delete_range"):
            del self.keys[guard.key]
        return {"succeeded": True, "header": {"revision": self.revision}}


@pytest.fixture(autouse=True)
def server(monkeypatch):
    server = Server()
    monkeypatch.setattr(KvService, "send", server.send)
    return server


def connect(capability="key-value"):
    return EtcdProtocol().client(capability, CLUSTER, "client-0", CONFIG | {"etcd.requests": "kubernetes"})


def test_subset_is_detected_once_the_server_works(server):
    protocol = EtcdProtocol()
    server.failing = "Txn"
    assert asyncio.run(protocol.check_health(CLUSTER, CONFIG))
    server.failing = ""
    assert asyncio.run(protocol.check_health(CLUSTER, CONFIG)) == ""
    wanted = frozenset({"key-value", "compare-and-set", "counters", "sets"})
    [missing] = [each for each in asyncio.run(protocol.try_features(CLUSTER, CONFIG, wanted)) if each.error]
    assert "Put failed" in missing.error
    assert not missing.capabilities & wanted
    with pytest.raises(UserError, match=r"etcd\.requests=kubernetes"):
        asyncio.run(protocol.try_features(CLUSTER, CONFIG | {"client.processes": 1}, wanted))


def test_only_one_of_two_racing_writes_succeeds():
    async def race():
        return await asyncio.gather(connect().put("k", 1), connect().put("k", 2), return_exceptions=True)

    revision, error = asyncio.run(race())
    assert isinstance(error, DefiniteFailure)
    assert asyncio.run(connect().get("k")) == (1, revision)
    assert not asyncio.run(connect().compare_and_set("k", 2, 3))
    asyncio.run(connect().delete("k"))
    assert asyncio.run(connect().compare_and_set("k", None, 3))


@pytest.mark.parametrize(("method", "outcome"), [("Range", DefiniteFailure), ("Txn", ConnectionError)])
def test_write_is_unknown_once_its_transaction_was_sent(server, method, outcome):
    server.failing = method
    for write in (connect().put("k", 1), connect().compare_and_set("k", None, 1)):
        with pytest.raises(outcome):
            asyncio.run(write)


def test_set_is_read_in_pages():
    client = connect("sets")
    for element in "abcde":
        asyncio.run(client.add("s", element))
    assert asyncio.run(client.members("s")) == list("abcde")
