"""Lists of kinds of fault that plug-ins import: made of what each kind says of itself."""

from __future__ import annotations

import pytest

from chaos_harness.harness.api import schedule
from chaos_harness.harness.api.schedule import (
    CHANGES,
    CLIENTS_TAKE,
    KINDS,
    RESOURCE_LIMIT_KINDS,
    THROUGH_ENVIRONMENT,
    UNDO,
    Fault,
    Schedule,
)

ENDED_BY = {
    "partition": "heal-partition",
    "kill": "restart",
    "pause": "resume",
    "power": "restart",
    "wipe": "restart",
    "disk-full": "heal-disk-full",
    "slow-disk": "heal-slow-disk",
    "clock": "heal-clock",
    "cpu": "heal-cpu",
    "memory": "heal-memory",
    "slow": "heal-slow",
    "flaky": "heal-flaky",
    "datagrams": "heal-datagrams",
    "join": "undo-join",
    "leave": "undo-leave",
    "replace": "undo-replace",
    "promote": "undo-promote",
    "hand-over": "undo-hand-over",
    "rolling-restart": "heal-rolling-restart",
    "upgrade": "heal-rolling-restart",
    "crash-at": "disarm",
}


def test_histories_that_are_stored_name_these() -> None:
    assert ENDED_BY.items() <= UNDO.items()
    assert set(UNDO) == KINDS


def test_fault_targets_and_subjects() -> None:
    assert {"kill", "pause", "partition", "slow", "flaky", "datagrams", "away"} == CLIENTS_TAKE
    assert {
        "join",
        "leave",
        "replace",
        "promote",
        "hand-over",
        "rolling-restart",
        "upgrade",
        "admin",
        "compact",
        "defragment",
    } == CHANGES
    assert {"power", "slow-disk", "crash-at", "message-kinds"} == THROUGH_ENVIRONMENT
    assert {"cpu", "memory"} == RESOURCE_LIMIT_KINDS


def test_a_name_that_is_not_there() -> None:
    with pytest.raises(AttributeError, match="no attribute 'KIND'"):
        schedule.KIND  # type: ignore[attr-defined]  # noqa: B018


def test_required_backend_features() -> None:
    faults = (
        Fault(at_ms=0, kind="promote", selector="n2"),
        Fault(at_ms=0, kind="slow", selector="n1", params={"kinds": ["store"]}),
        Fault(at_ms=0, kind="flood", selector="n1"),
    )
    assert Schedule(faults).required_capabilities == {"slow", "message-kinds", "flood"}
