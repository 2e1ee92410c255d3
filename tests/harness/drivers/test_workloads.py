"""Each kind of workload through a driver that keeps its data in the test's own process."""

import asyncio
import itertools
import json
import random
from collections import defaultdict, deque
from unittest import mock

import pytest
import uvloop

from chaos_harness.harness.api import registry
from chaos_harness.harness.api.checker import CheckContext
from chaos_harness.harness.drivers import stores
from chaos_harness.harness.drivers.conversation import Conversation
from chaos_harness.harness.drivers.pool import Pool, Session
from tests.workloads.small_runner import SmallRunner


class Server:
    """The data of all drivers. If it is `forgetful`, it acknowledges every fifth write without storing it."""

    config = {"final.timeout.ms": 5_000}  # noqa: RUF012
    capabilities = frozenset({"acknowledgements", "fencing", "watches", "watch-deletes"})

    def __init__(self, forgetful):
        self.keeps = itertools.cycle([True] * 4 + [not forgetful])
        self.items, self.queues = defaultdict(list), defaultdict(deque)
        self.holders, self.tokens = {}, itertools.count(1)
        self.changes, self.revision, self.watches = [], 0, {}

    def face(self, capability):
        session = Session(Pool("memory", {}), None, None)
        session.pool.spawn = lambda on_event, on_failure: Driver(self, on_event)
        return {**stores.CLIENTS, "watches": stores.WatchClient}[capability](session)

    def store(self, items, item):
        if next(self.keeps):
            items.append(item)


class Driver:
    alive = True

    def __init__(self, server, on_event):
        self.server, self.conversation = server, Conversation(self.receive, on_event)

    def write(self, message):
        asyncio.get_running_loop().call_soon(self.conversation.feed, f"{json.dumps(message)}\n".encode())

    def receive(self, line):
        request = json.loads(line)
        self.write({"id": request["id"], "type": "ok", **(self.respond(request, self.server) or {})})
        for (driver, number), position in self.server.watches.items():
            for change in self.server.changes[position:]:
                driver.write({"event": "change", "watch": number, **change})
            self.server.watches[driver, number] = len(self.server.changes)

    def respond(self, request, server):
        match request:
            case {"op": "hello"}:
                return {"value": {"protocol": 1, "capabilities": []}}
            case {"op": "increment", "key": key, "delta": item} | {"op": "add", "key": key, "element": item}:
                server.store(server.items[key], item)
            case {"op": "count", "key": key}:
                return {"value": sum(server.items[key])}
            case {"op": "members", "key": key}:
                return {"value": server.items[key]}
            case {"op": "append_record", "log": log, "value": value}:
                offset = len(server.items[log])
                server.store(server.items[log], value)
                return {"value": offset}
            case {"op": "read_records", "log": log, "offset": offset}:
                return {"value": list(enumerate(server.items[log]))[offset:]}
            case {"op": "send", "queue": queue, "message": message}:
                server.store(server.queues[queue], {"message": message, "receipt": [message]})
            case {"op": "receive", "queue": queue}:
                return {"value": server.queues[queue].popleft() if server.queues[queue] else None}
            case {"op": "ack", "receipt": [_]}:
                pass
            case {"op": "acquire", "lock": lock} if lock not in server.holders:
                token = next(server.tokens)
                server.holders |= {lock: token} if next(server.keeps) else {}
                return {"value": token}
            case {"op": "release", "lock": lock, "token": token} if server.holders.get(lock) == token:
                del server.holders[lock]
            case {"op": "use", "lock": lock, "token": token} if server.holders.get(lock) == token:
                pass
            case {"op": "acquire" | "release" | "use"}:
                return {"type": "fail", "error": "the lock has another holder"}
            case {"op": "put" | "delete", "key": key}:
                server.revision += 1
                server.store(
                    server.changes, {"revision": server.revision, "key": key, "value": request.get("value")}
                )
                return {"version": server.revision}
            case {"op": "watch", "watch": number, "start": start}:
                server.watches[self, number] = sum(change["revision"] < start for change in server.changes)
            case {"op": "unwatch", "watch": number}:
                server.watches.pop((self, number), None)
            case _:
                raise AssertionError(request)
        return None

    def kill(self):
        self.alive = False

    async def close(self, timeout_s):
        self.kill()


@pytest.mark.parametrize("forgetful", [False, True])
@pytest.mark.parametrize(
    ("name", "settings"),
    [
        ("counter", {}),
        ("set", {}),
        ("log", {}),
        ("messages", {"messages.abandoned.share": 0, "messages.redelivery.ms": 1_000}),
        ("lock", {"lock.abandoned.share": 0, "lock.oversleep.share": 0, "lock.names": 1}),
        ("watch", {}),
    ],
)
def test_workload_through_a_driver(name, settings, forgetful):
    workload = registry.load("workloads", name)
    runner = SmallRunner(workload, Server(forgetful), random.Random(0), **settings)
    with mock.patch("asyncio.sleep", runner.sleep):
        history = uvloop.run(runner.run(150))
    context = CheckContext(workload=name, config=runner.test.config)
    result = registry.load("checkers", workload.checkers[0]).check(history, context)
    assert result.verdict == ("invalid" if forgetful else "valid"), result
