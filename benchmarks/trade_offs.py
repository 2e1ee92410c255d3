"""Compares the loss and the outages of pairs of settings in the models with those of Kafka and Cassandra.

    python benchmarks/trade_offs.py [QUESTION...] [--seed N] [--out DIRECTORY]

Each value gets one run on each system, in which a schedule takes nodes away for 15 seconds.
"""

from __future__ import annotations

import argparse
import os
from pathlib import Path

import chaos_harness as chaos
from chaos_harness.reports.impact import describe_impact


def away(kind: str, selector: str, at_ms: int = 4_000, duration_ms: int = 15_000) -> chaos.Fault:
    return chaos.Fault(at_ms=at_ms, kind=kind, selector=selector, duration_ms=duration_ms)


def list_kafka_runs(setting: str, values: tuple, faults: tuple, settings: dict) -> list[dict]:
    return [
        {
            "system": system,
            "workload": "produce",
            "settings": {setting: value, "kafka.version": "4.4.0", **settings},
            "faults": faults,
        }
        for system in ("broker", "kafka")
        for value in values
    ]


def list_quorum_runs() -> list[dict]:
    systems = (
        ({"system": "quorum", "profile": "cassandra"}, "read.quorum", "write.quorum"),
        ({"system": "cassandra"}, "cassandra.reads", "cassandra.writes"),
    )
    return [
        {
            **system,
            "workload": "register",
            "settings": {reads: level, writes: "ONE"},
            "faults": (away("kill", "one-of(all)"),),
        }
        for system, reads, writes in systems
        for level in ("ONE", "ALL")
    ]


QUESTIONS = {
    "acks": list_kafka_runs("acks", (1, "all"), (away("partition", "leader(orders/0)"),), {}),
    "min-isr": list_kafka_runs("min.insync.replicas", (2, 3), (away("kill", "leader(orders/0)"),), {}),
    "unclean": list_kafka_runs(
        "unclean.leader.election.enable",
        (True, False),
        (away("pause", "one-of(followers(orders/0))", 2_000, 6_300), away("kill", "isr(orders/0)", 8_000)),
        # Apache Kafka's brokers are its controllers here, so only one of the three may be down.
        {"replication.factor": 2, "produce.partitions": 1, "min.insync.replicas": 1},
    ),
    "read-quorum": list_quorum_runs(),
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("questions", nargs="*", metavar="|".join(QUESTIONS), default=list(QUESTIONS))
    parser.add_argument("--seed", type=int, default=100)
    parser.add_argument("--out", type=Path, default=Path("chaos-runs/trade-offs"))
    options = parser.parse_args()
    for question in options.questions:
        for run in map(dict, QUESTIONS[question]):
            schedule = chaos.Schedule(faults=run.pop("faults"))
            result = chaos.run(
                **run, schedule=schedule, time_limit=40, rate=40, seed=options.seed, out=options.out
            )
            setting, value = next(iter(run["settings"].items()))
            print(
                f"{run['system']} {setting}={value}: {result.verdict}, at a load of {os.getloadavg()[0]:.1f}"
            )
            print(f"  {describe_impact(result.impact) if result.impact else result.reason}", flush=True)


if __name__ == "__main__":
    main()
