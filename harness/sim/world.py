"""The lifecycle of one simulation, which owns the event loop, hosts and network."""

import asyncio
import contextlib
import gc
import sys
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any, Final

from ..api.frozen_heap import freeze_heap
from .choices import Choices
from .clock import EPOCH_NS, SimWallClock
from .disk import SimDisk
from .host import DEAD, PAUSED, RUNNING, Host, Process
from .network import Network
from .settings import SimParameters
from .stdlib_patches import route_stdlib_calls_to_simulation
from .streams import StreamLoop
from .trace import TraceWriter

HARNESS: Final = "harness"
"""The host that runs the test itself. It is never killed or partitioned."""
_CANCEL_ROUNDS: Final = 1_000
_UNCLOSABLE_COROUTINES: list[Any] = []
"""Coroutines that ignored every attempt to close them. They are kept so that the garbage collector does
not try again.
"""


class World:
    """One simulation. It creates hosts, and starts, pauses and kills their processes."""

    def __init__(
        self,
        choices: Choices,
        physics: SimParameters,
        trace_path: Path | None,
        loop: Callable[[Choices, Process, int], StreamLoop] = StreamLoop,
    ) -> None:
        self.choices = choices
        self.physics = physics
        self._numbers = 0
        self._epoch_ns = EPOCH_NS
        self._processes: list[Process] = []
        self._unfinished: list[Any] = []
        kernel_host = self._create_simulated_host("network", "0.0.0.0")
        kernel = self._create_process_on_host(kernel_host)
        self.loop = loop(choices, kernel, physics.gc_callbacks)
        kernel_host.disk.attach_to_event_loop(self.loop)
        self.network = self.loop.network = Network(self.loop, choices, physics)
        if trace_path is not None:
            self.network.tracer = TraceWriter(trace_path, self.loop.trace, choices)
        self.harness = self.start_process(self.get_or_create_host(HARNESS))
        self.loop.prepare_for_gc = self._prune_finished_tasks  # type: ignore[method-assign]

    # hosts and processes

    def get_or_create_host(self, name: str) -> Host:
        """Return the host with this name, creating it on first use."""
        found = self.network.hosts.get(name)
        if found is None:
            number = len(self.network.hosts) + 1
            found = self._create_simulated_host(name, f"10.0.{number >> 8}.{number & 255}")
            found.disk.attach_to_event_loop(self.loop)
            self.network.add_host(found)
        return found

    def start_process(self, host: Host) -> Process:
        """Start a new process on the host, powering the host on if necessary."""
        assert host.process is None or host.process.state == DEAD, f"{host.name} already runs something"
        if not host.powered:
            self.network.power_on_host(host)
        host.process = self._create_process_on_host(host)
        return host.process

    def kill(self, process: Process, *, power_lost: bool = False) -> int:
        """Kill a process so that none of its code runs again, and return the number of connections that it
        had.

        The callbacks in `Process.on_death` are called immediately.
        """
        if process.state == DEAD:
            return 0
        process.state = DEAD
        process.graveyard += process.held
        process.held = []
        process.prune_finished_tasks()
        if power_lost:
            process.host.powered = False
        connections = self.network.close_sockets_of_dead_process(process, power_lost=power_lost)
        for callback in process.on_death:
            callback()
        process.on_death.clear()
        return connections

    def pause(self, process: Process) -> None:
        if process.state == RUNNING:
            process.state = PAUSED

    def resume(self, process: Process) -> None:
        if process.state == PAUSED:
            process.state = RUNNING
            held, process.held = process.held, []
            self.loop.enqueue_ready_callbacks(held)

    def advance_time(self, by_ns: int) -> None:
        """Move the wall clocks of all hosts forward, including those of hosts that are created later."""
        self._epoch_ns += by_ns
        for host in (self.loop.kernel.host, *self.network.hosts.values()):
            host.clock.epoch_ns = self._epoch_ns

    def spawn(self, process: Process, coroutine: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
        """Create a task that belongs to `process`, from outside that process."""
        return self.loop.create_task(coroutine, context=process.context.copy())

    def run_callback_as_harness_process(self, callback: Callable[..., Any], *args: Any) -> None:
        """Call a harness callback immediately, even though a simulated node's code is currently running.
        An exception from the callback aborts the run.
        """
        loop, process = self.loop, self.loop.process
        loop.process = self.harness
        try:
            self.harness.context.copy().run(callback, *args)
        except Exception as error:
            loop.crash(error)
        finally:
            loop.process = process

    def _prune_finished_tasks(self) -> None:
        for process in self._processes:
            if process.state != DEAD:
                process.prune_finished_tasks()

    def _create_simulated_host(self, name: str, address: str) -> Host:
        clock = SimWallClock(lambda: self.loop.now_ns, self._epoch_ns)
        return Host(name, address, clock, SimDisk(self.choices, self.physics))

    def _create_process_on_host(self, host: Host) -> Process:
        derive = partial(self.choices.independent_random, f"process/{host.name}/{host.lives}")
        process = Process(host, self._numbers, host.lives, derive)
        host.lives += 1
        self._numbers += 1
        self._processes.append(process)
        return process

    # the run

    def run(self, main: Callable[[], Coroutine[Any, Any, Any]]) -> Any:
        """Run `main` as the harness process until it completes, then tear down the simulation."""
        loop = self.loop
        with self._disable_gc(), route_stdlib_calls_to_simulation(loop):
            asyncio._set_running_loop(loop)
            try:
                task = self.spawn(self.harness, main())
                try:
                    return loop.run_until_complete(task)
                finally:
                    self._cancel_harness_tasks()
            finally:
                self._close_suspended_coroutines()
                asyncio._set_running_loop(None)
                if self.network.tracer is not None:
                    self.network.tracer.close()

    @contextmanager
    def _disable_gc(self) -> Iterator[None]:
        """Disable automatic garbage collection and freeze existing objects, so that collection is
        deterministic.
        """
        was_enabled = gc.isenabled()
        gc.disable()
        hooks = sys.get_asyncgen_hooks()
        sys.set_asyncgen_hooks(firstiter=None, finalizer=self._close_abandoned_async_generator)
        try:
            with freeze_heap():
                yield
        finally:
            sys.set_asyncgen_hooks(*hooks)
            if was_enabled:
                gc.enable()

    def _close_abandoned_async_generator(self, generator: Any) -> None:
        """Close an abandoned async generator in the current process, as asyncio does."""
        process = self.loop.process
        if self.loop.ended or process.state == DEAD or process is self.loop.kernel:
            self._unfinished.append(generator)
        else:
            self.spawn(process, generator.aclose())

    def _cancel_harness_tasks(self) -> None:
        """Cancel the harness's remaining tasks and let them clean up, as `asyncio.run` does."""
        left = [task for task in self.harness.tasks if not task.done()]
        for task in left:
            task.cancel()
        with contextlib.suppress(Exception):
            for _ in range(_CANCEL_ROUNDS):
                if all(task.done() for task in left):
                    return
                self.loop.run_one_iteration()

    def _close_suspended_coroutines(self) -> None:
        """Close all suspended coroutines after stopping the loop, so that their `finally` blocks cannot
        have any effect.
        """
        self.loop.ended = True
        for process in self._processes:
            process.state = DEAD
        for process in self._processes:
            self.loop.process = process
            for task in process.tasks:
                if not task.done():
                    task._log_destroy_pending = False  # type: ignore[attr-defined]
                    process.context.copy().run(_close_coroutine_chain, task.get_coro())
            process.tasks.clear()
            process.graveyard.clear()
            process.held.clear()
        self._unfinished.clear()
        self.network.connections.clear()
        self.loop.clear_scheduled_callbacks()
        gc.collect()


def _close_coroutine_chain(coroutine: Any) -> None:
    """Close a coroutine and all coroutines that it awaits, innermost first.

    An outer coroutine that catches an inner one's exception would otherwise leave the inner one suspended.
    """
    chain = []
    while hasattr(coroutine, "close") and coroutine not in chain:
        chain.append(coroutine)
        coroutine = getattr(coroutine, "cr_await", None) or getattr(coroutine, "gi_yieldfrom", None)
    for each in reversed(chain):
        _force_close_coroutine(each)


def _force_close_coroutine(coroutine: Any) -> None:
    """Close a coroutine, retrying if it ignores `GeneratorExit`."""
    for _ in range(100):
        try:
            coroutine.close()
        except BaseException:
            continue
        return
    _UNCLOSABLE_COROUTINES.append(coroutine)
