"""Crashes at file operations, I/O errors, and full and slow disks, as a program on the layer sees them."""

import asyncio
import errno
import subprocess
import sys

import pytest

from chaos_harness.harness.api.injection.disk_faults import OPERATIONS, Hit, Trigger
from chaos_harness.harness.clusters.layer_disk import LayerDisk
from chaos_harness.harness.clusters.run_id import new_run_id

pytestmark = pytest.mark.real

PRELUDE = """
import mmap, os
def attempt(action, *arguments):
    try:
        print(action(*arguments), flush=True)
    except OSError as error:
        print(-error.errno, flush=True)
def write(name, data):
    file = os.open(name, os.O_RDWR | os.O_CREAT)
    os.write(file, data)
    return file
"""
REPLACE = (
    "for n in 1, 2, 3: os.fsync(write(f'{n}.tmp', b'%d' % n)); "
    "os.rename(f'{n}.tmp', 'current'); print(n, flush=True)"
)


@pytest.fixture
def disk(fuse, tmp_path, request):
    disk = LayerDisk("n1", tmp_path, new_run_id(), 0, 0, embedded=True, any_user=False)
    asyncio.run(disk.create(getattr(request, "param", {})))
    yield disk
    disk.close()


def start(disk, program):
    command = [sys.executable, "-IS", "-c", PRELUDE + program]
    return subprocess.Popen(command, cwd=disk.data, stdout=subprocess.PIPE, text=True)


def run(disk, program, trigger=None):
    """Run a program, and kill it if the trigger stops the disk. Return its output and the hits."""

    async def run_program():
        hits = []

        def on_hit(hit):
            hits.append(hit)
            if trigger.crash:
                process.kill()

        await disk.arm(0, trigger or Trigger(()), on_hit)
        process = start(disk, program)
        output, _ = await asyncio.to_thread(process.communicate)
        await disk.disarm(0)
        return output.split(), hits

    return asyncio.run(run_program())


def read_files(disk):
    return {path.name: path.read_bytes() for path in disk.data.iterdir()}


@pytest.mark.parametrize(
    ("after", "files"), [(False, {"current": b"1", "2.tmp": b"2"}), (True, {"current": b"2"})]
)
def test_nothing_happens_after_the_operation_at_which_a_program_crashes(disk, after, files):
    trigger = Trigger(("rename",), "*.tmp", nth=2, crash=True, after=after)
    assert run(disk, REPLACE, trigger) == (["1"], [Hit("rename", "current")])
    assert read_files(disk) == files


def test_a_program_continues_for_the_delay(disk):
    program = "write('a', b'1'); print(1, flush=True); import time; time.sleep(600)"
    trigger = Trigger(("write",), crash=True, after=True, delay_ms=100)
    assert run(disk, program, trigger)[1] == [Hit("write", "a")]
    assert read_files(disk) == {"a": b"1"}


def test_without_a_choice_only_untried_pairs_count(disk):
    tried = frozenset({"create *.tmp", "fsync *.tmp"})
    trigger = Trigger(OPERATIONS, nth=2, tried=tried, patience_ms=600_000, crash=True)
    assert run(disk, REPLACE, trigger) == ([], [Hit("rename", "current")])
    exhausted = Trigger(("fsync",), tried=tried, patience_ms=0, crash=True)
    assert run(disk, REPLACE, exhausted)[1] == [Hit("fsync", "2.tmp")]


def test_a_kill_keeps_the_mapped_pages_that_were_not_written_back(disk):
    program = "pages = mmap.mmap(write('a', b'old'), 0); pages[:] = b'new'; write('b', b'')"
    run(disk, program, Trigger(("create",), "b", crash=True))
    assert read_files(disk) == {"a": b"new"}


def test_a_failed_fsync_is_reported_once_and_its_pages_are_lost_when_they_are_evicted(disk):
    program = (
        "f = write('a', b'old'); os.fsync(f); os.pwrite(f, b'new', 0); "
        "attempt(os.fsync, f); attempt(os.fsync, f)"
    )
    assert run(disk, program, Trigger(("fsync",), nth=2))[0] == [str(-errno.EIO), "None"]
    with (disk.data / "a").open("rb", buffering=0) as file:
        assert file.read() == b"new"
        assert asyncio.run(disk.evict()) == 3
        file.seek(0)
        assert file.read() == b"old"


def test_one_write_fails_without_an_effect_and_a_read_fails_until_the_fault_ends(disk):
    program = "f = write('a', b''); attempt(os.write, f, b'1'); attempt(os.write, f, b'2')"
    assert run(disk, program, Trigger(("write",)))[0] == [str(-errno.EIO), "1"]
    program = "attempt(os.read, os.open('a', os.O_RDONLY), 1)"
    assert run(disk, program, Trigger(("read",)))[0] == [str(-errno.EIO)]
    assert run(disk, program)[0] == ["b'2'"]


@pytest.mark.parametrize("fills", [False, True])
def test_a_hit_is_short_only_if_its_system_call_has_written_something(disk, fills):
    trigger = Trigger(("write",), nth=2, fills=fills)
    output, [hit] = run(disk, "attempt(os.write, write('a', bytes(4096)), bytes(100))", trigger)
    assert (output, hit.is_short) == ([str(-errno.ENOSPC if fills else -errno.EIO)], False)
    run(disk, "os.ftruncate(write('b', b''), 100)")
    output, [hit] = run(disk, "attempt(os.pwrite, write('b', b''), bytes(5000), 100)", trigger)
    assert (output, hit.is_short) == (["3996"], True)


def test_a_full_disk_rejects_only_new_blocks(disk):
    run(disk, "write('a', bytes(4000))")
    asyncio.run(disk.fill(True))
    program = """
f = write('a', b'overwritten')
attempt(os.pwrite, f, bytes(200), 4000); attempt(os.pwrite, f, b'x', 4096)
attempt(os.posix_fallocate, f, 0, 8192); attempt(os.mkdir, 'd'); print(os.statvfs('.').f_bavail)"""
    assert run(disk, program)[0] == ["96", *[str(-errno.ENOSPC)] * 3, "0"]
    assert asyncio.run(disk.fill(False)).felt
    assert run(disk, "attempt(os.mkdir, 'd')")[0] == ["None"]


def test_a_failed_fsync_is_reported_to_each_file_that_was_open(disk):
    program = """
first = write('a', b'1'); second = write('a', b''); other = write('b', b'')
attempt(os.fsync, first)
for file in write('a', b''), other, second, second, first: attempt(os.fsync, file)"""
    error = str(-errno.EIO)
    assert run(disk, program, Trigger(("fsync",)))[0] == [error, "None", "None", error, "None", "None"]


def test_an_error_in_a_later_part_of_a_write_reaches_the_program(disk):
    run(disk, "os.ftruncate(write('a', b''), 100)")
    program = """
f = write('a', b'')
attempt(os.pwrite, f, bytes(20000), 100)
for _ in 1, 2: attempt(os.pwrite, f, bytes(16004), 4096)"""
    assert run(disk, program, Trigger(("write",), nth=2))[0] == ["3996", str(-errno.EIO), "16004"]


def test_a_full_disk_rejects_writes_into_holes_but_not_into_reserved_space(disk):
    run(disk, "f = write('a', b''); os.ftruncate(f, 1 << 20); os.posix_fallocate(f, 4096, 4096)")
    asyncio.run(disk.fill(True))
    program = """
f = write('a', b'')
attempt(os.pwrite, f, b'x', 0); attempt(os.pwrite, f, bytes(8192), 4096)
attempt(os.posix_fallocate, f, 0, 4096)
os.ftruncate(f, 0); attempt(os.pwrite, f, b'x', 4096)"""
    error = str(-errno.ENOSPC)
    assert run(disk, program)[0] == [error, "4096", error, error]


def test_a_disk_can_become_full_during_a_write_that_needs_space(disk):
    program = """
f = write('a', bytes(4096)); os.pwrite(f, b'overwritten', 0)
attempt(os.write, f, bytes(4 * 4096)); attempt(os.write, f, b'x')"""
    output, hits = run(disk, program, Trigger(("write",), nth=2, fills=True))
    assert (output, hits) == (["8192", str(-errno.ENOSPC)], [Hit("write", "a", is_short=True)])
    assert run(disk, "attempt(os.mkdir, 'd')")[0] == ["None"]


def test_a_program_can_be_killed_during_a_slow_fsync(disk):
    asyncio.run(disk.slow(600_000, 0))
    with start(disk, "os.fsync(write('a', b'1'))") as process:
        while not disk._layer.call("slow", latency_ms=600_000, jitter_ms=0):
            assert process.poll() is None
        process.kill()
    assert process.returncode == -9


@pytest.mark.parametrize("disk", [{"disk.ignore.fsync": "ignored"}], indirect=True)
def test_a_power_loss_keeps_what_was_fsynced_and_leaves_nothing_in_the_cache(disk):
    outcomes = set()
    for _ in range(6):
        run(disk, "os.fsync(write('synced', b'1')); os.fsync(write('ignored', b'2'))")
        assert read_files(disk) == {"synced": b"1", "ignored": b"2"}
        assert asyncio.run(disk.cut_power()).verified
        ignored = disk.data / "ignored"
        outcomes.add(ignored.read_bytes() if ignored.exists() else None)
        assert (disk.data / "synced").read_bytes() == b"1"
        ignored.unlink(missing_ok=True)
    assert None in outcomes


@pytest.mark.parametrize("disk", [{"disk.log.mb": 1}], indirect=True)
def test_a_disk_whose_log_is_full_does_not_lose_power(disk):
    run(disk, "os.fsync(write('a', bytes(2 << 20)))")
    evidence = asyncio.run(disk.cut_power())
    assert (evidence.verified, (disk.data / "a").stat().st_size) == (False, 2 << 20)
    assert "disk.log.mb" in evidence.detail


def test_a_power_loss_does_not_undo_a_wipe(disk):
    run(disk, "os.fsync(write('a', b'1'))")
    assert asyncio.run(disk.on_wipe()) == (1, True)
    assert asyncio.run(disk.cut_power()).verified is False
    assert read_files(disk) == {}
