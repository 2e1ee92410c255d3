"""An input of a fold must change an inflated total only if it is known to add something."""

from types import SimpleNamespace

import pytest

from chaos_harness.checkers.app.aggregates.backlog import explain_hidden_backlog
from chaos_harness.checkers.app.aggregates.totals import Total
from chaos_harness.checkers.app.final_reads import Observations
from chaos_harness.harness.tools.app.comparison import DOUBLED, Input, InputAnomaly
from chaos_harness.harness.tools.app.endpoints import OutputKind


@pytest.mark.parametrize(("amounts", "is_doubted"), [({"a": 1}, True), ({"a": 0}, False), ({}, False)])
def test_unchanged_fold(amounts, is_doubted):
    known = Observations(
        inputs=[Input("a", "k", "orders/0", 0)],
        sends={"a": SimpleNamespace(start=2)},
        totals=[Total("k", 5, "totals/0", 0)],
        followed=[SimpleNamespace(end=1, value=[["totals/0", 0, "5", "k"]])],
        contract=SimpleNamespace(functions=("fold",)),
        evaluation=SimpleNamespace(amounts=amounts),
    )
    found = [InputAnomaly(DOUBLED, "k", "", None)]
    assert bool(explain_hidden_backlog(found, known, OutputKind.TOPICS)) == is_doubted
