"""A replica that is away for longer than a limit causes an anomaly whose blame names the setting."""

import pytest

from chaos_harness.harness.api.spec import Spec
from chaos_harness.harness.run.execution.execute import execute_spec

pytestmark = pytest.mark.long


def run(workload, settings):
    spec = Spec(
        system="quorum",
        profile="cassandra",
        workload=workload,
        nemesis="absence",
        time_limit_ms=15_000,
        rate=30,
        settings=settings,
    )
    return execute_spec(spec, root=None).result


@pytest.mark.parametrize(
    ("workload", "setting", "anomaly"),
    [
        ("kv-delete-once", "gc.grace.ms", "resurrected-delete"),
        ("convergence", "max.hint.window.ms", "divergence"),
    ],
)
def test_a_long_absence_blames_the_expired_setting(workload, setting, anomaly):
    anomalies = run(workload, {"absence.setting": setting}).anomalies
    assert {each.permitted_by.setting for each in anomalies if each.name == anomaly} == {setting}


def test_an_absence_within_the_limits_is_valid():
    assert run("kv-delete-once", {"absence.within": True}).verdict == "valid"
