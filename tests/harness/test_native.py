"""C files are built once, and done without where that fails."""

from __future__ import annotations

import runpy
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from click.testing import CliRunner

from chaos_harness.harness import native
from chaos_harness.harness.api import registry
from chaos_harness.harness.cli import doctor


@pytest.fixture
def cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.delenv(native.SWITCH, raising=False)
    native.library.cache_clear()
    yield tmp_path / "cache" / "chaos" / "built"
    native.library.cache_clear()


def source(folder: Path, text: str) -> Path:
    path = folder / "answer.c"
    path.write_text(text)
    return path


@pytest.mark.long
def test_build_is_cached_until_the_file_changes(tmp_path: Path, cache: Path) -> None:
    for answer in (1, 2):
        library = native.library(source(tmp_path, f"int answer(void) {{ return {answer}; }}"))
        if library is None:
            pytest.skip("no C compiler, or CHAOS_KERNEL=python")
        assert library.answer() == answer
        native.library.cache_clear()
    assert len(list(cache.iterdir())) == 2


def test_a_file_that_cannot_be_built_leaves_nothing(tmp_path: Path, cache: Path) -> None:
    assert native.library(source(tmp_path, "no C")) is None
    assert list(cache.iterdir()) == []


def test_it_can_be_switched_off(tmp_path: Path, cache: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(native.SWITCH, "python")
    assert native.library(source(tmp_path, "int answer(void) { return 1; }")) is None
    assert not cache.exists()


needs_compiler = pytest.mark.skipif(not shutil.which("cc"), reason="no C compiler")
VALID = "int answer(void) { return 1; }"


def run_doctor(monkeypatch: pytest.MonkeyPatch, path: Path) -> str:
    monkeypatch.setattr(native, "find_sources", lambda: [path])
    monkeypatch.setattr(registry, "load_available", lambda _: [])
    monkeypatch.setattr(registry, "list_names", lambda _: ())
    return CliRunner().invoke(doctor.command, catch_exceptions=False).output


@needs_compiler
def test_doctor_shows_the_compiler_error(
    tmp_path: Path, cache: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    output = run_doctor(monkeypatch, source(tmp_path, "#error broken on purpose"))
    assert "missing" in output
    assert "broken on purpose" in output
    assert "Install" not in output


def test_doctor_reports_a_missing_compiler(
    tmp_path: Path, cache: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("CC", "none")
    assert "no C compiler was found (tried none, cc, gcc, clang)" in run_doctor(
        monkeypatch, source(tmp_path, VALID)
    )


@needs_compiler
def test_an_unwritable_cache_is_replaced_by_a_temporary_directory(
    tmp_path: Path, cache: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "cache").write_text("A file in place of the directory also stops root.")
    (tmp_path / "temporary").mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / "temporary"))
    path = source(tmp_path, VALID)
    library = native.library(path)
    assert library is not None
    assert library.answer() == 1
    assert list((tmp_path / "temporary").iterdir()) == []
    assert "the cache cannot be used (Not a directory)" in run_doctor(monkeypatch, path)


@needs_compiler
def test_a_library_that_does_not_load_is_rebuilt(tmp_path: Path, cache: Path) -> None:
    path = source(tmp_path, VALID)
    name = native.built_name(path)
    cache.mkdir(parents=True)
    for directory in (tmp_path, cache):  # One from a wheel, and one in the cache.
        (directory / name).write_text("damaged")
    library = native.library(path)
    assert library is not None
    assert (library.answer(), library._name, native.get_problem(path)) == (1, str(cache / name), None)


@needs_compiler
def test_a_warning_does_not_fail_the_build(tmp_path: Path, cache: Path) -> None:
    assert native.library(source(tmp_path, f"#warning harmless\n{VALID}")) is not None


def test_additional_flags_change_the_library_name(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path = source(tmp_path, VALID)
    normal = native.built_name(path)
    monkeypatch.setenv(native.EXTRA_FLAGS, "-fsanitize=address")
    assert native.built_name(path) != normal


@needs_compiler
def test_the_wheel_build_can_run_the_module_by_path(tmp_path: Path) -> None:
    module = runpy.run_path(native.__file__)
    path = source(tmp_path, VALID)
    assert module["build"](path, tmp_path / module["built_name"](path))
