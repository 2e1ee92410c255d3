"""Programs that import `harness.workload` and the like, as they did when that was a package of its own."""

from __future__ import annotations

import pickle
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import pytest

from chaos_harness.aliases import HARNESS_MODULES_0_1, OTHER_MODULES_0_1
from chaos_harness.former_names import get_current_name
from chaos_harness.harness.api.results import Anomaly

VOCABULARY = Path(__file__).parents[1] / "released" / "vocabulary.txt"
"""What the first released version called its vocabulary, by module."""


def said(script: str, folder: Path, *options: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, *options, "-c", script], cwd=folder, capture_output=True, text=True, check=False
    )


@pytest.mark.long
def test_old_names_import_current_modules_with_one_notice(tmp_path: Path) -> None:
    run = said(
        "import harness.workload, harness.sim.loop, systems.kafka.client\n"
        "from chaos_harness.harness.sim import loop\n"
        "from chaos_harness.harness.api import workload\n"
        "from chaos_harness.systems.kafka import client\n"
        "assert harness.workload is workload and harness.sim.loop is loop and "
        "systems.kafka.client is client\n"
        "assert workload.__spec__.name == 'chaos_harness.harness.api.workload'",
        tmp_path,
    )
    assert run.returncode == 0, run.stderr
    assert run.stderr.splitlines() == [
        "chaos: `harness.workload` is `chaos_harness.harness.api.workload` now: "
        "`from chaos_harness import Client, Completion, Invocation, Test, Workload, fail, info, ok`"
    ]


@pytest.mark.long
def test_everything_that_a_program_could_import_is_there(tmp_path: Path) -> None:
    for name in HARNESS_MODULES_0_1:
        assert find_spec(get_current_name(f"harness.{name}")) is not None, name
    for name in OTHER_MODULES_0_1:
        assert find_spec(get_current_name(name)) is not None, name
    run = said(
        "import importlib, sys\n"
        f"for line in open({str(VOCABULARY)!r}):\n"
        "    module, names = line.split(':')\n"
        "    known = importlib.import_module(module)\n"
        "    print(*(f'{module}.{name}' for name in names.split() if not hasattr(known, name)))",
        tmp_path,
    )
    assert run.returncode == 0, run.stderr
    assert run.stdout.split() == []


def test_a_package_of_ones_own_wins_and_misses_modules_in_pythons_words(tmp_path: Path) -> None:
    (tmp_path / "harness").mkdir()
    (tmp_path / "harness" / "__init__.py").write_text("mine = True")
    run = said("import harness; assert harness.mine; import harness.workload", tmp_path)
    assert run.stderr.splitlines()[-1] == "ModuleNotFoundError: No module named 'harness.workload'"
    assert "chaos" not in run.stderr


@pytest.mark.long
def test_a_directory_without_init_is_nobodys_package_and_misses_modules_in_pythons_words(
    tmp_path: Path,
) -> None:
    (tmp_path / "harness").mkdir()
    (tmp_path / "harness" / "mine.py").write_text("")
    run = said("import harness.mine, harness.workload, harness.other", tmp_path)
    assert run.stderr.splitlines()[-1].startswith("ModuleNotFoundError: No module named 'harness.other'")
    run = said("import harness.other", tmp_path)
    assert run.stderr.splitlines()[-1].startswith("ModuleNotFoundError: No module named 'harness.other'")
    assert "chaos:" not in run.stderr


def test_pickles_of_former_names_load(tmp_path: Path) -> None:
    known = pickle.dumps(Anomaly(name="duplicate", summary="twice", ops=()), protocol=0)
    former = known.replace(get_current_name("harness.results").encode(), b"harness.results")
    assert former != known
    run = said(f"import pickle; print(type(pickle.loads({former!r})).__module__)", tmp_path)
    assert run.stdout == "chaos_harness.harness.api.results\n", run.stderr


@pytest.mark.long
@pytest.mark.parametrize("former", ["harness.process", "systems.broker"])
def test_modules_run_by_their_former_names(tmp_path: Path, former: str) -> None:
    run = subprocess.run(
        [sys.executable, "-m", former], cwd=tmp_path, capture_output=True, text=True, check=False
    )
    assert "No module" not in run.stderr
    assert "No code object" not in run.stderr
    assert f"chaos: `{former}` is `chaos_harness." in run.stderr


def test_an_interpreter_that_asks_for_no_such_name_imports_only_the_startup_hook(tmp_path: Path) -> None:
    run = said("import sys; print([name for name in sys.modules if 'chaos' in name])", tmp_path)
    assert run.stdout == "['_chaos_harness_start']\n"
