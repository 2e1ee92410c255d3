"""How the `messages` workload treats clients that crash."""

import asyncio
import random

from chaos_harness.harness.api.generators import Context
from chaos_harness.harness.api.workload import Invocation, ok
from chaos_harness.workloads.queues.drain import LEAST_SILENCE_MS, QueueDrainer, Unacknowledged
from chaos_harness.workloads.queues.messages import MessagesWorkload
from tests.workloads.memory_store import MemoryStore
from tests.workloads.small_runner import SmallRunner

CONTEXT = Context(0, 0, 1, 0.0, random.Random(0))


def complete(held, *names):
    for f in names:
        held.completed(CONTEXT, Invocation(f=f, key="q0", value="7"), ok("7"))


def test_successor_cannot_acknowledge():
    workload, rng = MessagesWorkload(), random.Random(0)
    client = workload.client(SmallRunner(workload, MemoryStore(rng), rng).test, 0, 6, "client-0")
    assert asyncio.run(client.invoke(Invocation(f="ack", key="q0", value="7"))).type == "fail"


def test_drain_waits_for_a_message_that_no_client_has_seen():
    complete(held := Unacknowledged(0.0), "enqueue")
    assert held.drain_idle_ms(30_000) == 30_000


def test_drain_does_not_wait_for_a_message_that_overtook_its_send():
    complete(held := Unacknowledged(0.0), "receive", "ack", "enqueue")
    assert held.drain_idle_ms(30_000) == LEAST_SILENCE_MS


def test_no_client_crashes_during_the_drain():
    complete(held := Unacknowledged(1.0), "enqueue", "receive")
    assert held.next(CONTEXT).extra == {"dies": True}
    assert QueueDrainer(["q0"], held, "receive", longest_ms=1, limit_ms=1).next(CONTEXT).extra == {}
