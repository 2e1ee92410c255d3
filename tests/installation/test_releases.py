"""Programs written against releases 0.2 to 0.14, and the data that they stored, still work."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.harness.tools.compose.conftest import engine as engine
from tests.installation.redis_image import build_redis_image

pytestmark = [pytest.mark.real, pytest.mark.timeout(600)]
RELEASED = Path(__file__).parents[1] / "released"
SUMMARIES = {"0.2": "11 of 11 held", "0.3": "10 of 10 held", "0.4": "5 of 5 held", "0.5": "0 of 5 failed"}
"""The last line that the checks of each release print."""


def run_checks(release, *words, **variables):
    """Run the checks of a release whose names contain `words`, and return the lines that they print."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST")}
    command = ["bash", RELEASED / release / "try.sh", Path(sys.executable).parent, *words]
    done = subprocess.run(command, env=environment | variables, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.splitlines()


@pytest.mark.parametrize("release", SUMMARIES)
def test_programs_and_data(release):
    assert run_checks(release)[-1] == SUMMARIES[release]


def test_stored_runs_of_0_6():
    assert run_checks("0.6", "stored")[-1] == "0 of 2 failed"


@pytest.mark.skipif(not os.access("/dev/fuse", os.W_OK), reason="needs /dev/fuse")
def test_program_search_of_0_6():
    assert run_checks("0.6", "program_search") == ["ok      check_program_search", "0 of 1 failed"]


def test_stored_run_of_0_7():
    assert run_checks("0.7", "stored")[-1] == "0 of 1 failed"


@pytest.mark.skipif(not os.access("/dev/fuse", os.W_OK), reason="needs /dev/fuse")
def test_suite_of_programs_of_0_7():
    assert run_checks("0.7", "programs") == ["ok      check_suite_of_programs", "0 of 1 failed"]


@pytest.mark.parametrize(
    ("release", "checks"),
    [("0.8", 1), ("0.9", 1), ("0.10", 5), ("0.11", 4), ("0.12", 3), ("0.13", 3), ("0.14", 3)],
)
def test_stored_data(release, checks):
    assert run_checks(release, "stored")[-1] == f"0 of {checks} failed"


@pytest.mark.campaign
@pytest.mark.parametrize(
    ("release", "checks"),
    [("0.8", 6), ("0.9", 7), ("0.10", 13), ("0.11", 11), ("0.12", 12), ("0.13", 9), ("0.14", 12)],
)
def test_programs(release, checks):
    assert run_checks(release)[-1] == f"0 of {checks} failed"


@pytest.mark.campaign
def test_server_of_0_13():
    assert run_checks("0.13", "server")[-1] == "0 of 2 failed"


@pytest.mark.campaign
@pytest.mark.heavy
@pytest.mark.timeout(1800)
@pytest.mark.parametrize(("release", "checks"), [("0.6", 3), ("0.7", 4)])
def test_compose_project(release, checks, engine, tmp_path):
    lines = run_checks(release, "check_compose", BASE_IMAGE=build_redis_image(engine, tmp_path))
    assert [line.split()[0] for line in lines[:-1]] == ["ok"] * checks


def test_the_sqlite_driver_of_0_4(tmp_path):
    system = RELEASED / "0.4" / "examples" / "sqlite" / "sqlite.toml"
    command = [Path(sys.executable).with_name("chaos"), "test", "--system", system, "--time-limit", "2s"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
