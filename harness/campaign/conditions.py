"""A test with the conditions that `chaos ci` and pytest can add, and the requirements that it makes."""

from __future__ import annotations

from ..api import anomalies, registry
from ..api.errors import UserError
from ..run.planning.config_parsing import parse_duration_ms
from .coverage import find_coverage
from .decision import Requirements
from .definition import Test
from .limits import Limit

KEYS = frozenset({"max_loss", "max_outage", "max_write_outage", "max_read_outage", "fail_on_not_shown"})


class GateTest(Test, frozen=True, kw_only=True):
    """A test with the conditions that `chaos ci` and pytest can add to its expected anomalies."""

    max_loss: int | str | None = None
    """The acknowledged writes that one fault may lose, as a number or as a time such as "2s"."""
    max_outage: float | str | None = None
    """The default for writes, and for reads if the workload makes any."""
    max_write_outage: float | str | None = None
    max_read_outage: float | str | None = None
    fail_on_not_shown: bool = False
    """Whether an anomaly that the settings permit fails the test even if no run showed it."""

    @property
    def needs_outages(self) -> bool:
        return (self.max_outage, self.max_write_outage, self.max_read_outage) != (None, None, None)

    def parse_limits(self) -> list[Limit]:
        """Return the limits. Raises `UserError` for an invalid condition."""
        if self.fail_on_not_shown and self.workload in registry.list_names("front_ends"):
            raise UserError("fail-on-not-shown: chaos does not know your application's settings: remove it")
        limits = [] if self.max_loss is None else [_parse_loss(str(self.max_loss).strip())]
        both = None if self.max_outage is None else _parse_seconds(self.max_outage, "max-outage")
        if self.max_write_outage is not None:
            limits.append(Limit("writes", _parse_seconds(self.max_write_outage, "max-write-outage")))
        elif both is not None:
            limits.append(Limit("writes", both))
        if self.max_read_outage is not None:
            limits.append(Limit("reads", _parse_seconds(self.max_read_outage, "max-read-outage")))
        elif both is not None:
            limits.append(Limit("reads", both, needs_measure=False))
        return limits

    def complete_expectation(self) -> tuple[str, ...]:
        """Return `expect`, whose default allows lost writes if a limit above zero bounds them."""
        has_bound = any(limit.measure == "loss" and limit.most for limit in self.parse_limits())
        if self.expect or not has_bound:
            return self.expect
        return tuple(f"may {name}" for name, row in anomalies.TABLE.items() if row.writes)

    def to_requirements(self) -> Requirements:
        """Return what the runs of the test must show. Raises `UserError` for an invalid condition."""
        system = registry.load("systems", self.system)
        return Requirements(
            expect=self.complete_expectation(),
            coverage=find_coverage(system, self.workload, self.nemesis, self.situations),
            limits=self.parse_limits(),
            fail_on_not_shown=self.fail_on_not_shown,
            seeds=self.seeds,
        )


def _parse_loss(text: str) -> Limit:
    if text.isdecimal():
        return Limit("loss", int(text), in_seconds=False)
    try:
        seconds = _parse_seconds(text, "max-loss") if text[-1:].isalpha() else None
    except UserError:
        seconds = None
    if seconds is None:
        raise UserError(f"max-loss {text}: expected a number of writes, or a time such as 2s")
    # A single lost write spans no time, so only its count can forbid it.
    return Limit("loss", seconds, in_seconds=seconds > 0)


def _parse_seconds(given: float | str, key: str) -> float:
    return 0.0 if given in (0, "0", "0s", "0ms") else parse_duration_ms(str(given), key) / 1000
