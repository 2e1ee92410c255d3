"""How long a Cassandra node may be down before it needs a repair, and how long it may go without one."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Any

from ..experiments.limits import Limit, LimitTest
from ..model import Change, RiskName
from ..quantities import DAY_MS, HOUR_MS
from ..quorum.cluster import Cluster
from ..quorum.limits import (
    MARGIN_MS,
    NODE_AWAY,
    REPAIR_GAP,
    build_grace_trial,
    build_hint_trial,
    can_miss_deletes,
    can_miss_writes,
    get_hint_limit_ms,
)
from .config import Configuration
from .config.rules import spell_duration
from .risks import SAFE_GRACE_S, name_grace_setting

HINTS, WINDOW, GRACE = "hinted_handoff_enabled", "max_hint_window", "gc_grace_seconds"


def list_limits(
    configuration: Configuration, cluster: Cluster, tables: tuple[str, ...]
) -> Iterator[LimitTest]:
    # A remote replica is used only if no local one can be spared.
    local = cluster.keep_local()
    cluster = local if can_miss_writes(local) else cluster
    grace_ms, grace_setting = int(cluster.config["gc.grace.ms"]), name_grace_setting(configuration)

    def describe(name: str, setting: str, **fields: Any) -> Limit:
        unresolved = (
            item.problem for item in configuration.unresolved if setting in {*item.weaker, *item.safer}
        )
        return Limit(
            name=name,
            setting=setting,
            origin=configuration.find_origin(setting),
            topics=tables if setting == grace_setting else (),
            unresolved=next(unresolved, ""),
            **fields,
        )

    def raise_grace(ms: int) -> Change:
        if grace_ms >= ms:
            return {}
        mode = {"tombstone_gc": "timeout"} if configuration.table.tombstone_gc == "immediate" else {}
        seconds = max(SAFE_GRACE_S, _round_up(ms, DAY_MS) // 1000)
        return mode | ({GRACE: str(seconds)} if configuration.table.gc_grace_seconds < ms / 1000 else {})

    def raise_hints(ms: int) -> Change:
        server = configuration.server
        window = {WINDOW: spell_duration(_round_up(ms, HOUR_MS))} if server.max_hint_window_ms < ms else {}
        return {**({} if server.hinted_handoff_enabled else {HINTS: "true"}), **window, **raise_grace(ms)}

    if can_miss_writes(cluster):
        limit_ms = get_hint_limit_ms(cluster)
        is_window = limit_ms == configuration.server.max_hint_window_ms
        setting = (
            HINTS
            if not configuration.server.hinted_handoff_enabled
            else WINDOW
            if is_window
            else grace_setting
        )
        limit = describe(
            NODE_AWAY,
            setting,
            after_ms=limit_ms,
            harm="stale",
            consequence="the node needs a repair",
            advisory=True,
        )
        yield LimitTest(limit, partial(build_hint_trial, cluster), raise_hints, MARGIN_MS)
    if can_miss_deletes(cluster):
        limit = describe(
            REPAIR_GAP,
            grace_setting,
            after_ms=grace_ms,
            harm="resurrected",
            consequence="deleted rows come back, so repair every replica within this time, "
            "and replace a node that was down for longer",
            risk=RiskName.SHORT_GRACE,
        )
        yield LimitTest(limit, partial(build_grace_trial, cluster), raise_grace, MARGIN_MS)
    elif cluster.size > 1:
        limit = Limit(name=REPAIR_GAP, harm="resurrected", consequence="deleted rows stay deleted")
        yield LimitTest(limit, partial(build_grace_trial, cluster))


def _round_up(ms: int, unit_ms: int) -> int:
    return -(-ms // unit_ms) * unit_ms
