"""Programs that were written against the first released version go on, in their node processes, too."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from chaos_harness.harness.api.history.history import read_history
from tests.installation.conftest import Installed

pytestmark = [pytest.mark.real, pytest.mark.timeout(900)]
RELEASED = Path(__file__).parents[1] / "released" / "programs"
NEEDS = ("aiohttp", "aio-pika")


def make_saves_atomic(server: Path) -> None:
    """Fix the sample server's second bug, which can hide the loss that the test expects: a kill during a save
    leaves an empty file, and the node never restarts. The adapter, which uses chaos, stays as released.
    """
    before, after = server.read_text().split("self.file.write_text(json.dumps(self.data))")
    save = (
        'new = self.file.with_suffix(".new"); new.write_text(json.dumps(self.data)); new.replace(self.file)'
    )
    server.write_text(before + save + after)


@pytest.fixture(scope="module")
def programs(installed: Installed, tmp_path_factory: pytest.TempPathFactory) -> Path:
    copy = shutil.copytree(RELEASED, tmp_path_factory.mktemp("released") / "programs")
    make_saves_atomic(copy / "minikv" / "minikv" / "server.py")
    installed.pip("install", *NEEDS)
    installed.pip("install", "--no-deps", *(copy / name for name in ("minikv", "links", "rabbit")))
    return copy


def test_a_store_of_ones_own_is_tested_on_real_processes(installed: Installed, programs: Path) -> None:
    words = ("test", "--system", "minikv", "--workload", "register", "--on", "local")
    told = installed.run("chaos", *words, "--time-limit", "10", cwd=programs)
    assert "valid" in told
    assert "chaos: `harness." in told
    told = installed.run("chaos", *words, "--nemesis", "kill", "--time-limit", "20", cwd=programs, fails=True)
    assert "invalid: nonlinearizable" in told


@pytest.mark.parametrize("library", ["httpx", "aiohttp", "blocking"])
def test_partition_blocks_every_client_library(
    installed: Installed, programs: Path, tmp_path: Path, library: str
) -> None:
    """All clients ask one node only, and lose it for eight seconds."""
    words = ("--system", "kinds", "--workload", "register", "--on", "local", "--set", f"kind={library}")
    schedule = programs / "links" / "cut.json"
    more = ("--schedule", schedule, "--time-limit", "14", "--out", tmp_path)
    told = installed.run("chaos", "test", *words, *more, cwd=programs)
    assert "valid" in told
    history = read_history(tmp_path / "latest" / "history.jsonl")
    _, cut, healing, healed = history.faults
    assert (cut.f, cut.value["verified"], healed.value["felt"]) == ("partition", True, True)
    asked = [op for op in history.operations if cut.time < op.start < healing.time]
    assert asked
    assert not [op for op in asked if op.outcome == "ok" and op.end is not None and op.end < healing.time]
    assert [op for op in history.operations if op.outcome == "ok" and op.start > healed.time]


def test_missing_program_is_reported(installed: Installed, programs: Path) -> None:
    told = installed.run("chaos", "list", "workloads", "--system", "rabbitmq", cwd=programs)
    assert "amqp-queue" in told
