"""Sorts the operations of a history into reads and writes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from ..api.history.ops import Operation
from ..api.probes import Wait

READ: Final = "read"
WRITE: Final = "write"
POLL: Final = "poll"
"""A request for new records. It may succeed without any, and without reaching a server."""
KINDS: Mapping[str, str] = (
    dict.fromkeys(("read", "get", "scan", "view"), READ)
    | dict.fromkeys(("write", "put", "add", "remove", "delete", "cas", "batch", "append"), WRITE)
    | dict.fromkeys(("send", "enqueue", "txn", "transfer", "acquire"), WRITE)
    | dict.fromkeys(("poll", "consume", "sink", "dequeue", "receive", "watch"), POLL)
)
PLAIN_PLANS: Final = (None, "commit", "work")
"""With any other plan, the workload itself aborts the operation, or crashes or stalls its client."""


class Request(NamedTuple):
    name: str
    kind: str
    wait: Wait


def list_requests(operations: Iterable[Operation], end: int, kinds: Mapping[str, str]) -> Iterator[Request]:
    """Yield the reads and writes that began before `end`, except those that the workload disturbs."""
    for operation in operations:
        invoke, done = operation.invoke, operation.completion
        name, kind = invoke.f, kinds.get(invoke.f)
        if name == "txn":
            kind = _classify_transaction(invoke.value)
            name = "read-only txn" if kind == READ else name
        if kind not in (READ, WRITE) or invoke.time >= end or invoke.extra.get("plan") not in PLAIN_PLANS:
            continue
        wait = Wait(get_partition(operation), invoke.time)
        if done is not None and done.type == "ok":
            if is_transfer(done.value) and not done.value["inputs"]:
                continue  # It has only polled.
            wait.done = done.time
        elif done is not None and done.type == "fail":
            wait.withdrawn = done.time
        yield Request(name, kind, wait)


def get_partition(operation: Operation) -> str:
    """Return the partition to which a record was sent, or an empty string."""
    invoke = operation.invoke
    if invoke.f == "send" and invoke.key is not None:
        return str(invoke.key)
    return str(invoke.extra.get("partition", ""))


def is_transfer(value: Any) -> bool:
    """Return True for the result of a pipeline's turn."""
    return isinstance(value, dict) and "inputs" in value


def _classify_transaction(steps: Any) -> str | None:
    if not isinstance(steps, list | tuple):
        return WRITE
    names = {str(step[0]) for step in steps if isinstance(step, list | tuple) and step}
    if names == {"poll"}:
        return None
    return READ if names == {"r"} else WRITE
