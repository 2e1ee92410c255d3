"""The measured outages agree with the true ones of generated stores. `outage_oracle.py` runs more seeds."""

import pytest
from outage_oracle import draw_example, list_violations, run_example

from tests.seeds import seeds

pytestmark = pytest.mark.long

MOVED_CLIENTS = 20002
"""A healthy store whose clients leave one paused node for another, which is paused later."""


@pytest.mark.parametrize("seed", [*seeds(400, at_once=50), MOVED_CLIENTS])
def test_limits_and_bounds_agree_with_the_truth(seed):
    example = draw_example(seed)
    result, world = run_example(example)
    # At three requests a second, a brief fault may meet none, and such a run has tested nothing.
    assert result.verdict == "valid" or (result.verdict, result.reason_codes) == ("unknown", ("no-overlap",))
    assert not list(list_violations(example, result, world)), example
