"""Measures how long `chaos compose` takes for a verdict on the shop, beside another installation of chaos.

    python benchmarks/compose_checklist.py bugs|correct [--compare PATH/TO/OTHER/bin/chaos]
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
WITHOUT_PORTS = "services:\n  api:\n    ports: !reset []\n"


def run(chaos: str, project: Path, arguments: list[str], variant: str = "safe") -> float:
    """Run a checklist in a copy of a project, print its result, and return its duration."""
    with tempfile.TemporaryDirectory() as directory:
        copy = shutil.copytree(project, Path(directory, project.name))
        if "--jobs" in arguments:
            (copy / "compose.override.yaml").write_text(WITHOUT_PORTS)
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
    """Return the seconds of each kind of run. The scenarios of a round each count its whole duration."""
    runs: Counter[str] = Counter()
    for each in summary["runs"]:
        runs[each["purpose"]] += each["seconds"]
    scenarios: Counter[str] = Counter()
    for each in summary["scenarios"]:
        scenarios["requests" if each["point"] else each["fault_type"]] += each["seconds"]
    parts = (
        ", ".join(f"{name} {seconds:.0f}" for name, seconds in each.most_common() if seconds)
        for each in (runs, scenarios)
    )
    return "runs: {}; scenarios: {}".format(*parts)


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("what", choices=["bugs", "correct", "jobs"])
    parser.add_argument("--compare", metavar="CHAOS", help="the command of another installation")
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
        times_s = [
            run(chaos, ROOT / "examples/shop", [*arguments, *SHOP_ARGUMENTS], each) for each in variants
        ]
        medians_s.append(statistics.median(times_s))
    if options.compare:
        print(f"The median is {medians_s[0] / medians_s[1]:.2f} times that of the other installation")


if __name__ == "__main__":
    main()
