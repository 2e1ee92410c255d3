"""The transactions that only fencing could have stopped, and their nearest neighbours that prove nothing."""

import pytest

from chaos_harness.harness.api.history.ops import Op
from chaos_harness.harness.self_test.kafka_zombies import list_zombies

S = 10**9


def transfer(process, start, end, *, key="0", claim, stall_ms=0, inputs=(1,), type="ok"):
    extra = {"claim": claim, "stall_ms": stall_ms}
    done = extra | {"outcome": "committed" if type == "ok" and inputs else "unknown"}
    common = {"index": 0, "process": process, "f": "transfer", "key": key}
    return [
        Op(time=start * S, type="invoke", extra=extra, **common),
        Op(time=end * S, type=type, value={"inputs": list(inputs)}, extra=done, **common),
    ]


@pytest.mark.parametrize(
    ("stalled", "successor", "expected"),
    [
        ({}, {}, ["ok"]),
        ({"type": "info"}, {}, ["info"]),
        ({"stall_ms": 2_000}, {}, []),  # it may have committed before the successor started
        ({"stall_ms": 8_000}, {}, []),  # the timeout ends it anyway
        ({"inputs": ()}, {}, []),
        ({}, {"key": "1"}, []),
        ({}, {"claim": 0}, []),
        ({}, {"type": "info"}, []),
    ],
)
def test_list_zombies(stalled, successor, expected):
    first = transfer(1, 0, 9, **{"claim": 1, "stall_ms": 5_000} | stalled)
    second = transfer(2, 1, 3, **{"claim": 2} | successor)
    operations = sorted(first + second, key=lambda op: op.time)
    assert [op.type for op in list_zombies(operations, 8_000)] == expected
