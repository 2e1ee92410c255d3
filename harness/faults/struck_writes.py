"""Follows the clients' writes to a shard while its leader is away."""

from __future__ import annotations

from collections.abc import Sequence

from ..api.history.ops import NEMESIS, READ_ONLY_FUNCTIONS, Op, Process


class StruckWrites:
    """The outcomes of the writes that are sent from now on. Times are those of the history, in seconds.

    `shard` is empty if the cluster has only one. A client that names no node, or only a proxy, counts as
    writing to another node than the leader.
    """

    def __init__(self, ops: Sequence[Op], leader: str, shard: str) -> None:
        self.shard = shard
        self.began_s = self.acknowledged_s = ops[-1].time / 1e9
        self.at_leader_s: float | None = None
        """When the leader last acknowledged a write."""
        self.elsewhere: tuple[float, float] | None = None
        """When other nodes acknowledged the first and the last write since `forget_elsewhere`."""
        self.is_tried = False
        self.is_failing = False
        """True if a write has failed since the last acknowledgement."""
        self.error = ""
        """The latest such error of another node."""
        self._ops = ops
        self._leader = leader
        self._read = len(ops)
        self._sent: set[Process] = set()

    def forget_elsewhere(self) -> None:
        self.elsewhere = None

    def update(self) -> None:
        for op in self._ops[self._read :]:
            if op.process == NEMESIS or op.f in READ_ONLY_FUNCTIONS:
                continue
            if op.type == "invoke":
                self._sent.add(op.process)
            elif op.process in self._sent and op.extra.get("shard", "") == self.shard:
                self._record(op)
        self._read = len(self._ops)

    def _record(self, op: Op) -> None:
        node, time_s = op.extra.get("node"), op.time / 1e9
        self.is_tried = True
        self.is_failing = op.type != "ok"
        if self.is_failing:
            if node not in (None, self._leader) and op.error:
                self.error = f"{node}: {op.error}"
            return
        self.acknowledged_s, self.error = time_s, ""
        if node == self._leader:
            self.at_leader_s = time_s
        else:
            self.elsewhere = (self.elsewhere[0] if self.elsewhere else time_s), time_s
