"""Requests that concern a server under libfaketime: reading the clock of a JVM, and removing the files that
a killed server leaves behind.
"""

from __future__ import annotations

import asyncio
from pathlib import Path

from ...nodes.faketime import LEFTOVER_PREFIXES, PID_FILE
from ...nodes.jvm_clock import read_jvm_clock
from ...nodes.process_tree import read_process_state


class FaketimeFiles:
    """The files of one node's server under libfaketime. `place` is the node's directory."""

    def __init__(self, place: Path) -> None:
        self._pid_file = place / PID_FILE

    async def on_read_jvm_clock(self) -> float | str:
        """Return the Unix time of the node's Java server, or the reason why it did not report it."""
        if (pid := self._read_pid()) is None:
            return "the server has not started"
        try:
            return await read_jvm_clock(pid)
        except OSError as error:
            return str(error) or type(error).__name__

    async def on_remove_faketime_files(self) -> None:
        """Remove the shared memory and the socket of the node's most recent server, if that has exited."""
        await asyncio.to_thread(self._remove_leftovers)

    def _read_pid(self) -> int | None:
        pid = self._pid_file.read_text().strip() if self._pid_file.exists() else ""
        return int(pid) if pid.isdecimal() else None

    def _remove_leftovers(self) -> None:
        pid = self._read_pid()
        if pid is not None and read_process_state(pid) in (None, "Z", "X"):
            for prefix in LEFTOVER_PREFIXES:
                Path(f"{prefix}{pid}").unlink(missing_ok=True)
            self._pid_file.unlink()
