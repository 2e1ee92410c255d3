import gc

import pytest

from chaos_harness.harness.api.frozen_heap import freeze_heap


@pytest.mark.parametrize("already", [0, 5])
def test_only_the_outermost_block_unfreezes_and_only_what_it_froze(monkeypatch, already):
    calls = []
    monkeypatch.setattr(gc, "get_freeze_count", lambda: calls.append("count") or already)
    monkeypatch.setattr(gc, "freeze", lambda: calls.append("freeze"))
    monkeypatch.setattr(gc, "unfreeze", lambda: calls.append("unfreeze"))

    with freeze_heap():
        with freeze_heap():
            pass
        assert calls == ["count", "freeze", "freeze"]
    assert calls[3:] == ([] if already else ["unfreeze"])
