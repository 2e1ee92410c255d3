"""Management of a node's process on this machine: start, signals, log file and control messages on
standard input.
"""

import asyncio
import contextlib
import os
import signal
import subprocess
from collections.abc import Callable
from pathlib import Path

from ...api.text.formatting import EMPTY_LOG
from ...api.text.masking import mask_secrets_in_text
from ...files.log_tail import select_last_lines
from ...nodes import control
from ...nodes.cpu_time import ThreadTimes, read_thread_times
from ...nodes.end_with_parent import adopt_orphans, kill_self_when_parent_exits
from ...nodes.fork_server import Forked
from ...nodes.process_tree import (
    has_living_child,
    iter_process_tree,
    read_process_state,
    signal_process_tree,
    wait_for_processes_to_exit,
)
from ...nodes.stacks import dump_stacks
from ..run_id import RUN_ID_VARIABLE

POLL_S = 0.05
TERMINATE_S = 3.0
SIGNAL_POLLS = 20
SIGNAL_POLL_S = 0.01
SIGKILL_EXIT_CODES = (-signal.SIGKILL, 128 + signal.SIGKILL)
"""The exit codes that indicate SIGKILL: of the process itself, or of a child as reported by a wrapper."""


LONGEST_LINE = 400
MAX_EXIT_LOG_BYTES = 1 << 19


def read_log_tail(log: Path, count: int) -> str:
    """Return the last `count` lines of a log, indented for display.

    If a long stack trace pushes the error message out of those lines, the message is prepended.
    """
    lines = log.read_text(errors="replace").splitlines() if log.exists() else []
    last = select_last_lines(lines, count)
    return (
        "\n".join(f"    {_truncate_long_log_line(mask_secrets_in_text(line))}" for line in last)
        or f"    {EMPTY_LOG}"
    )


def read_log_from(log: Path, offset: int) -> str:
    """Return the end of what was written to a log from a byte offset on."""
    with contextlib.suppress(OSError), log.open("rb") as file:
        file.seek(max(offset, log.stat().st_size - MAX_EXIT_LOG_BYTES))
        return file.read().decode(errors="replace")
    return ""


def _truncate_long_log_line(line: str) -> str:
    return line if len(line) <= LONGEST_LINE else f"{line[:LONGEST_LINE]} …"


class NodeProcess:
    """Starts, signals and monitors the operating system process of one node. The same object is reused
    when the node restarts.

    `folder` is the node's directory, `run` is the run id that tags its processes, and `before` runs in each
    child process before exec.
    """

    def __init__(
        self, folder: Path, log: Path, run: str, *, before: Callable[[], None] = kill_self_when_parent_exits
    ) -> None:
        self._before = before
        self.fork: Callable[[list[str], dict[str, str], int], Forked | None] = lambda *_: None
        """Starts a command with its environment and log faster than `Popen` does, or returns None."""
        self._folder = folder
        self._log = log
        self._log_offset = 0
        self._run = run
        self._process: subprocess.Popen[bytes] | Forked | None = None
        self._standing = control.PersistentRequests()
        self._missed = False
        self._end_is_news = False
        self._is_supervisor = False

    @property
    def pid(self) -> int:
        """The id of the most recently started process."""
        assert self._process is not None
        return self._process.pid

    @property
    def running(self) -> bool:
        return self._process is not None and self._process.poll() is None

    async def on_start(self, command: list[str], environment: dict[str, str], file: str) -> None:
        """Start the node's process, after writing the node's configuration (`file`) to `environment.json`
        in its directory.
        """
        self._folder.mkdir(parents=True, exist_ok=True)
        (self._folder / "environment.json").write_text(file)
        self._process = self._spawn_process(command, environment)
        assert self._process.stdin is not None
        # A paused node does not read its input, so frequent clock updates must not block on a full pipe.
        os.set_blocking(self._process.stdin.fileno(), False)
        self._end_is_news = True
        self._is_supervisor = False
        self._resend_requests()

    def _spawn_process(
        self, command: list[str], variables: dict[str, str]
    ) -> subprocess.Popen[bytes] | Forked:
        with self._log.open("ab") as log:
            self._log_offset = log.tell()
            return self.fork(command, variables, log.fileno()) or subprocess.Popen(
                command,
                stdin=subprocess.PIPE,
                stdout=log,
                stderr=subprocess.STDOUT,
                # Use a separate session so that Ctrl-C only reaches the harness.
                start_new_session=True,
                preexec_fn=self._before,
                env={**os.environ, **variables, RUN_ID_VARIABLE: self._run},
                bufsize=0,
            )

    async def on_tell(self, request: str) -> None:
        """Send a control request, such as a clock change, to the node's process. Requests that must
        survive a restart are also sent to every later process of the node.
        """
        decoded = control.decode(request.encode())
        self._standing.remember_if_persistent(decoded)
        self._send_control_request(decoded)

    def _send_control_request(self, request: control.Request) -> None:
        if self._process is not None and self._process.stdin is not None:
            # If the process has exited, the next process receives the state on startup.
            with contextlib.suppress(OSError, ValueError):
                if self._process.stdin.write(control.encode(request)) is None:
                    self._missed = True

    def _resend_requests(self) -> None:
        for request in self._standing.requests_in_force:
            self._send_control_request(request)

    async def _resend_dropped_control_requests(self) -> None:
        """Resend the control requests that are still in force, if any were dropped because the process's
        input pipe was full.
        """
        while self._missed and self.running:
            self._missed = False
            self._resend_requests()
            await asyncio.sleep(POLL_S)

    async def on_pause(self, paused: bool) -> str | None:
        """Pause or resume the node's process and wait until the change takes effect. Return the process
        state code, such as `T` for stopped, or None if it is unavailable.
        """
        if not self.running:
            return None
        signal_process_tree(self.pid, signal.SIGSTOP if paused else signal.SIGCONT)
        if not paused:
            await self._resend_dropped_control_requests()
        state = None
        for _ in range(SIGNAL_POLLS):
            state = read_process_state(self.pid)
            if state is None or (state == "T") is paused:
                break
            await asyncio.sleep(SIGNAL_POLL_S)
        return state

    async def on_remember_server(self) -> None:
        self._is_supervisor = self.running and has_living_child(self.pid)

    async def on_has_lost_server(self) -> bool:
        """Return True if the process has exited, or the server that it supervised."""
        return not self.running or (self._is_supervisor and not has_living_child(self.pid))

    async def on_kill(self) -> int | None:
        """Send SIGKILL to the process tree, even if paused. Return the exit code, or None if no process was
        started.

        Also waits for all descendants to exit, because the next process needs their ports.
        """
        if self._process is None:
            return None
        self._end_is_news = False
        # Init may reap late or never, and a server with a PID file takes a zombie for a running instance.
        with adopt_orphans():
            killed = signal_process_tree(self.pid, signal.SIGKILL) if self.running else []
            code = await asyncio.to_thread(self._process.wait)
            await asyncio.to_thread(wait_for_processes_to_exit, killed)
        for pid in killed[1:]:
            with contextlib.suppress(ChildProcessError):
                os.waitpid(pid, os.WNOHANG)  # noqa: ASYNC222
        return code

    async def on_end(self, patience_s: float = TERMINATE_S, may_restart: bool = False) -> None:
        """Stop the process with SIGTERM, and kill it if it is still running after `patience_s`.

        With `may_restart`, that kill also waits for the descendants.
        """
        self._end_is_news = False
        process = self._process
        if process is not None and process.poll() is None:
            signal_process_tree(process.pid, signal.SIGCONT)
            process.terminate()
            for _ in range(int(patience_s / SIGNAL_POLL_S)):
                if process.poll() is not None:
                    break
                await asyncio.sleep(SIGNAL_POLL_S)
        if may_restart and self.running:
            await self.on_kill()
        self.kill_and_release_resources()

    def kill_and_release_resources(self, *, waits_for_all: bool = False) -> None:
        """Kill the process if it is running and release its resources. Safe to call however the run ends.

        With `waits_for_all`, its descendants have also closed their ports when this returns.
        """
        if self._process is None:
            return
        killed = signal_process_tree(self.pid, signal.SIGKILL) if self.running else []
        self._process.wait()
        if waits_for_all:
            wait_for_processes_to_exit(killed)
        if self._process.stdin is not None:
            with contextlib.suppress(OSError):
                self._process.stdin.close()

    async def on_thread_times(self) -> ThreadTimes:
        return read_thread_times(iter_process_tree(self.pid)) if self.running else {}

    async def on_dump_stacks(self) -> str:
        return await dump_stacks(iter_process_tree(self.pid), self._log) if self.running else ""

    async def on_state(self) -> str:
        code = None if self._process is None else self._process.poll()
        if code is None:
            return "running but not listening"
        return f"exit code {code}" + (
            ", killed externally, possibly out of memory" if code in SIGKILL_EXIT_CODES else ""
        )

    async def on_last_lines(self, count: int) -> str:
        return read_log_tail(self._log, count)

    async def on_exit(self) -> tuple[str, int | None]:
        """Return what the latest process has logged, and its exit code."""
        return read_log_from(self._log, self._log_offset), self._process.poll() if self._process else None

    def has_newly_exited_unexpectedly(self) -> bool:
        """Return True if the process has exited on its own since the previous call."""
        news = self._end_is_news and not self.running
        self._end_is_news = self._end_is_news and not news
        return news
