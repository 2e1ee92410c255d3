"""A compressed history is read as the file that it holds."""

import bz2
import contextlib
import gzip
import io
import lzma
import tarfile
import tracemalloc

import cramjam
import pytest

from chaos_harness.harness.api.errors import UserError
from chaos_harness.harness.api.history.limits import TooLarge
from chaos_harness.harness.histories.formats.compression import decompress
from tests.command_line import invoke

CODECS = {
    ".gz": gzip.compress,
    ".bz2": bz2.compress,
    ".xz": lzma.compress,
    ".zst": lambda data: bytes(cramjam.zstd.compress(data)),
}
STALE_READ = b"""\
{:type :invoke, :process 0, :f :write, :value 1}
{:type :ok, :process 0, :f :write, :value 1}
{:type :invoke, :process 1, :f :read, :value nil}
{:type :ok, :process 1, :f :read, :value nil}
"""


@pytest.mark.parametrize("suffix", CODECS)
def test_a_directory_with_a_compressed_history_is_checked(tmp_path, suffix):
    (tmp_path / f"history.edn{suffix}").write_bytes(CODECS[suffix](STALE_READ))
    done = invoke("check", tmp_path, "--model", "cas-register")
    assert (done.exit_code, "nonlinearizable" in done.output) == (1, True), done.output


@pytest.mark.parametrize("compress", CODECS.values(), ids=CODECS)
def test_every_part_of_a_concatenation_is_read(compress):
    assert decompress(compress(b"first") + compress(b"second"), 100) == b"firstsecond"


@pytest.mark.parametrize("compress", CODECS.values(), ids=CODECS)
@pytest.mark.parametrize("size", [1001, 1_000_000])
def test_the_limit_applies_to_the_content(compress, size):
    assert decompress(compress(b"x" * 1000), 1000) == b"x" * 1000
    with pytest.raises(TooLarge):
        decompress(compress(b"x" * size), 1000)


@pytest.mark.parametrize("compress", CODECS.values(), ids=CODECS)
def test_a_truncated_file_is_rejected(compress):
    with pytest.raises(UserError, match="cannot decompress"):
        decompress(compress(STALE_READ)[:-5], 1000)


@pytest.mark.parametrize("suffix", [".gz", ".bz2", ".xz"])
def test_damage_to_a_later_stream_never_shortens_the_content(suffix):
    first, second = CODECS[suffix](b"first"), CODECS[suffix](STALE_READ)
    for position in range(len(second)):
        damaged = bytearray(second)
        damaged[position] ^= 1
        # Some bits, such as those of gzip's timestamp, do not affect the content.
        with contextlib.suppress(UserError):
            assert decompress(first + damaged, 1000) == b"first" + STALE_READ


@pytest.mark.parametrize("compress", CODECS.values(), ids=CODECS)
def test_any_remainder_is_rejected(compress):
    first, second = compress(b"first"), compress(b"second")
    for remainder in [STALE_READ, *(second[:size] for size in range(1, len(second)))]:
        with pytest.raises(UserError, match="cannot decompress"):
            decompress(first + remainder, 1000)


def test_the_padding_of_xz_is_skipped():
    assert decompress(lzma.compress(b"a") + bytes(8) + lzma.compress(b"b") + bytes(4), 10) == b"ab"


@pytest.mark.parametrize("suffix", [".gz", ".zst"])
@pytest.mark.parametrize(("megabytes", "limit"), [(1, 500 << 20), (500, 1 << 20)])
def test_memory_follows_the_smaller_of_content_and_limit(suffix, megabytes, limit):
    raw = CODECS[suffix](bytes(1 << 20)) * megabytes
    tracemalloc.start()
    with contextlib.suppress(TooLarge):
        decompress(raw, limit)
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert peak < 20 << 20


def test_an_archive_is_rejected(tmp_path):
    with tarfile.open(tmp_path / "store.tar.gz", "w:gz") as archive:
        member = tarfile.TarInfo("history.edn")
        member.size = len(STALE_READ)
        archive.addfile(member, io.BytesIO(STALE_READ))
    done = invoke("check", tmp_path / "store.tar.gz", "--model", "cas-register")
    assert (done.exit_code, "tar archive" in done.output) == (2, True), done.output


@pytest.mark.long
def test_a_replay_of_a_compressed_run_is_rejected(tmp_path):
    invoke("test", "--workload", "produce", "--nemesis", "none", "--time-limit", "1", "--out", tmp_path)
    run = (tmp_path / "latest").resolve()
    (run / "history.jsonl").rename(run / "history.jsonl.gz")
    done = invoke("replay", run, "--out", tmp_path)
    assert (done.exit_code, "decompress all files" in done.output) == (2, True), done.output


@pytest.mark.parametrize(
    ("start", "window_log"), [(b"P*M\x18\4\0\0\0size", 20), (b"", 31)], ids=["pzstd", "long"]
)
def test_variants_of_zstd_are_read(start, window_log):
    raw_block = (len(STALE_READ) << 3 | 1).to_bytes(3, "little") + STALE_READ
    frame = b"(\xb5/\xfd\0" + bytes([window_log - 10 << 3]) + raw_block
    assert decompress(start + frame, 1 << 20) == STALE_READ
