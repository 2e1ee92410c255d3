"""What faults cost a program that does everything right."""

from __future__ import annotations

from chaos_harness.checkers.app.latency import _measure_backlog

S = 1_000_000_000


def spans(*seconds: tuple[float, float]) -> list[tuple[int, int]]:
    return [(int(sent * S), int(seen * S)) for sent, seen in seconds]


def test_stall_is_waiting_inputs_without_output() -> None:
    assert _measure_backlog(spans((0, 1), (2, 12), (3, 12), (4, 13))) == (3, 10.0)


def test_it_does_not_while_there_is_nothing_to_do() -> None:
    assert _measure_backlog(spans((0, 0.5), (60, 60.5))) == (1, 0.5)


def test_nor_while_others_get_theirs() -> None:
    assert _measure_backlog(spans((0, 9), (1, 2), (2, 4), (4, 6), (6, 8))) == (2, 2.0)


def test_an_output_that_was_seen_before_its_input_was_acknowledged_did_not_wait() -> None:
    assert _measure_backlog(spans((5, 4))) == (0, 0.0)
