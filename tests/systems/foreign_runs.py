"""Runs of programs that we did not write, through the command line."""

from pathlib import Path

import msgspec

from chaos_harness.harness.api.schedule import Fault, Schedule
from tests.command_line import spawn as chaos


def run(
    folder: Path,
    system: str,
    workload: str,
    *faults: Fault,
    settings: str = "",
    nodes: int = 3,
    clients: int = 0,
    backend: str = "local",
    timeout_s: float = 240,
    accept: tuple[str, ...] = (),
    seconds: int = 12,
) -> tuple[int, str]:
    """Run a test with exactly these faults; settings are words `KEY=VALUE`.

    `clients` 0: as many as the workload has.
    """
    schedule = folder / "faults.json"
    schedule.write_bytes(msgspec.json.encode(Schedule(faults, timeouts="short")))
    words = ["test", "--system", system, "--workload", workload, "--on", backend]
    words += ["--time-limit", str(seconds), "--nodes", str(nodes)]
    words += ["--clients", str(clients)] if clients else []
    words += [word for setting in settings.split() for word in ("--set", setting)]
    words += [word for name in accept for word in ("--accept", name)]
    return chaos(*words, "--schedule", str(schedule), "--out", str(folder), timeout_s=timeout_s)


def anomalies(folder: Path) -> list[str]:
    """Their names, each once."""
    text = sorted(folder.glob("*/result.json"))[-1].read_text()
    results = msgspec.json.decode(text)["results"]
    return list(dict.fromkeys(anomaly["name"] for result in results for anomaly in result["anomalies"]))


def cut_off(selector: str, duration_ms: int = 6_000) -> Fault:
    """From all other nodes, not from the clients."""
    return Fault(
        at_ms=2_000,
        kind="partition",
        selector=selector,
        duration_ms=duration_ms,
        params={"shape": "isolate", "direction": "both", "how": "drop", "clients": False},
    )
