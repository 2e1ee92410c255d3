"""Compares the CPU time of the README's first test with that of another checkout, such as the last release.

    python benchmarks/main_job.py CHECKOUT [--turns N]

The two take turns with the seeds from 1, after one run each that caches their bytecode.
Both use this environment's libraries.
"""

from __future__ import annotations

import argparse
import os
import resource
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

COMMAND = ("-m", "chaos_harness", "test", "--nemesis", "partition", "--workload", "eos")


def measure_cpu_seconds(checkout: Path, bytecode: str, seed: int) -> float:
    """Raises `CalledProcessError` unless the run is valid."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    with tempfile.TemporaryDirectory() as directory:
        environment = os.environ | {
            "PYTHONPATH": str(checkout.resolve() / "src"),
            # Otherwise, a checkout that happens to have bytecode would seem faster.
            "PYTHONPYCACHEPREFIX": bytecode,
            "PYTHONDONTWRITEBYTECODE": "",
        }
        subprocess.run(
            [sys.executable, *COMMAND, f"--seed={seed}"],
            cwd=directory,
            env=environment,
            capture_output=True,
            check=True,
        )
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("checkout", type=Path)
    parser.add_argument("--turns", type=int, default=5)
    options = parser.parse_args()
    checkouts = (Path(__file__).parents[1], options.checkout)
    with tempfile.TemporaryDirectory() as bytecode:
        _, *turns = [
            [measure_cpu_seconds(each, bytecode, seed) for each in checkouts]
            for seed in range(options.turns + 1)
        ]
    ours, theirs = (statistics.median(times) for times in zip(*turns, strict=True))
    ratios = sorted(here / there for here, there in turns)
    print(f"this checkout: {ours:.2f} s; {options.checkout}: {theirs:.2f} s")
    print(f"ratio: {statistics.median(ratios):.3f} (from {ratios[0]:.3f} to {ratios[-1]:.3f})")


if __name__ == "__main__":
    main()
