"""Measures how long `chaos compose` takes for a verdict on the shop, beside another installation of chaos.

    python benchmarks/compose_checklist.py bugs|correct [--jobs N] [--compare PATH/TO/OTHER/bin/chaos]
    python benchmarks/compose_checklist.py jobs

`bugs` runs each faulty variant with `--fail-fast`, and `correct` the whole checklist of the correct one.
`jobs` compares `--jobs 2` with `--jobs 1` on a small project whose tests run in a service. Each line also
says where the time of this installation went. Run it as root on an idle machine.
"""

from __future__ import annotations

import argparse
import json
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path
from typing import Any

ROOT = Path(__file__).parents[1]
CHAOS = str(Path(sys.executable).with_name("chaos"))
BUGS = ("pop-first", "no-key", "no-outbox")
SHOP_ARGUMENTS = ("--check", "./every-order-is-charged-once.sh", "--", sys.executable, "-m", "pytest", "-q")


def run(chaos: str, project: Path, arguments: list[str], variant: str = "safe") -> float:
    """Run a checklist in a copy of a project, print its result, and return its duration."""
    with tempfile.TemporaryDirectory() as directory:
        copy = shutil.copytree(project, Path(directory, project.name))
        environment = os.environ | {"VARIANT": variant, "PORT": "1", "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        began_s = time.monotonic()
        command = [chaos, "compose", "--json", *arguments]
        done = subprocess.run(command, cwd=copy, env=environment, stdout=subprocess.PIPE, check=False)
        seconds = time.monotonic() - began_s
    summary = json.loads(done.stdout)
    print(f"  {seconds:5.0f} s  {summary['verdict']}: {summary['headline']}", flush=True)
    if "runs" in summary:
        print(f"           {describe_time(summary)}", flush=True)
    return seconds


def describe_time(summary: dict[str, Any]) -> str:
    """Return the seconds of each kind of run, and of each kind of round."""
    runs: Counter[str] = Counter()
    for each in summary["runs"]:
        runs[each["purpose"]] += each["seconds"]
    revealed = {each["name"] for each in summary["points"] if each["revealed_by"]}
    # The scenarios of a round share its run and its duration.
    rows = {(each["run"], each["seconds"]): each for each in summary["scenarios"] if each["seconds"]}
    rounds: Counter[str] = Counter()
    for row in rows.values():
        kind = "recovery code" if row["point"] in revealed else "requests"
        rounds[kind if row["point"] else row["fault_type"]] += row["seconds"]
    parts = (
        ", ".join(f"{name} {time_s:.0f}" for name, time_s in each.most_common()) for each in (runs, rounds)
    )
    return "runs: {}; {count} rounds: {}".format(*parts, count=len(rows))


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("what", choices=["bugs", "correct", "jobs"])
    parser.add_argument("--compare", metavar="CHAOS", help="the command of another installation")
    parser.add_argument("--jobs", metavar="N", help="instances of the shop, for this installation only")
    options = parser.parse_args()
    if options.what == "jobs":
        ledger = ROOT / "tests/harness/compose/ledger"
        one, two = (run(CHAOS, ledger, ["--run", "tester", "--jobs", jobs]) for jobs in "12")
        print(f"--jobs 2 took {two / one:.2f} times as long as --jobs 1")
        return

    variants, arguments = (BUGS, ["--fail-fast"]) if options.what == "bugs" else (("safe",), [])
    medians_s = []
    for chaos in filter(None, [CHAOS, options.compare]):
        print(subprocess.check_output([chaos, "--version"], text=True).strip())
        jobs = (
            ["--jobs", options.jobs, "--port-variable", "API_PORT"] if options.jobs and chaos == CHAOS else []
        )
        command = [*arguments, *jobs, *SHOP_ARGUMENTS]
        times_s = [run(chaos, ROOT / "examples/shop", command, each) for each in variants]
        medians_s.append(statistics.median(times_s))
    if options.compare:
        print(f"The median is {medians_s[0] / medians_s[1]:.2f} times that of the other installation")


if __name__ == "__main__":
    main()
