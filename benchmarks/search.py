"""Compares `chaos explore` with `--nemesis any` at equal CPU time, on bugs that random faults miss.

    python benchmarks/search.py --half held-out --cpu-seconds 600 --journals searches/

Both methods get the workload, settings and cluster size of a bug's directed test, but not its schedule, rate or
nemesis. Each stops at the first anomaly; the outcome `other` means that the catalogue does not list it for the
bug, so replay that run without the bug before you count it. With `--journals`, a later call with a larger budget
continues where this one ended.
"""

from __future__ import annotations

import argparse
import os
import time
from pathlib import Path

import msgspec

from chaos_harness.harness.api import registry
from chaos_harness.harness.api.catalogue import make_run_spec_with_scripted_faults
from chaos_harness.harness.api.settings import ANY
from chaos_harness.harness.api.spec import Spec
from chaos_harness.harness.campaign.engine import Budget
from chaos_harness.harness.campaign.explore.branching.start import run_branching_search
from chaos_harness.harness.campaign.explore.search import Exploration
from chaos_harness.harness.run.execute import execute_spec
from chaos_harness.harness.run.random_settings import mark_unset_settings_for_random_choice

MISSED = """
kip279-fast-failover-divergence fetch-not-epoch-fenced kip320-first-try stale-fetch-response-applied
isr-expand-below-leader-epoch-start stale-broker-epoch-isr-join alter-partition-ignores-partition-epoch
elr-keeps-unclean-replica log-recovery-keeps-torn-batch zombie-controller-not-fenced
controller-vote-not-persisted controller-commit-old-term-by-count delayed-endtxn-hits-next-txn
late-produce-after-abort epoch-exhaustion-stuck marker-acked-before-replicated prepare-not-durable
coordinator-serves-without-lease stale-group-coordinator-acks compaction-drops-last-sequence
abd-tag-reuse-after-restart async-read-repair failed-write-reported-as-fail
""".split()  # noqa: SIM905
HALVES = {"development": MISSED[::2], "held-out": MISSED[1::2], "all": MISSED}


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("names", nargs="*", help="Catalogue entries, instead of --half.")
    parser.add_argument("--half", choices=HALVES, default="all")
    parser.add_argument("--methods", nargs="+", choices=("explore", "any"), default=["explore", "any"])
    parser.add_argument("--cpu-seconds", type=float, default=600, help="The budget per bug and method.")
    parser.add_argument("--control", action="store_true", help="Search without the bug, for any anomaly.")
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--cores", type=int)
    parser.add_argument("--journals", type=Path, help="A directory for journals and found runs.")
    asked = parser.parse_args()
    if asked.journals:
        asked.journals.mkdir(parents=True, exist_ok=True)
    for name in asked.names or HALVES[asked.half]:
        spec, expected = build_test(name, asked.seed, has_bug=not asked.control)
        for method in asked.methods:
            search = search_by_branching if method == "explore" else search_with_random_nemeses
            anomalies, seconds = search(name, spec, asked)
            outcome = "found" if anomalies & expected else "other" if anomalies else "missed"
            print(
                f"{name:<42} {method:<8} {outcome:<7} {seconds:5.0f} s  {' '.join(sorted(anomalies))}",
                flush=True,
            )


def build_test(name: str, seed: int, *, has_bug: bool) -> tuple[Spec, set[str]]:
    """Return the test of a catalogue entry without its faults, and the anomalies that reveal the bug."""
    for system in ("broker", "quorum"):
        for entry in registry.load("systems", system).catalogue:
            if entry.name == name:
                directed = make_run_spec_with_scripted_faults(entry, system, seed, wrong=has_bug)
                assert directed is not None
                spec = msgspec.structs.replace(
                    directed, schedule=None, nemesis=ANY, rate=0.0, time_limit_ms=60_000
                )
                return mark_unset_settings_for_random_choice(spec), {*entry.expect, *entry.directed.expect}
    raise SystemExit(f"no catalogue entry is named {name}")


def search_by_branching(name: str, spec: Spec, asked: argparse.Namespace) -> tuple[set[str], float]:
    started = time.process_time()

    def count_cpu_seconds(exploration: Exploration) -> float:
        return exploration.cpu_seconds + time.process_time() - started

    exploration = run_branching_search(
        spec,
        Budget(),
        root=asked.journals,
        cores=asked.cores,
        journal=asked.journals and asked.journals / f"{name}.jsonl",
        observe=lambda so_far: count_cpu_seconds(so_far) >= asked.cpu_seconds or bool(so_far.found),
    )
    return {finding.name for finding, _ in exploration.found}, count_cpu_seconds(exploration)


def search_with_random_nemeses(name: str, spec: Spec, asked: argparse.Namespace) -> tuple[set[str], float]:
    anomalies: set[str] = set()
    started, seed = sum(os.times()[:2]), spec.seed
    while sum(os.times()[:2]) - started < asked.cpu_seconds and not anomalies:
        result = execute_spec(msgspec.structs.replace(spec, seed=seed), root=None).result
        anomalies.update(anomaly.name for anomaly in result.anomalies)
        seed += 1
    return anomalies, sum(os.times()[:2]) - started


if __name__ == "__main__":
    main()
