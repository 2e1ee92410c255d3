"""Blocking the fsyncs of a running process."""

import asyncio
import shutil
import signal
import subprocess
import sys
import time

import pytest

from chaos_harness.harness.api.errors import UserError
from chaos_harness.harness.clusters.local.disk_stall import DiskStall
from chaos_harness.harness.disk.stall import check_disk_stall_support
from chaos_harness.harness.nodes.process_tree import signal_process_tree

SERVER = """
import os, sys
print("ready", flush=True)
for line in sys.stdin:
    print("received", flush=True)
    os.fsync(os.open(sys.argv[1], os.O_CREAT | os.O_WRONLY))
    print("synced", flush=True)
"""


@pytest.fixture
def stalled(tmp_path):
    """A server under a supervising shell, and the stall that holds it in an fsync."""
    try:
        check_disk_stall_support()
    except UserError as error:
        pytest.skip(str(error))
    command = ["sh", "-c", '"$@"; :', "sh", sys.executable, "-c", SERVER, str(tmp_path / "data")]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as shell:
        assert shell.stdout.readline() == b"ready\n"
        stall = DiskStall("n1", shell.pid, {})
        try:
            assert asyncio.run(stall.wait_until_attached()).verified
            shell.stdin.write(b"write\n")
            assert shell.stdout.readline() == b"received\n"
            while not stall.count_blocked():
                time.sleep(0.01)
            yield shell, stall
        finally:
            stall.end()
            signal_process_tree(shell.pid, signal.SIGKILL)


@pytest.mark.real
def test_fsync_returns_when_the_stall_ends(stalled):
    shell, stall = stalled
    assert stall.end().felt
    assert shell.stdout.readline() == b"synced\n"


@pytest.mark.real
def test_killed_server_never_finishes_its_fsync(stalled):
    shell, stall = stalled
    stall.kill_server()
    shell.kill()
    assert shell.stdout.read() == b""


def test_missing_strace_is_named(monkeypatch):
    monkeypatch.setattr(shutil, "which", lambda name: None)
    with pytest.raises(UserError, match="apt-get install strace"):
        check_disk_stall_support()
