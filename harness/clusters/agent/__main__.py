"""Entry point of the agent. Its arguments are `host DIRECTORY RUN [sudo]` or `container DIRECTORY RUN`.

End of input means that the harness has exited, so the agent undoes all faults and stops the node. An agent on
a host does the same if it receives no request for a while.
"""

import asyncio
import contextlib
import os
import signal
import subprocess
import sys
from collections.abc import Awaitable, Callable, Coroutine
from pathlib import Path
from typing import Any

import msgspec

from ..event_files import EventFile
from ..firewall import FirewallError
from ..ssh.host_clock import HostClock
from .disk import Disk
from .faketime_files import FaketimeFiles
from .handlers import collect_request_handlers
from .network_control import NetworkControl
from .program import POLL_S, NodeProcess
from .volume import Volume

CLOCK_STEP_S = 0.25
"""The interval at which a drifting clock is stepped."""
HEARTBEAT_TIMEOUT_S = 20.0
"""Time without requests after which the harness is presumed dead. The harness sends a request every few
seconds.
"""
SUDO = ("sudo", "-n")
LOG = "node.log"

Verbs = dict[str, Callable[..., Awaitable[Any]]]


def main(kind: str, folder: str, run: str, sudo: str = "") -> None:
    place = Path(folder)
    place.mkdir(parents=True, exist_ok=True)
    with contextlib.ExitStack() as stack, contextlib.suppress(asyncio.CancelledError, TimeoutError):
        if kind == "container":
            wires = NetworkControl(place, run)
            stack.callback(wires.remove_all_network_faults)
            asyncio.run(_serve_requests_from_stdin(collect_request_handlers(wires, Volume())))
            return
        root = SUDO if sudo and os.geteuid() != 0 else ()
        wires = NetworkControl(place, run, root=root)
        clock = HostClock(place, root=root)
        program = NodeProcess(place, place / LOG, run)
        # These run in reverse order, so the ports stay closed until the node is dead.
        for undo in (
            wires.lift_restrictions,
            lambda: program.kill_and_release_resources(waits_for_all=True),
            clock.restore_true_time_and_time_sync,
            wires.remove_all_network_faults,
        ):
            stack.callback(undo)
        at_work = (
            _forward_node_events_to_harness(program, EventFile(place / "events.jsonl")),
            _apply_clock_drift_periodically(clock),
        )
        asyncio.run(
            _serve_requests_from_stdin(
                collect_request_handlers(wires, clock, program, Disk(place), FaketimeFiles(place)),
                *at_work,
                silence_s=HEARTBEAT_TIMEOUT_S,
            )
        )


async def _serve_requests_from_stdin(
    known: Verbs, *beside: Coroutine[Any, Any, None], silence_s: float | None = None
) -> None:
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGHUP):
        loop.add_signal_handler(number, asyncio.current_task().cancel)  # type: ignore[union-attr]
    reader = asyncio.StreamReader(limit=2**24)
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
    at_work = dict.fromkeys(map(asyncio.ensure_future, beside))
    while True:
        async with asyncio.timeout(silence_s):
            line = await reader.readline()
        if not line:
            return
        task = loop.create_task(_execute_request(known, msgspec.json.decode(line)))
        at_work[task] = None
        task.add_done_callback(lambda done: at_work.pop(done, None))


async def _execute_request(known: Verbs, request: dict[str, Any]) -> None:
    number = request.pop("id")
    verb = request.pop("verb")
    answer: dict[str, Any] = {"id": number}
    try:
        answer["result"] = await known[verb](**request)
    except (FirewallError, OSError, subprocess.TimeoutExpired) as error:
        answer["error"] = str(error)
    _send_message_to_harness(answer)


async def _forward_node_events_to_harness(program: NodeProcess, events: EventFile) -> None:
    """Send the node's events, and any unexpected exit of its process, to the harness."""
    while True:
        await asyncio.sleep(POLL_S)
        # Check for an exit before reading the file, so that the node's last events are not missed.
        ended = program.has_newly_exited_unexpectedly()
        for event in events.read_new_events():
            _send_message_to_harness({"event": event})
        if ended:
            _send_message_to_harness({"ended": True})


async def _apply_clock_drift_periodically(clock: HostClock) -> None:
    while True:
        await asyncio.sleep(CLOCK_STEP_S)
        # A failed step leaves the clock unchanged. The fault's evidence already showed whether it can be set.
        with contextlib.suppress(OSError, subprocess.TimeoutExpired):
            if clock.is_drifting:
                clock.apply_accumulated_drift()


def _send_message_to_harness(message: dict[str, Any]) -> None:
    with contextlib.suppress(OSError):
        sys.stdout.write(msgspec.json.encode(message).decode() + "\n")
        sys.stdout.flush()


if __name__ == "__main__":
    main(*sys.argv[1:])
