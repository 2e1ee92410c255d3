"""Detection of `offset-regression`: a committed offset that moved backwards."""

from __future__ import annotations

from ..findings import AnomalyInstance
from ..log.observations import Observations
from .transfers import Transfers


def find_offset_regressions(seen: Observations, transfers: Transfers) -> list[AnomalyInstance]:
    """Find fetches that returned a lower offset than a commit acknowledged before the fetch began.

    No client of these workloads resets offsets on purpose, and a process that takes over resumes from the
    committed offset, so committed offsets never legitimately decrease. There is one finding per fetch and
    partition.
    """
    commits = sorted(transfers.commits, key=lambda commit: commit.known)
    highest: dict[str, tuple[int, int]] = {}
    findings: list[AnomalyInstance] = []
    position = 0
    for fetch in sorted(transfers.fetches, key=lambda fetch: fetch.asked):
        while position < len(commits) and commits[position].known < fetch.asked:
            commit = commits[position]
            for name, offset in commit.offsets.items():
                if name not in highest or offset > highest[name][0]:
                    highest[name] = (offset, commit.operation)
            position += 1
        for name, offset in fetch.offsets.items():
            committed = highest.get(name)
            if committed is not None and offset < committed[0]:
                findings.append(
                    AnomalyInstance(
                        name="offset-regression",
                        partition=name,
                        ops=(
                            *seen.history_indices_of_operation(committed[1]),
                            *seen.history_indices_of_operation(fetch.operation),
                        ),
                        offset=offset,
                        detail={"committed": committed[0]},
                    )
                )
    return findings
