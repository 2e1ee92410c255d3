"""The plan of the short runs that begin a search on an adapter, and the runs that a series may delete."""

import pytest
from msgspec.structs import replace

from chaos_harness.harness.api.spec import Spec
from chaos_harness.harness.campaign.engine import Budget, Engine
from chaos_harness.harness.campaign.explore.survey import Survey
from chaos_harness.harness.run.planning.plan import resolve_plan
from chaos_harness.reports.survey import build_table


@pytest.mark.long
def test_each_supported_workload_meets_each_fault_until_half_of_the_budget(tmp_path):
    file = tmp_path / "broker.toml"
    file.write_text('protocol = "kafka"\nstart = "true {port}"\nservices.s3.start = "true {port}"')
    now = [0]
    obstacles = dict.fromkeys(("txn", "eos"), "no transactions")
    spec = Spec(system=str(file), workload="produce", backend="local")
    survey = Survey(spec, obstacles, Budget(100, clock=lambda: now[0]), tmp_path, None)
    survey.apply(replace(survey.cells["produce", "none"], status="passed"))  # as from a journal
    jobs = [survey.propose(may_run=True).job for _ in range(9)]
    order = [(each.cell.workload, each.cell.fault) for each in jobs]
    assert order[:3] == [("group", "none"), ("produce", "kill"), ("group", "no s3")]
    assert all(resolve_plan(each.spec).schedule.faults for each in jobs[1:])
    heading, *rows = build_table(list(survey.cells.values()))
    assert heading[1:7] == ["none", "kill", "no s3", "partition", "lost-responses", "pause"]
    assert [row[:2] for row in rows[:2]] == [["produce", "passed"], ["txn", "not run"]]
    now[0] = 50
    assert survey.propose(may_run=True) is None


def test_copy_of_a_series_does_not_own_the_runs_of_the_original(tmp_path):
    engine = Engine(root=tmp_path / "copy")
    assert engine.owns(str(tmp_path / "copy/run"))
    assert not any(engine.owns(str(tmp_path / each)) for each in ("original/run", "copy/../run", "copy"))
