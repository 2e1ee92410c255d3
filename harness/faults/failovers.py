"""Measures how long a cluster takes to replace a leader, and decides how long faults wait for that."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import msgspec

from ..api.cluster import Cluster
from ..api.durations import OUTLAST_FACTOR
from ..api.fault_kind import fault_kinds
from ..api.nemesis_settings import FAILOVER_TIMEOUT
from ..api.schedule import BEFORE_CRASH
from ..api.system import ClusterView, RoleUnknownError

SERVING_S = 2.0
"""How long a fault outlasts a takeover at most, so that clients reach the successor in the meantime."""
LATER_LIMIT_FACTOR = 2
"""A later fault waits for at most this multiple of the slowest failover after a fault of its kind."""


class Takeover(msgspec.Struct, frozen=True):
    """A node's report that it leads, `seconds` after the start of a fault at its predecessor."""

    fault: int
    kind: str
    leader: str
    successor: str
    seconds: float


class Failovers(msgspec.Struct, frozen=True):
    """The failovers of a run. Stored under `tested.failovers` in `result.json`."""

    takeovers: tuple[Takeover, ...] = ()
    untested: str = ""
    """Why no failover was tested, if no leader ever changed."""


@dataclass
class _Strike:
    """A fault whose targets include a leader."""

    kind: str
    leaders: dict[str, str]
    """The targeted leader of each log."""
    began_ns: int
    is_complete: bool
    """True if it takes exactly one node away from all the others, so that one of them should take over."""
    seconds: float = 0.0
    is_active: bool = True
    limit_s: float | None = None
    """Set once the fault waits for a failover."""
    takeover: Takeover | None = None

    @property
    def has_timed_out(self) -> bool:
        is_due = self.limit_s is not None and self.seconds >= self.limit_s
        return self.is_complete and is_due and self.takeover is None


class FailoverMeter:
    """Follows the leader of each log, from the first fault at whose start it is known."""

    def __init__(self, cluster: Cluster, view: ClusterView) -> None:
        self.is_slow = False
        """True once a takeover has come only because its fault was held."""
        self._cluster = cluster
        self._view = view
        self._first: dict[str, str] = {}
        self._before: dict[str, str] = {}
        self._invoked_ns = 0
        self._strikes: dict[int, _Strike] = {}
        self._has_changed = False
        self._has_disabled_node = False
        cluster.on_event(lambda event: self._update())

    def record_fault_event(self, type: str, f: str, value: Mapping[str, Any]) -> None:
        """Take note of a history event that starts or ends a fault."""
        self._update()
        if f not in fault_kinds():
            if strike := self._strikes.get(value["fault"]):
                strike.is_active = False
        elif type == "invoke":
            self._before = self._get_leaders()
            self._invoked_ns = self._cluster.now_ns()
            self._first = self._before | self._first
        elif type == "ok" and fault_kinds()[f].leaves != "running":
            self._record_start(f, value)

    def _record_start(self, kind: str, value: Mapping[str, Any]) -> None:
        members = self._cluster.members
        targets = [node for node in value.get("targets", ()) if node in members]
        self._has_disabled_node |= bool(targets)
        leaders = {log: node for log, node in self._before.items() if node in targets}
        if not leaders or BEFORE_CRASH in value.get("params", ()):
            return
        is_complete = len(targets) == 1
        if fault_kinds()[kind].aimed_at == "links":
            others = {*members, *self._cluster.topology.dependencies} - {targets[0]}
            cut = {tuple(link) for link in value.get("links", ())}
            is_complete &= all({(targets[0], each), (each, targets[0])} <= cut for each in others)
        elif len(targets) == len(members):
            return
        self._strikes[value["fault"]] = _Strike(kind, leaders, self._invoked_ns, is_complete)

    def may_end(self, position: int, limit_ms: int) -> bool:
        """Return True if the condition `failover` holds for the fault at this position of the schedule."""
        self._update()
        if (strike := self._strikes.get(position)) is None:
            return True
        strike.limit_s = limit_ms / 1000
        if taken := strike.takeover:
            return strike.seconds >= taken.seconds + min(taken.seconds, SERVING_S)
        measured = [each.seconds for each in self._list_takeovers() if each.kind == strike.kind]
        if not strike.is_complete:
            return strike.seconds >= OUTLAST_FACTOR * max(measured, default=0)
        if measured:
            return strike.seconds >= LATER_LIMIT_FACTOR * max(measured)
        return any(each.has_timed_out for each in self._strikes.values() if each is not strike)

    @property
    def has_waited(self) -> bool:
        """True if a fault was held at a leader that should have been replaced."""
        return any(each.is_complete and each.limit_s is not None for each in self._strikes.values())

    def summarize(self) -> Failovers | None:
        """Return the failovers so far, or None if the cluster has no known leader or no node was away."""
        self._update()
        if not (self._first and self._has_disabled_node) or len(self._cluster.members) < 2:
            return None
        untested = "" if self._has_changed else f"no failover was tested: {self._explain()}"
        return Failovers(self._list_takeovers(), untested)

    def _explain(self) -> str:
        complete = [each for each in self._strikes.values() if each.is_complete]
        if not complete:
            return "no fault took just the leader away (try --nemesis leader-kill)"
        longest = max(complete, key=lambda strike: strike.seconds)
        if longest.limit_s is None:
            advice = "--nemesis leader-kill waits for a successor"
        else:
            option = f"--set {FAILOVER_TIMEOUT.name}" if longest.has_timed_out else "--time-limit"
            advice = f"increase {option}, or set `failover` to false in the adapter if the cluster has none"
        leader = next(iter(longest.leaders.values()))
        return f"no node took over while {leader} was away for {longest.seconds:.0f} s ({advice})"

    def _list_takeovers(self) -> tuple[Takeover, ...]:
        return tuple(each.takeover for each in self._strikes.values() if each.takeover)

    def _update(self) -> None:
        if not self._first:
            return
        leaders = self._get_leaders()
        self._has_changed |= any(leaders.get(log, node) != node for log, node in self._first.items())
        for position, strike in self._strikes.items():
            if not strike.is_active:
                continue
            strike.seconds = round((self._cluster.now_ns() - strike.began_ns) / 1e9, 3)
            for log, node in strike.leaders.items():
                if strike.takeover is None and leaders.get(log, node) != node:
                    strike.takeover = Takeover(position, strike.kind, node, leaders[log], strike.seconds)
                    self.is_slow |= strike.limit_s is not None

    def _get_leaders(self) -> dict[str, str]:
        shards: Sequence[str] = getattr(self._view, "shards", ())  # only a view that learns them has any
        leaders = {}
        for log in shards or [each.name for each in self._cluster.topology.client_logs]:
            with contextlib.suppress(RoleUnknownError, KeyError, IndexError):
                leaders[log] = self._view.select("leader", log)[0]
        return leaders
