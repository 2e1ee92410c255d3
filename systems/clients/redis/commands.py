"""The workloads' operations as single commands, for any way of choosing the node."""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import Any

from msgspec import json

from ....harness.api.capabilities import Read
from ..values import decode_value


def decode_register(reply: Any) -> Any:
    """Decode a reply to GET. No value is empty, and some servers reply with an empty string for nil."""
    return None if reply in (None, "") else decode_value(str(reply))


def require_list(command: str, reply: Any) -> list[str]:
    if not isinstance(reply, list | None):
        raise ConnectionError(f"{command} returned {reply!r}")
    return [str(each) for each in reply or ()]


class Commands(ABC):
    @abstractmethod
    async def read(self, *words: str | int) -> Any: ...

    @abstractmethod
    async def write(self, *words: str | bytes | int) -> Any: ...


class KeyValueCommands(Commands):
    async def get(self, key: str) -> Read:
        return Read(decode_register(await self.read("GET", key)))

    async def put(self, key: str, value: Any) -> Any:
        await self.write("SET", key, json.encode(value))

    async def delete(self, key: str) -> None:
        await self.write("DEL", key)


class CounterCommands(Commands):
    async def add(self, key: str, delta: int) -> None:
        await self.write("INCRBY", key, delta)

    async def value(self, key: str) -> int:
        return int(await self.read("GET", key) or 0)


class SetCommands(Commands):
    async def add(self, key: str, element: str) -> None:
        await self.write("SADD", key, element)

    async def remove(self, key: str, element: str) -> None:
        await self.write("SREM", key, element)

    async def members(self, key: str) -> list[str]:
        return sorted(require_list("SMEMBERS", await self.read("SMEMBERS", key)))
