"""Runs the bundled studies that have an outage on Apache Kafka and Cassandra (`make studies-real`).

    python benchmarks/trade_offs.py [STUDY...] [--row NAME] [--client bundled|java] [--out DIRECTORY]

Each row gets one run, whose figures go to docs/reference/studies_real.jsonl. Rows that the file has are
skipped, and a run on a busy machine is not stored, so repeat the command until it reports nothing left.
"""

from __future__ import annotations

import argparse
import os
import runpy
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import msgspec
from kafka_clients import BUILD, BUILDS, CLIENTS, ROOT

from chaos_harness.harness.api.durations import shift_fault
from chaos_harness.harness.api.history.history import read_history
from chaos_harness.harness.api.history.op_kinds import KINDS
from chaos_harness.harness.api.impact import Impact
from chaos_harness.harness.api.spec import Spec
from chaos_harness.harness.campaign.sweep.figures import LOST, READ_OUTAGE, WRITE_OUTAGE, summarize_impacts
from chaos_harness.harness.campaign.sweep.matrix import cell_spec, load_matrix
from chaos_harness.harness.impact.service import collect_requests, measure_service
from chaos_harness.harness.impact.spans import SECOND, Span
from chaos_harness.harness.impact.traffic import list_requests
from chaos_harness.harness.run.execution.execute import execute_spec

MANUAL = runpy.run_path(str(ROOT / "docs/reference/studies.py"))
STUDIES = (
    "broker-crash", "acks", "min-insync-replicas", "unclean-election", "consumer-crash", "producer-crash",
    "quorum-pairs",
)  # fmt: skip
JAVA_ROWS = {"broker-crash": ("killed",), "acks": ("acks=all",), "consumer-crash": ("eager", "cooperative")}
MAX_LOAD = 6
JAVA_START_MS = 15_000
CASSANDRA_START_MS = 30_000


def list_rows(studies: list[str]) -> Iterator[tuple[str, str, str]]:
    """Yield the study, the row and the client of each run."""
    for study in studies:
        yield from ((study, row.name, "bundled") for row in load_matrix(study).rows)
        yield from ((study, row, "java") for row in JAVA_ROWS.get(study, ()))


def build_spec(study: str, name: str, client: str) -> Spec:
    matrix = load_matrix(study)
    spec = cell_spec(matrix, next(row for row in matrix.rows if row.name == name), "schedule", MANUAL["SEED"])
    if spec.system == "quorum":
        return _move_to_cassandra(spec)
    settings = {**spec.settings, "process.roles": "broker"}
    spec = msgspec.structs.replace(spec, system="kafka", backend="local", settings=settings)
    return _use_java(spec) if client == "java" else spec


def _use_java(spec: Spec) -> Spec:
    if not (ROOT / BUILD / "java/Driver.class").exists():
        for command in BUILDS["java"]:
            subprocess.run(command, shell=True, check=True, cwd=ROOT)
    assert spec.schedule is not None
    faults = tuple(shift_fault(each, JAVA_START_MS) for each in spec.schedule.faults)
    # A driver cannot run `group`. The consumers of `queue` are a group too, on the clients with odd numbers.
    workload, partitions = ("queue", 6) if spec.workload == "group" else ("produce", 1)
    settings = {
        name: value for name, value in spec.settings.items() if not name.startswith(("group.", "witness."))
    }
    return msgspec.structs.replace(
        spec,
        workload=workload,
        driver=CLIENTS["java"][1].replace(BUILD, str(ROOT / BUILD)),
        concurrency=spec.concurrency or 2,
        time_limit_ms=spec.time_limit_ms + JAVA_START_MS,
        schedule=msgspec.structs.replace(spec.schedule, faults=faults),
        # The probes would use the bundled client.
        settings={**settings, f"{workload}.partitions": partitions, "probe.interval.ms": 0},
    )


def measure_sends(folder: Path, impact: Impact) -> Impact:
    """Return the impact with the outages of the workload's own sends, from just before the first fault."""
    history = read_history(folder / "history.jsonl")
    span = Span(int((impact.faults[0].start_s - 1) * SECOND), int(impact.end_s * SECOND))
    requests = [
        each for each in list_requests(history.operations, span.end, KINDS) if each.wait.start > span.start
    ]
    return msgspec.structs.replace(
        impact, writes=measure_service(history, collect_requests(requests, span)).writes
    )


def _move_to_cassandra(spec: Spec) -> Spec:
    assert spec.schedule is not None
    faults = tuple(msgspec.structs.replace(each, selector="c3") for each in spec.schedule.faults)
    return msgspec.structs.replace(
        spec,
        system="cassandra",
        time_limit_ms=spec.time_limit_ms + CASSANDRA_START_MS,
        backend="local",
        schedule=msgspec.structs.replace(spec.schedule, faults=faults),
        settings={
            "cassandra.reads": spec.settings["read.quorum"],
            "cassandra.writes": spec.settings["write.quorum"],
            "register.rereads": 0,
        },
    )


def measure(study: str, row: str, client: str, out: Path) -> bool:
    """Run one row, and return True if its figures were stored."""
    loads = {0: os.getloadavg()[0]}

    def sample_load(_: object) -> None:
        loads[int(time.monotonic())] = os.getloadavg()[0]

    spec = build_spec(study, row, client)
    outcome = execute_spec(spec, root=out, observe=sample_load)
    result, impact = outcome.result, outcome.result.impact
    if result.interrupted:
        raise KeyboardInterrupt
    load = round(statistics.mean(loads.values()), 1)
    if spec.driver and spec.workload == "produce" and impact and impact.faults and outcome.folder:
        impact = measure_sends(outcome.folder, impact)
    every = summarize_impacts([impact] if impact else [])
    figures = {name: every[name] for name in (LOST, WRITE_OUTAGE, READ_OUTAGE) if name in every}
    shown = "; ".join(f"{name} {each.format_spread()}" for name, each in figures.items())
    print(
        f"{study}, {row}, {client} client, load {load}: {result.verdict} ({result.reason}); {shown}",
        flush=True,
    )
    if load > MAX_LOAD or result.verdict == "unknown" or figures.keys() <= {LOST}:
        return False
    with MANUAL["REAL"].open("ab") as file:
        file.write(msgspec.json.encode(MANUAL["RealRun"](study, row, client, load, figures)) + b"\n")
    return True


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("studies", nargs="*", metavar="STUDY", default=list(STUDIES))
    parser.add_argument("--row")
    parser.add_argument("--client", choices=("bundled", "java"))
    parser.add_argument("--out", type=Path, default=Path("chaos-runs/trade-offs"))
    options = parser.parse_args()
    done = {(run.study, run.row, run.client) for run in MANUAL["read_real_runs"]()}
    left = [
        (study, row, client)
        for study, row, client in list_rows(options.studies)
        if (study, row, client) not in done
        and options.row in (None, row)
        and options.client in (None, client)
    ]
    missed = [each for each in left if not measure(*each, options.out)]
    print(f"left: {'; '.join(', '.join(each) for each in missed) or 'nothing'}")
    sys.exit(bool(missed))


if __name__ == "__main__":
    main()
