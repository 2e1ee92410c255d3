"""The scenarios that wait for a run, and the rounds that they form."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable

from ..requests.points import Point
from ..scenarios import MAX_ROUND, Scenario, can_share, join_scenarios

MIN_ROUND_S = 5.0
"""Shorter tests cost little to repeat, and the faults of a round would mostly overlap in them."""
OVERHEAD_S = 2.0
"""About how long the recovery and the checks of a scenario take."""
TEST_RUNS = 1.5
"""About how often the tests run for a scenario."""


class Backlog:
    """`test_s` is the duration of the tests. Without `may_share`, there are no rounds."""

    def __init__(self, scenarios: Iterable[Scenario], test_s: float, *, may_share: bool) -> None:
        self.scenarios = list(scenarios)
        self._test_s = test_s
        self._may_share = may_share
        self._alone: set[str] = set()
        self._passed = 0
        self._failed = 0

    def count(self, *, passed: int = 0, failed: int = 0) -> None:
        """Record the results of some scenarios, which decide how many points the next rounds get."""
        self._passed += passed
        self._failed += failed

    def list_fitting(self, left_s: float) -> list[Scenario]:
        return [
            each for each in self.scenarios if self._test_s + (each.seconds if each.is_long else 0) <= left_s
        ]

    def take(
        self, *, needs_power: bool, left_s: float = math.inf, prefers_long: bool = False
    ) -> Scenario | None:
        """Remove and return the next scenario or round that a run can try."""
        fitting = [each for each in self.list_fitting(left_s) if each.needs_power == needs_power]
        if prefers_long:
            fitting.sort(key=lambda each: not each.is_long)
        members = fitting[:1]
        # A failed round costs a fresh project, so a round is only as long as failures have been apart.
        limit = MAX_ROUND
        if members and members[0].point:
            limit = min(limit, self._passed // (self._failed + 1))
        for other in fitting[1:]:
            if len(members) < limit and all(self._can_share(each, other) for each in members):
                members.append(other)
        self.scenarios = [each for each in self.scenarios if not any(each is member for member in members)]
        return join_scenarios(members) if members else None

    def put_back(self, scenarios: Iterable[Scenario], *, alone: bool = False) -> None:
        """Let some scenarios be the next. With `alone`, they join no further round."""
        scenarios = list(scenarios)
        self.scenarios[:0] = scenarios
        self._alone.update(each.name for each in scenarios if alone)

    def insert(self, scenarios: Iterable[Scenario], get_rank: Callable[[Scenario], tuple[bool, int]]) -> None:
        """Add each scenario after the last one whose rank is not higher."""
        for scenario in scenarios:
            ranks = map(get_rank, self.scenarios)
            index = max((i for i, rank in enumerate(ranks, start=1) if rank <= get_rank(scenario)), default=0)
            self.scenarios.insert(index, scenario)

    def drop(self, point: Point) -> list[Scenario]:
        """Remove and return the scenarios of a point."""
        dropped = [each for each in self.scenarios if each.point == point]
        self.scenarios = [each for each in self.scenarios if each.point != point]
        return dropped

    def estimate_seconds(self) -> float:
        """Return about how long one project needs for all scenarios."""
        rest = Backlog(self.scenarios, self._test_s, may_share=self._may_share)
        rest.count(passed=self._passed, failed=self._failed)
        seconds = 0.0
        while taken := rest.take(needs_power=False) or rest.take(needs_power=True):
            members = taken.members or [taken]
            rest.count(passed=len(members))
            faults_s = (sum if members[0].point else max)(each.seconds + each.selection_s for each in members)
            seconds += TEST_RUNS * self._test_s + faults_s + OVERHEAD_S
        return seconds

    def _can_share(self, first: Scenario, later: Scenario) -> bool:
        is_free = self._may_share and self._alone.isdisjoint([first.name, later.name])
        return is_free and can_share(first, later, are_tests_slow=self._test_s >= MIN_ROUND_S)
