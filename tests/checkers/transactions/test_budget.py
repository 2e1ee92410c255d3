"""A cycle search that exceeds its budget leaves a doubt only if it has found no cycle."""

from dataclasses import replace

import pytest

from chaos_harness.checkers.transactions import checker
from chaos_harness.harness.api.checker import CheckContext
from chaos_harness.harness.api.history.history import build_history
from chaos_harness.harness.run.checking.verdict import compute_verdict


@pytest.mark.parametrize(("cut", "is_complete"), [("G2-item", True), ("G1c", False)])
def test_write_skew_beside_an_unfinished_search(monkeypatch, cut, is_complete):
    find = checker._find_all_anomalies
    monkeypatch.setattr(checker, "_find_all_anomalies", lambda *args: replace(find(*args), cut=(cut,)))
    events = [
        {"process": process, "type": type, "f": "txn", "value": [["r", read, seen], ["append", written, 1]]}
        for type, seen in (("invoke", None), ("ok", []))
        for process, (read, written) in enumerate(("xy", "yx"))
    ]
    result = compute_verdict(build_history(events), CheckContext(), ["elle"], scheduled=None)
    assert [each.name for each in result.anomalies] == ["G2-item"]
    assert (result.unchecked_because is None) == is_complete
