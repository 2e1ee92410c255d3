"""The C files compile without warnings, and `make check-sanitizers` really tests sanitized libraries."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest

from chaos_harness.checkers.transactions import loops
from chaos_harness.harness import native

SANITIZED = bool(os.environ.get("CHAOS_TEST_SANITIZERS"))
needs_sanitizers = pytest.mark.skipif(not SANITIZED, reason="run by `make check-sanitizers`")
each_source = pytest.mark.parametrize(
    "source", native.find_sources(), ids=lambda source: f"{source.parent.name}/{source.name}"
)


def test_the_sources_are_found() -> None:
    assert loops.SOURCE in native.find_sources()


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("cc"), reason="no C compiler")
@each_source
def test_it_compiles_without_warnings(source: Path, tmp_path: Path) -> None:
    command = [
        "cc",
        *native.FLAGS,
        "-Wall",
        "-Wextra",
        "-Werror",
        "-o",
        str(tmp_path / "out.so"),
        str(source),
    ]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr


@pytest.mark.native
@pytest.mark.may_skip
@needs_sanitizers
@each_source
def test_the_loaded_library_is_instrumented(source: Path) -> None:
    """Without this test, a failed build would only make the other tests skip."""
    library = native.library(source)
    assert library is not None, native.get_problem(source)
    path = Path(library._name)
    assert path.is_relative_to(os.environ["XDG_CACHE_HOME"])
    assert b"__asan_report_" in path.read_bytes()
    assert b"__ubsan_handle_" in path.read_bytes()


@pytest.mark.native
@pytest.mark.may_skip
@needs_sanitizers
@pytest.mark.parametrize(
    ("expression", "report"),
    [("text[n + 1]", "heap-buffer-overflow"), ("n + 2147483647", "signed integer overflow")],
)
def test_a_deliberate_bug_aborts_the_process(tmp_path: Path, expression: str, report: str) -> None:
    source = tmp_path / "bug.c"
    source.write_text(f"int bug(const char *text, int n) {{ return {expression}; }}")
    native.compile_library(source, tmp_path / "bug.so")
    program = "import ctypes, sys; ctypes.CDLL(sys.argv[1]).bug(bytes(8), 8)"
    command = [sys.executable, "-c", program, str(tmp_path / "bug.so")]
    result = subprocess.run(command, capture_output=True, text=True, check=False, cwd=tmp_path)
    assert result.returncode != 0
    assert report in result.stderr


@pytest.mark.native
@pytest.mark.parametrize("dtype", ["float64", "uint64", "int32", "object", np.dtype("int64").newbyteorder()])
def test_an_array_of_the_wrong_dtype_is_rejected(dtype: str | np.dtype[np.int64]) -> None:
    column = np.zeros(1, dtype=np.int64)
    with pytest.raises(TypeError, match="argument 3 of chaos_longest_reads has dtype"):
        loops.call_c_function("chaos_longest_reads", 1, 1, column.astype(dtype), column, column)
