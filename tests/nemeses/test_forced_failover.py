"""Each run of `partition` isolates a leader of an adapter with a protocol."""

import pytest

from chaos_harness.harness.api.spec import Spec
from chaos_harness.harness.run.planning.plan import resolve_plan


def isolates_leader(faults):
    return any(
        each.selector.startswith("leader")
        and (each.params["shape"], each.params["direction"]) == ("isolate", "both")
        and each.duration_ms > 8_000
        for each in faults
    )


@pytest.mark.parametrize(("protocol", "workload"), [("redis", "register"), ("kafka", "eos")])
def test_every_seed_isolates_a_leader(tmp_path, protocol, workload):
    adapter = tmp_path / "slow.toml"
    adapter.write_text(f'protocol = "{protocol}"\nstart = "true {{address}} {{members}}"\nfailover = 8\n')

    def draw(seed, settings):
        spec = Spec(
            system=str(adapter),
            workload=workload,
            nemesis="partition",
            backend="local",
            seed=seed,
            settings=settings,
        )
        return resolve_plan(spec).schedule.faults

    assert all(isolates_leader(draw(seed, {})) for seed in range(12))
    assert not all(isolates_leader(draw(seed, {"fault.failover": False})) for seed in range(12))
