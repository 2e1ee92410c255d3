"""The compiled reader and its twin give the same columns, whatever the history."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any
from unittest.mock import patch

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from chaos_harness.checkers.transactions.parsing import bulk_loading
from chaos_harness.checkers.transactions.parsing.loading import (
    TransactionHistory,
    read_history_file_line_by_line,
    read_transactions,
)
from chaos_harness.checkers.transactions.parsing.native_parser import load_parser_libraries
from chaos_harness.harness.api.errors import UserError

pytestmark = [
    pytest.mark.native,
    pytest.mark.skipif(load_parser_libraries() is None, reason="no C compiler, or CHAOS_KERNEL=python"),
]

NAMES = st.integers(-3, 12) | st.sampled_from(
    ["x", "", "seven77", "eight888", "é", 'q"', 10**17, 10**18, "12"]
)
WRITTEN = st.integers(-2, 40) | st.sampled_from([10**18 - 1, 10**18, -(10**17), "a", 1.5])
LONGEST = [*range(1, 14), 2, *range(140, 151)]
EXTRA = st.sampled_from(
    [
        *(
            {},
            {},
            {"error": "timed out"},
            {"error": None},
            {"error": "é"},
            {"error": 'said "no"\n'},
            {"error": 1.5},
        ),
        *(
            {"key": None, "node": "n1"},
            {"took": -0.25, "tries": [1, {"at": 0, "ok": True}, []]},
            {"value ": {}},
        ),
    ]
)


@st.composite
def files(draw: st.DrawFn, lists: bool) -> bytes:
    """A history of a few processes, now and then with a mistake, written in one of several ways."""
    write = "append" if lists else "w"
    usual = draw(st.booleans())
    names, written = (st.integers(0, 5), st.integers(0, 40)) if usual else (NAMES, WRITTEN)
    seen = st.lists(written, max_size=4) if lists else written
    micro = st.tuples(st.just("r"), names, st.none()) | st.tuples(st.just(write), names, written)
    transactions = st.lists(micro.map(list), max_size=3)
    busy: dict[Any, Any] = {}
    events: list[dict[str, Any]] = []
    time = 0
    free = [0, 1, 2, "a", 7, 8, 9]  # more than can all crash
    mixed = draw(st.booleans())
    for _ in range(draw(st.integers(1, 14))):
        process = draw(st.sampled_from([*free, *busy]))
        time += draw(st.integers(0, 3))
        event = {"index": 2 * len(events) + draw(st.integers(0, 1)), "time": time, "process": process}
        if draw(st.integers(0, 15)) == 0:
            event |= {"process": "nemesis", "type": "invoke", "f": "kill", "value": {"fault": 0}}
        elif process in busy:
            asked = busy.pop(process)
            type = draw(st.sampled_from(["ok", "ok", "fail", "info"]))
            answer = [[f, k, draw(seen) if f == "r" else v] for f, k, v in asked]
            answers = [answer, answer, asked, answer[:1], None]
            event |= {"type": type, "f": "txn", "value": draw(st.sampled_from(answers))}
            if type != "info" or draw(st.integers(0, 9)) == 0:
                free.append(process)
        else:
            free.remove(process)
            busy[process] = draw(transactions)
            event |= {"type": "invoke", "f": "txn", "value": busy[process]}
        event |= draw(EXTRA)
        events.append(dict(draw(st.permutations(sorted(event.items()))) if mixed else event))
    gaps = draw(st.sampled_from([(",", ":"), (", ", ": ")]))
    end = draw(st.sampled_from(["\n", "\n", "\n\n", "\r\n"]))
    text = end.join(json.dumps(event, separators=gaps) for event in events)
    return (text + draw(st.sampled_from([end, end, "", '{"index": 9']))).encode()


def told(read: Callable[..., TransactionHistory], path: Path, model: str) -> Any:
    try:
        history = read(path, model)
    except UserError as error:
        return str(error)
    columns = {
        name: found.tolist() if isinstance(found, np.ndarray) else found
        for name in history.transactions.__slots__
        if name != "where" and (found := getattr(history.transactions, name)) is not None
    }
    return columns, history.outcome_counts, history.faults, history.end_ns, history.warnings


@pytest.mark.parametrize("model", ["list-append", "rw-register"])
@given(data=st.data())
def test_both_readers_agree(
    tmp_path_factory: pytest.TempPathFactory, model: str, data: st.DataObject
) -> None:
    """Whatever the size of the pieces that are read side by side."""
    path = tmp_path_factory.getbasetemp() / f"{model}.jsonl"
    path.write_bytes(data.draw(files(model == "list-append")))
    with patch.object(bulk_loading, "CHUNK_BYTES", data.draw(st.sampled_from([1 << 22, 300]))):
        assert told(read_transactions, path, model) == told(read_history_file_line_by_line, path, model)


@given(
    reads=st.lists(
        st.tuples(st.integers(0, 1), st.integers(0, 25), st.sampled_from([[], [], [], [1], [15]]))
    ),
    gaps=st.sampled_from([(",", ":"), (", ", ": ")]),
)
def test_lists_that_begin_alike(
    tmp_path_factory: pytest.TempPathFactory,
    reads: list[tuple[int, int, list[int]]],
    gaps: tuple[str, str],
) -> None:
    events: list[dict[str, Any]] = []
    for key, length, more in [(0, 1, []), *reads]:
        for kind, seen in (("invoke", None), ("ok", LONGEST[:length] + more)):
            micro = ["r", key, seen]
            place = len(events)
            events.append(
                {"index": place, "time": place, "process": 0, "type": kind, "f": "txn", "value": [micro]}
            )
    path = tmp_path_factory.getbasetemp() / "alike.jsonl"
    path.write_text("".join(json.dumps(event, separators=gaps) + "\n" for event in events))
    with patch.object(bulk_loading, "_parse_nonstandard_line", side_effect=AssertionError):
        found = bulk_loading.read_history_file_with_c_parser(path, "list-append")
    assert found is not None
    assert told(read_transactions, path, "list-append") == told(
        read_history_file_line_by_line, path, "list-append"
    )
    txns = found.transactions
    assert [txns.get_list_returned_by_read(op) for op in range(len(txns.kind))] == [
        event["value"][0][2] for event in events if event["type"] == "ok"
    ]


def test_damage_in_what_never_ended_is_the_users(tmp_path: Path) -> None:
    path = tmp_path / "history.jsonl"
    path.write_bytes(
        b'{"index":0,"time":0,"process":0,"type":"invoke","f":"txn","value":[["r","\xff",null]]}\n'
    )
    with pytest.raises(UserError, match="never completed: Invalid UTF-8"):
        read_transactions(path, "list-append")
