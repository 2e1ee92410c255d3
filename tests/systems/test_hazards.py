"""The tables of hazards are complete, and each of their commands shows its anomaly."""

import json
import shlex

import pytest

from chaos_harness.harness.api import registry
from chaos_harness.harness.api.blame import fill_default_settings
from chaos_harness.harness.api.spec import Spec
from chaos_harness.harness.run.checking.hazards import list_costs, list_hazards
from chaos_harness.harness.run.planning.plan import resolve_plan
from tests.command_line import spawn

SYSTEMS = ("broker", "quorum")
ROWS = [
    pytest.param(name, row, id=f"{name}-{row.setting}={row.settings.get(row.setting)}-{row.expect[0]}")
    for name in SYSTEMS
    for row in registry.load("systems", name).hazards.rows
]


def list_workloads(system):
    available = registry.load_available("workloads")
    bundled = [each for _, each in available if type(each).__module__.startswith("chaos_harness.")]
    return [each for each in bundled if each.requires <= system.capabilities]


def list_values(setting):
    if setting.choices:
        return setting.choices
    if isinstance(setting.default, str):
        return ("ONE", "ANY", "ALL") if setting.name.endswith(".quorum") else ()
    return [value for value in (-1, 0, 1, 1_000) if setting.minimum is None or value >= setting.minimum]


def vary_settings(system, workload):
    """Yield the defaults and the least safe bases, each with every single change."""
    defaults = fill_default_settings(system, fill_default_settings(workload, {}))
    risky = {"kafka.version": "4.4.0"} if system.releases else system.profiles["cassandra"]
    for base in (defaults, defaults | risky):
        for setting in (*system.settings, *workload.settings):
            yield from (base | {setting.name: value} for value in list_values(setting))


@pytest.mark.long
@pytest.mark.parametrize("name", SYSTEMS)
def test_every_setting_that_permits_an_anomaly_has_a_row(name):
    system = registry.load("systems", name)
    permitted = {
        (cost.setting, each)
        for workload in list_workloads(system)
        for config in vary_settings(system, workload)
        for cost in list_costs(system, workload, config, 3)
        for each in cost.permits
    }
    listed = {(row.setting, row.permits) for row in system.hazards.rows}
    assert {setting for setting, _ in permitted} == {setting for setting, _ in listed}
    assert listed <= permitted


@pytest.mark.long
@pytest.mark.parametrize("name", SYSTEMS)
def test_every_misconfiguration_of_the_catalogue_gets_a_remark(name):
    system = registry.load("systems", name)
    unremarked = set()
    for entry in (each for each in system.catalogue if each.kind == "configuration"):
        plan = resolve_plan(Spec(system=name, workload=entry.workload, settings=entry.settings))
        hazards = list_hazards(plan.spec, system, plan.workload.checkers)
        if not any(set(entry.expect) & set(each.anomalies) for each in hazards):
            unremarked.add(entry.name)
    # The defaults permit these.
    assert unremarked <= {"all-replicas-power-loss-async-flush", "abd-used-for-rmw", "lww-rmw-lost-update"}


@pytest.mark.parametrize(("name", "row"), ROWS)
def test_the_settings_of_a_row_get_its_remark(name, row):
    spec = Spec(system=name, workload=row.workload, nodes=row.nodes, settings=row.settings)
    plan = resolve_plan(spec)
    effects = [each.effect for each in list_hazards(plan.spec, plan.system, plan.workload.checkers)]
    assert (row.effect in effects) is bool(row.settings)
    assert set(row.expect) <= set(registry.list_anomaly_names())
    assert {*row.workloads, *row.immune} <= set(registry.list_names("workloads"))
    assert set(row.unless) <= set(plan.spec.config)


@pytest.mark.long
@pytest.mark.sample(2)
@pytest.mark.parametrize(("name", "row"), [each for each in ROWS if each.values[1].nemesis])
def test_the_command_of_a_row_shows_its_anomaly(name, row, tmp_path):
    _, *words, option, seeds = shlex.split(row.format_command(name))
    assert option == "--seeds"

    def is_shown(seed):
        _, output = spawn(*words, "--seed", str(seed), "--json", "--out", tmp_path)
        [run] = json.loads(output.splitlines()[0])["runs"]
        return any(each["name"] == row.expect[0] and each["blame"] != ["server"] for each in run["anomalies"])

    # The seeds run one at a time, so that those after the first finding cost nothing.
    assert any(map(is_shown, range(int(seeds))))
