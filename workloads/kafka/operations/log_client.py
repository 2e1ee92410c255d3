"""The client of the Kafka workloads, which passes each operation (such as `send` or `poll`) to the
component that implements it.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from typing import Protocol

from ....harness.api.workload import Completion, Invocation

Handler = Callable[[Invocation], Awaitable[Completion]]


class Part(Protocol):
    async def close(self) -> None: ...


class LogClient:
    """A client that dispatches each operation to the handler registered for the operation's name (its `f`
    field).

    Each component connects on first use, so a process in the final phase only depends on the connections that
    it needs.
    """

    def __init__(self, handlers: Mapping[str, Handler], parts: tuple[Part, ...]) -> None:
        self._handlers = dict(handlers)
        self._parts = parts
        self.node: str | None = None
        """The broker that served the last operation, if its component knows of a single one."""

    async def open(self) -> None:
        return None

    async def invoke(self, op: Invocation) -> Completion:
        handler = self._handlers[op.f]
        try:
            return await handler(op)
        finally:
            self.node = getattr(getattr(handler, "__self__", None), "node", None)

    async def close(self) -> None:
        for part in self._parts:
            await part.close()
