"""The scenarios that wait for a run, and the rounds that they form."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable

from ..requests.points import Point
from ..scenarios import MAX_CHAIN, Scenario, can_share, join_scenarios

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
        for other in fitting[1:]:
            if len(members) < MAX_CHAIN and all(self._can_share(each, other) for each in members):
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
        seconds = 0.0
        while taken := rest.take(needs_power=False) or rest.take(needs_power=True):
            longest_s = max(each.seconds for each in taken.members or [taken])
            seconds += TEST_RUNS * self._test_s + longest_s + OVERHEAD_S
        return seconds

    def _can_share(self, one: Scenario, other: Scenario) -> bool:
        is_free = self._may_share and self._alone.isdisjoint([one.name, other.name])
        return is_free and can_share(one, other, are_tests_slow=self._test_s >= MIN_ROUND_S)
