"""The selectors `datacenter` and `rack` strike the nodes that `ring.locations` puts there."""

import pytest

from chaos_harness.harness.api import registry
from chaos_harness.harness.api.schedule import Fault, Schedule
from chaos_harness.harness.api.spec import Spec
from chaos_harness.harness.campaign.sweep.failures import list_failures
from chaos_harness.harness.run.execution.execute import execute_spec

LOCATIONS = {"ring.locations": "n1=east/a,n2=east/b,n3=west/a"}
TARGETS = {
    "datacenter(east)": ["n1", "n2"],
    "datacenter(west)": ["n3"],
    "datacenter(dc1)": ["n4"],  # The setting omits this node.
    "rack(east/b)": ["n2"],
    "rack(a)": ["n1", "n3"],
    "all-datacenter(east)": ["n3", "n4"],
}


@pytest.mark.long
@pytest.mark.parametrize("strategy", [{}, {"replication.datacenters": "east=2,west=1"}])
def test_a_site_has_its_own_nodes_under_either_strategy(strategy):
    faults = tuple(
        Fault(kind="pause", selector=selector, at_ms=200 * number, duration_ms=50)
        for number, selector in enumerate(TARGETS)
    )
    spec = Spec(
        system="quorum",
        workload="register",
        nodes=4,
        rate=2,
        time_limit_ms=1_500,
        settings={"conflict": "lww", **LOCATIONS, **strategy},
        schedule=Schedule(faults=faults),
    )
    pauses = [op for op in execute_spec(spec, root=None).history.ops if (op.f, op.type) == ("pause", "ok")]
    assert [list(op.value["targets"]) for op in pauses] == list(TARGETS.values())


def test_a_study_also_loses_the_data_center_of_the_omitted_nodes():
    settings = {"conflict": "lww", "ring.locations": "n3=dc2/a"}
    names = {
        failure.name
        for failure in list_failures(Spec(system="quorum", workload="register", settings=settings))
    }
    assert {"dc1 lost", "dc2 lost"} <= names


def test_a_study_has_every_node_that_the_locations_name():
    assert registry.load("systems", "quorum").count_needed_nodes({"ring.locations": "n5=dc2/a"}) == 5
