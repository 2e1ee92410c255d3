"""The reports of a client affect the verdict, even if the workload catches the exception."""

import itertools

import pytest

from chaos_harness.harness.api.clients.client_reports import report_reply
from chaos_harness.harness.api.failures import STALL, Failure
from chaos_harness.harness.api.probes import without_probes
from chaos_harness.harness.api.results import Verdict
from chaos_harness.harness.api.spec import Spec
from chaos_harness.harness.run.checking.failure_results import review_stalls
from chaos_harness.harness.run.execution.execute import execute_spec
from chaos_harness.harness.run.recording import CLIENT_ERROR, Problem
from chaos_harness.systems.clients.kafka import consumer

pytestmark = pytest.mark.long


def run(monkeypatch, make_error, **options):
    """Run a test in which the client raises an error at the fifth record that it reads."""
    create, calls = consumer.Record, itertools.count(1)

    def create_or_raise(*arguments, **fields):
        if next(calls) == 5:
            raise make_error()
        return create(*arguments, **fields)

    monkeypatch.setattr(consumer, "Record", create_or_raise)
    spec = Spec(workload="produce", nemesis="none", time_limit_ms=2_000, **options)
    return execute_spec(without_probes(spec), root=None).result


def report():
    return report_reply("Fetch", b"\xff", "undecodable")


def test_impossible_reply_is_quoted(monkeypatch):
    [anomaly] = run(monkeypatch, report).anomalies
    assert anomaly.name == "impossible-reply"
    assert r"`Fetch` returned b'\xff'" in anomaly.summary


def test_impossible_reply_can_be_accepted(monkeypatch):
    assert run(monkeypatch, report, accept=("impossible-reply:undecodable",)).verdict is Verdict.VALID


@pytest.mark.parametrize(("error", "codes"), [(ValueError, (CLIENT_ERROR,)), (ConnectionResetError, ())])
def test_only_a_bug_of_the_client_makes_the_run_unknown(monkeypatch, error, codes):
    result = run(monkeypatch, error)
    assert (result.reason_codes, result.anomalies) == (codes, [])


@pytest.mark.parametrize(("code", "is_doubted"), [(CLIENT_ERROR, True), ("final-timeout", False)])
def test_broken_client_proves_no_stall(code, is_doubted):
    [stall] = review_stalls([Failure(kind=STALL, node="", time=0, summary="")], [Problem("", code=code)], ())
    assert bool(stall.doubt) == is_doubted
