"""Collects what helps to find the cause of a stall in a real run. None of it affects the verdict."""

from __future__ import annotations

from pathlib import Path

import msgspec

from ...api.history.history import History
from ...api.results import Verdict
from ...api.text.masking import mask_secrets_in_text
from ...drivers.system import KAFKA
from ..checking.overload import TIMED_ANOMALIES
from ..checking.result import RunResult
from ..checking.stuck_clients import find_stuck_clients
from ..clients.attempts import is_hang
from ..recording import READS_SKIPPED, RECOVERY_TIMEOUT, Recording
from .context import RunContext

TIMEOUTS = (RECOVERY_TIMEOUT, "final-timeout", READS_SKIPPED)
SUSPICIOUS_NS = 10_000_000_000
DUMP_TIMEOUT_MS = 10_000


async def dump_stacks(run: RunContext) -> None:
    """Take the nodes' stacks if the run may have stalled. Call this last, because it ends Go programs."""
    if run.recording.attempts is None or run.interrupt.requested or run.plan.topology.applications:
        return
    if _has_hung(run.recording) or _may_be_stuck(run):
        try:
            run.recording.stacks = await run.within(run.cluster.dump_stacks(), DUMP_TIMEOUT_MS)
        except Exception as error:
            run.recording.cleanup.append(f"cannot take the nodes' stacks: {type(error).__name__}: {error}")


def add_stall_evidence(
    result: RunResult, history: History, recording: Recording, folder: Path | None
) -> None:
    """Add the stuck clients to a result, and store the stacks unless nothing turned out to be stuck."""
    if recording.attempts is None or result.verdict is Verdict.VALID:
        return
    clients = find_stuck_clients(result.anomalies, history, recording.attempts, recording.failures)
    result.stuck_clients = clients or msgspec.UNSET
    is_stuck = _has_hung(recording) or any(each.name in TIMED_ANOMALIES for each in result.anomalies)
    if folder is None or not is_stuck:
        return
    for node, text in recording.stacks.items():
        path = folder / f"{node}.stacks.txt"
        try:
            path.write_text(mask_secrets_in_text(text), encoding="utf-8")
        except OSError as error:
            recording.cleanup.append(f"cannot write {path}: {error.strerror}")
        else:
            result.stacks = (*(result.stacks or ()), path.name)


def _has_hung(recording: Recording) -> bool:
    has_timed_out = any(each.code in TIMEOUTS for each in recording.problems)
    return has_timed_out or any(map(is_hang, recording.failures))


def _may_be_stuck(run: RunContext) -> bool:
    """Return True if the final phase was slow, or a client's last attempt at something failed.

    Only the checkers can tell whether a consumer or producer is stuck, and they run after the nodes stop.
    """
    recording = run.recording
    needed = run.plan.workload.get_required_capabilities(run.plan.spec.config)
    if not KAFKA & needed or recording.attempts is None or recording.phases.final_ns is None:
        return False
    last = {(each.client, each.op.f): each.done.type for each in recording.attempts.latest.values()}
    is_slow = recording.end_ns - recording.phases.final_ns >= SUSPICIOUS_NS
    return is_slow or any(outcome != "ok" for outcome in last.values())
