"""A given schedule that selects messages by kind runs without probes, and a rerun keeps the run's choice."""

import json

import pytest
from msgspec.structs import replace

from chaos_harness.harness.api.probes import omits_probes, pin_schedule
from chaos_harness.harness.api.schedule import Fault, Schedule
from chaos_harness.harness.api.spec import Spec
from chaos_harness.harness.run.execution.execute import execute_spec, repeat_with_settings
from chaos_harness.harness.run.planning.plan import resolve_plan
from tests.command_line import invoke

INTERVAL = "probe.interval.ms"


def make_spec(kind="slow", workload="produce", **params):
    fault = Fault(at_ms=500, kind=kind, selector="b2", duration_ms=500, params=params)
    return Spec(workload=workload, time_limit_ms=3000, rate=20, schedule=Schedule((fault,)))


def run(spec, root):
    """Return the result and the history of a run."""
    outcome = execute_spec(spec, root=root)
    return outcome.result, (outcome.folder / "history.jsonl").read_bytes()


@pytest.mark.long
@pytest.mark.parametrize(
    ("spec", "interval"),
    [(make_spec(kinds=["fetch"]), 0), (make_spec("hold-message", kinds=["fetch"]), 0), (make_spec(), 500)],
)
def test_default_depends_on_the_schedule(tmp_path, spec, interval):
    result, history = run(spec, tmp_path)
    assert any("without probes" in each for each in result.remarks) == (interval == 0)
    assert result.impact.writes is not None
    for given in (0, 500):
        result, other = run(replace(spec, settings={INTERVAL: given}), tmp_path)
        assert (other == history) == (given == interval)
        assert not any("without probes" in each for each in result.remarks)


@pytest.mark.long
def test_polls_do_not_count_as_a_pipelines_output(tmp_path):
    spec = make_spec(workload="eos", kinds=["fetch"])
    impact = run(spec, tmp_path)[0].impact
    assert impact.reads is None and impact.has_reads and INTERVAL in impact.unmeasured["reads"]
    assert run(replace(spec, settings={INTERVAL: 500}), tmp_path)[0].impact.reads is not None


@pytest.mark.long
def test_reruns_of_a_nemesis_keep_its_probes(tmp_path):
    spec = Spec(workload="produce", nemesis="late-messages", time_limit_ms=10_000, rate=10)
    plan = resolve_plan(spec)
    assert omits_probes(replace(spec, schedule=plan.schedule))
    result, history = run(spec, tmp_path / "first")
    assert repeat_with_settings(plan, plan.spec.settings).impact == result.impact
    invoke("replay", tmp_path / "first/latest", "--out", tmp_path / "again")
    assert (tmp_path / "again/latest/history.jsonl").read_bytes() == history
    assert f"{INTERVAL}=500" in json.loads((tmp_path / "again/latest/result.json").read_text())["repro"]


def test_rerun_with_fewer_faults_gains_no_probes():
    spec = resolve_plan(make_spec(kinds=["fetch"])).spec
    assert pin_schedule(spec, spec.schedule) == spec
    assert pin_schedule(spec, Schedule()).settings[INTERVAL] == 0


def test_run_of_an_earlier_release_gains_no_probes():
    stored = Spec(workload="produce", nemesis="late-messages", chaos_version="0.12.0")
    assert resolve_plan(pin_schedule(stored, make_spec(kinds=["fetch"]).schedule)).spec.config[INTERVAL] == 0
