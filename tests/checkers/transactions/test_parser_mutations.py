"""A seeded mutation test of the C parser and joiner.

The fast loaders must survive any damaged history. If they accept one in the standard format, they must agree
with the general loader. Under `make check-sanitizers`, this test also detects memory errors and undefined
behaviour.
"""

from __future__ import annotations

import json
import re
from pathlib import Path
from random import Random
from typing import Any

import numpy as np
import pytest

from chaos_harness.checkers.transactions.micro_operations import Model, Transactions
from chaos_harness.checkers.transactions.parsing import bulk_loading, imported
from chaos_harness.checkers.transactions.parsing.loading import read_history_file_line_by_line
from chaos_harness.checkers.transactions.parsing.native_parser import load_parser_libraries

pytestmark = [
    pytest.mark.native,
    pytest.mark.skipif(load_parser_libraries() is None, reason="no C compiler, or CHAOS_KERNEL=python"),
]

MUTANTS = 500
TOKENS = (
    *(bytes([byte]) for byte in b'[]{}",: \\\n\r-.e0179#\0\xff'),
    *(b"null", b"nil", b"true", b"[]", b"[" * 30, b"9" * 18, b"9" * 40, b"-9223372036854775808"),
    *(b",1" * 200, b" 1" * 200, b"[:r 0 0] " * 50, b'["r",0,null],' * 50, b"x" * 200),
)


def make_history(random: Random, model: Model, syntax: str) -> bytes:
    """Return a well-formed history in which later reads of a list extend earlier ones."""
    lists = model == "list-append"
    written: dict[int | str, list[int]] = {0: [], 1: [], "key": []}
    lines: list[str] = []
    for process in range(random.randint(1, 6)):
        invoked: list[Any] = []
        completed: list[Any] = []
        for key in random.choices(list(written), k=random.randint(1, 4)):
            if random.random() < 0.5:
                written[key].append(len(written[key]) + 8)
                invoked.append(["append" if lists else "w", key, written[key][-1]])
                completed.append(invoked[-1])
            else:
                invoked.append(["r", key, None])
                completed.append(["r", key, written[key][:] if lists else max(written[key], default=None)])
        outcome = random.choice(["ok", "ok", "ok", "fail", "info"])
        for kind, value in (("invoke", invoked), (outcome, completed)):
            event = {"index": len(lines), "time": len(lines), "process": process, "type": kind, "f": "txn"}
            extra = random.choice([{}, {}, {"error": "timeout"}, {"detail": [-1.5, {"retry": True}]}])
            if syntax == "json":  # a file with other fields goes to the Python reader, which reports them
                extra = {"error": "timeout"} if kind in ("fail", "info") else {}
            lines.append(json.dumps({**event, "value": value, **extra}, separators=(",", ":")))
    text = "\n".join(lines) + "\n"
    if syntax == "edn":
        text = re.sub(r'"(\w+)"', r":\1", re.sub("[:,]", " ", text)).replace("null", "nil")
    return text.encode()


def mutate(random: Random, original: bytes) -> bytes:
    text = bytearray(original)
    for _ in range(random.choice([1, 1, 1, 2, 5])):
        start = random.randrange(len(text) + 1)
        end = start + random.choice([0, 1, 1, 2, 8, 80])
        match random.randrange(6):
            case 0:
                del text[start:end]
            case 1:
                del text[start:]
            case 2:
                text[start:start] = text[start:end]
            case 3:
                text[start : start + 1] = random.randbytes(1)
            case 4:
                text[start:end] = random.choice(TOKENS)
            case _:  # A changed number often passes the parser and reaches the joiner.
                if number := re.compile(rb"\d+").search(bytes(text), start):
                    text[number.start() : number.end()] = b"%d" % random.randrange(12)
    return bytes(text)


def get_columns(transactions: Transactions) -> dict[str, Any]:
    columns = {name: getattr(transactions, name) for name in transactions.__slots__}
    return {name: column.tolist() for name, column in columns.items() if isinstance(column, np.ndarray)}


@pytest.mark.long
@pytest.mark.parametrize("model", ["list-append", "rw-register"])
@pytest.mark.parametrize("syntax", ["standard", "json", "edn"])
def test_damaged_histories(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, syntax: str, model: Model
) -> None:
    random = Random(f"{syntax} {model}")
    path = tmp_path / ("history.edn" if syntax == "edn" else "history.jsonl")
    accepted = 0
    for _ in range(MUTANTS):
        text = mutate(random, make_history(random, model, syntax))
        path.write_bytes(text)
        chunk_size = random.choice([200, 1 << 22, 1 << 22])
        monkeypatch.setattr(bulk_loading, "CHUNK_BYTES", chunk_size)
        monkeypatch.setattr(imported, "CHUNK_BYTES", chunk_size)
        result = (
            bulk_loading.read_history_file_with_c_parser(path, model)
            if syntax == "standard"
            else imported.read_with_c_parser(path, model)
        )
        if result is None:
            continue
        accepted += 1
        if syntax == "standard":
            assert get_columns(result.transactions) == get_columns(
                read_history_file_line_by_line(path, model).transactions
            ), text
    assert MUTANTS / 20 < accepted < MUTANTS * 0.9, "the mutants must exercise both outcomes"
