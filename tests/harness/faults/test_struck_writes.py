"""Which operations show that a shard takes writes while its leader is away."""

import pytest

from chaos_harness.harness.api.history.ops import NEMESIS, Op
from chaos_harness.harness.faults.struck_writes import StruckWrites


@pytest.mark.parametrize(
    ("f", "value", "is_write"),
    [
        ("txn", [["r", "x", None], ["append", "x", 1]], True),
        ("txn", [["r", "x", None]], False),
        ("txn", [["poll"]], False),
        ("transfer", {"inputs": [1]}, True),
        ("transfer", {"inputs": []}, False),
        ("read", None, False),
        ("consume", None, False),
    ],
)
def test_only_a_write_ends_the_failure_of_writes(f, value, is_write):
    ops = [Op(index=0, time=0, type="ok", process=NEMESIS, f="kill")]
    writes = StruckWrites(ops, "n1", "")
    for name, argument, outcome in (("write", 1, "fail"), (f, value, "ok")):
        for type in ("invoke", outcome):
            ops.append(Op(index=len(ops), time=len(ops), type=type, process=0, f=name, value=argument))
    writes.update()
    assert (writes.is_failing, writes.elsewhere is not None) == (not is_write, is_write)
