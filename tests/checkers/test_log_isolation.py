"""A read that does not state its isolation level has the configured one."""

import pytest

from chaos_harness.checkers.log.checker import LogChecker
from chaos_harness.harness.api.checker import CheckContext
from chaos_harness.harness.api.history.history import History, HistoryWriter

P = "orders/0"


@pytest.mark.parametrize(("level", "verdict"), [("read_uncommitted", "valid"), ("read_committed", "invalid")])
def test_poll_of_a_record_that_the_final_read_skipped(level, verdict):
    writer = HistoryWriter(None, lambda: 0)
    writer.append(0, "invoke", "txn", value=[["send", P, "a"]])
    writer.append(0, "info", "txn", value=[["send", P, "a"]])
    writer.append(1, "invoke", "send", key=P, value="b")
    writer.append(1, "ok", "send", key=P, value="b", extra={"offset": 2})
    writer.append(2, "invoke", "final-read", key=P)
    read = {"end": 3, "isolation": "read_committed"}
    writer.append(2, "ok", "final-read", key=P, value=[[P, 2, "b"]], extra=read)
    writer.append(3, "invoke", "poll")
    writer.append(3, "ok", "poll", value=[[P, 0, "a"], [P, 2, "b"]])
    result = LogChecker().check(History(writer.ops), CheckContext(config={"isolation.level": level}))
    assert result.verdict == verdict
