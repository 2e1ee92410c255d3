"""Measures the CPU time of deriving loss, outages and latency.

    python benchmarks/impact.py

It repeats the history of a simulated run, with its faults, up to a million operations. The times are compared
with the CPU time of that run, and with that of pairing invocations with completions, which every check does.
"""

from __future__ import annotations

import gc
import resource
import tempfile
import time
from pathlib import Path

from msgspec.structs import replace

import chaos_harness as chaos
from chaos_harness.harness.impact.loss import add_loss
from chaos_harness.harness.impact.service import measure_service
from chaos_harness.harness.run.stored import store

RUNS = ({"workload": "eos"}, {"system": "quorum", "workload": "register", "time_limit": 30})


def rename(value: object, copy: int) -> object:
    """Make the records of each copy distinct."""
    if isinstance(value, list):
        return [rename(each, copy) for each in value]
    if isinstance(value, dict):
        return {key: rename(each, copy) for key, each in value.items()}
    return f"{value}#{copy}" if isinstance(value, str) else value


def repeat(history: chaos.History, size: int) -> chaos.History:
    events = [op for op in history.ops if not op.f.startswith("final-")]
    return chaos.History(
        replace(
            op,
            index=op.index + copy * len(history),
            time=op.time + copy * history.end_ns,
            value=op.value if op.is_fault else rename(op.value, copy),
        )
        for copy in range(2 * size // len(events) + 1)
        for op in events
    )


def time_measures(history: chaos.History) -> tuple[float, float]:
    """Return the CPU seconds of pairing the events, and of measuring with every tenth operation lost."""
    gc.freeze()
    begun = time.process_time()
    operations = history.operations
    paired = time.process_time()
    lost = tuple(each.invoke.index for each in operations[::10])
    anomaly = chaos.Anomaly(name="lost-write", summary="", ops=(), writes=lost)
    result = chaos.Result(checker="log", verdict=chaos.Verdict.INVALID, anomalies=(anomaly,))
    add_loss(measure_service(history, clients=6), history, [result])
    return paired - begun, time.process_time() - paired


def get_child_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def main() -> None:
    for options in RUNS:
        with tempfile.TemporaryDirectory() as directory:
            before = get_child_seconds()
            chaos.run(nemesis="partition", out=directory, **options)
            run_s = get_child_seconds() - before
            history = store.read_run_history(Path(directory, "latest", store.HISTORY))
        time_measures(chaos.History(history.ops))  # A run has loaded the kinds of fault already.
        print(f"{options['workload']}: {time_measures(history)[1] / run_s:.2%} of the run's CPU time")
        for size in (10_000, 100_000, 1_000_000):
            gc.disable()
            large = repeat(history, size)
            gc.enable()
            pairing_s, measuring_s = time_measures(large)
            count = len(large.operations)
            print(
                f"{count:>11,} operations: {measuring_s / count * 1e6:.1f} µs each, "
                f"{measuring_s / pairing_s:.1f} × pairing"
            )


if __name__ == "__main__":
    main()
