"""The advice for each client library names calls and settings that have the promised effect."""

from __future__ import annotations

import pytest

from chaos_harness.checkers.app.explain.client_settings import (
    ClientMisconfiguration,
    fixing_setting,
    revoke_callback_name,
)
from chaos_harness.checkers.app.explain.diagnosis import diagnose_early_commit
from chaos_harness.harness.api.client_activity import ClientActivity
from chaos_harness.harness.api.node import NodeEvent


@pytest.mark.parametrize(
    ("mistake", "library", "needed"),
    [
        (ClientMisconfiguration.NO_TRANSACTION, "aiokafka", "one transactional id per input partition"),
        (ClientMisconfiguration.NO_TRANSACTION, "kafkajs", "one transactional id per input partition"),
        (ClientMisconfiguration.NO_TRANSACTION, "sarama", "AddOffsetsToTxnWithGroupMetadata"),
        (ClientMisconfiguration.NO_TRANSACTION, "sarama", "Net.MaxOpenRequests=1"),
        (ClientMisconfiguration.NOT_IDEMPOTENT, "sarama", "WaitForAll and Net.MaxOpenRequests=1"),
        (ClientMisconfiguration.FROM_THE_END, "kgo", "ConsumeStartOffset"),
    ],
)
def test_advice_is_complete(mistake: ClientMisconfiguration, library: str, needed: str) -> None:
    assert needed in fixing_setting(mistake, library)


def test_kafkajs_gets_no_advice_to_flush_in_a_listener() -> None:
    assert "REBALANCING" not in revoke_callback_name("kafkajs")


@pytest.mark.parametrize(("client", "expected"), [("sarama", True), ("aiokafka", False)])
def test_a_commit_every_second_may_be_the_auto_commit_of_sarama(client: str, expected: bool) -> None:
    who = {"group": "billing", "client": client, "member": "m", "producer_id": -1}
    program = ClientActivity(
        [
            NodeEvent(second * 10**9, "b1", "client-committed", {"offsets": {"orders/0": second}, **who})
            for second in range(1, 9)
        ]
    )
    advice = diagnose_early_commit(program.effective_offset_commits[0][1], program, "", "", ()).advice
    assert ("1 s apart, which is the default auto-commit interval" in advice) is expected
