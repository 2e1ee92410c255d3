"""The descriptions of Kafka's messages in the evidence of a stall."""

import asyncio
import random
import struct
from types import SimpleNamespace

import pytest
from aiokafka.coordinator.protocol import ConsumerProtocolMemberAssignment
from aiokafka.protocol.fetch import FetchRequest, FetchResponse_v4
from aiokafka.protocol.group import SyncGroupResponse_v1

from chaos_harness.harness.api.clients.exchanges import TRACER
from chaos_harness.systems.clients.kafka import exchanges
from chaos_harness.systems.clients.kafka.exchanges import Message
from chaos_harness.systems.clients.kafka.fetch_limits import vary_fetch_limits

BATCH = struct.pack("!qi", 7, 288) + b"x" * 288


def fetch():
    return FetchRequest(100, 1, 1000, 0, [("orders", [(2, 7, 200)])])


@pytest.mark.parametrize("version", [4, 11])
def test_a_fetch_shows_its_limit(version):
    text = str(Message(fetch().prepare({1: (version, version)})))
    assert "[orders/2 " in text
    assert "offset=7 max_bytes=200]" in text


@pytest.mark.parametrize(("size", "remark"), [(0, ""), (200, ", no complete batch"), (300, "")])
def test_a_cut_batch_is_shown_although_the_client_discards_it(size, remark):
    response = FetchResponse_v4(0, [("orders", [(2, 0, 9, 9, None, BATCH[:size])])])
    client = SimpleNamespace(send=lambda *_: asyncio.sleep(0, response))
    vary_fetch_limits(client, random.Random(0))
    received = asyncio.run(client.send(0, fetch()))
    assert bool(received.topics[0][1][0][-1]) == (size == len(BATCH))
    assert str(Message(response)).endswith(f"message_set=<{size} bytes{remark}>]")


@pytest.mark.parametrize(
    ("assigned", "shown"),
    [
        (b"", "assignment=[]"),
        ([], "assignment=[]"),
        ([("t", [0, 1])], "assignment=[t/0, t/1]"),
        (b"?", "member_assignment=<1 bytes>"),
    ],
)
def test_an_assignment_is_decoded(assigned, shown):
    if isinstance(assigned, list):
        assigned = ConsumerProtocolMemberAssignment(0, assigned, b"").encode()
    assert str(Message(SyncGroupResponse_v1(0, 0, assigned))) == f"error=NONE {shown}"


def test_a_login_is_not_traced(monkeypatch):
    monkeypatch.setattr(exchanges, "_send", lambda *_: None)
    connection = SimpleNamespace(_requests=[(1, SimpleNamespace(API_VERSION=1), None)])
    names = []
    token = TRACER.set(lambda request, _: names.append(request.name))
    for name in ("SaslAuthenticateRequest", "FetchRequest"):
        exchanges._send_and_trace(connection, type(name, (), {})())
    TRACER.reset(token)
    assert names == ["Fetch v1"]
