"""The limits that a gate sets on loss and outages, and their comparison with what runs measured."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Literal, NamedTuple

import msgspec

from ..api import anomalies, registry
from ..api.errors import UserError
from ..api.formatting import format_count
from ..api.impact import Impact, Loss, Outage
from ..api.results import Verdict
from ..run.planning.config_parsing import parse_duration_ms
from .definition import Test
from .expect import Expectation
from .runs import Finding, RunLine, list_unshown_hazards

KEYS = frozenset({"max_loss", "max_outage", "max_write_outage", "max_read_outage", "fail_on_not_shown"})
_TITLES = {"loss": "largest loss", "writes": "longest write outage", "reads": "longest read outage"}


class LimitCheck(msgspec.Struct, frozen=True):
    """The comparison of runs with limits. It is truthy only if everything was measured and within them."""

    verdict: Verdict
    """`invalid` if a limit was exceeded, and `unknown` if the measurements leave that open."""
    reason: str
    seed: int | None = None
    """The seed of the run that decides a verdict other than `valid`."""

    def __bool__(self) -> bool:
        return self.verdict is Verdict.VALID

    def __repr__(self) -> str:
        return f"<{self.verdict}: {self.reason}>"


class _Reading(NamedTuple):
    value: float = 0.0
    doubt: str = ""
    """Why the true value may exceed the limit although `value` does not."""
    is_unfinished: bool = False


class Limit(NamedTuple):
    """The most that one fault may cost."""

    measure: Literal["loss", "writes", "reads"]
    most: float
    in_seconds: bool = True
    needs_measure: bool = True
    """False if the limit applies only to the runs that have the measure."""

    def is_exceeded(self, impact: Impact) -> bool:
        return self._read(impact).value > self.most

    def check(self, runs: Sequence[RunLine]) -> LimitCheck:
        title, limit = _TITLES[self.measure], self._format(self.most)
        readings = [(run.seed, self._read(run.impact or None)) for run in runs]
        if not readings:
            return LimitCheck(Verdict.UNKNOWN, f"no run measured the {title}")
        seed, worst = max(readings, key=lambda each: each[1].value)
        found = f"{title} {'at least ' * worst.is_unfinished}{self._format(worst.value)}"
        if worst.value > self.most:
            return LimitCheck(Verdict.INVALID, f"{found} with seed {seed}, above the limit of {limit}", seed)
        if not self.needs_measure and (unmeasured := sum(bool(reading.doubt) for _, reading in readings)):
            return LimitCheck(Verdict.VALID, f"{title} not measured in {unmeasured} of {len(runs)} runs")
        for other, reading in readings:
            if reading.doubt:
                return LimitCheck(
                    Verdict.UNKNOWN, f"the {title} was not measured with seed {other}: {reading.doubt}", other
                )
        for other, reading in readings:
            if reading.is_unfinished:
                return LimitCheck(
                    Verdict.UNKNOWN,
                    f"{title} at least {self._format(reading.value)} with seed {other}, "
                    "and the workload ended first: raise the time limit",
                    other,
                )
        return LimitCheck(Verdict.VALID, f"{found} (limit {limit})")

    def _read(self, impact: Impact | None) -> _Reading:
        if impact is None:
            return _Reading(doubt="the run has no measures")
        found: Loss | Outage | None = getattr(impact, self.measure)
        if found is None:
            return _Reading(doubt=impact.unmeasured.get(self.measure, "the run lacks this measure"))
        if isinstance(found, Outage):
            doubt = f"too few requests tested the system for {found.unobserved_s:.1f} s"
            return _Reading(
                found.longest_s,
                doubt if found.longest_s + found.unobserved_s > self.most else "",
                _measure_unfinished_s(found) >= found.longest_s > 0,
            )
        doubt = "not all writes were read back" if found.is_lower_bound else ""
        if not self.in_seconds:
            return _Reading(found.largest, doubt)
        if found.longest_s is None:
            return _Reading(doubt="the times of the lost writes are unknown, so limit their number instead")
        return _Reading(found.longest_s, doubt)

    def _format(self, value: float) -> str:
        if not self.in_seconds:
            return format_count(int(value), "write")
        return f"{value:g} s{' of writes' * (self.measure == 'loss')}"


def _measure_unfinished_s(outage: Outage) -> float:
    """Return the length of the outage at the end of the workload, which may have several periods."""
    if not (outage.periods and (last := outage.periods[-1]).unfinished):
        return 0.0
    start_s = last.start_s
    for period in reversed(outage.periods):
        if period.end_s >= start_s:
            start_s = period.start_s
    # The times are rounded to milliseconds.
    return last.end_s - start_s + 0.002


class GateTest(Test, frozen=True, kw_only=True):
    """A test with the conditions that `chaos ci` and pytest can add to its expected anomalies."""

    max_loss: int | str | None = None
    """The acknowledged writes that one fault may lose, as a number or as a time such as "2s"."""
    max_outage: float | str | None = None
    """The default for writes, and for reads where they are measured."""
    max_write_outage: float | str | None = None
    max_read_outage: float | str | None = None
    fail_on_not_shown: bool = False
    """Whether an anomaly that the settings permit fails the test even if no run showed it."""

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
            # Many workloads read nothing while their writes are down.
            limits.append(Limit("reads", both, needs_measure=False))
        return limits

    def complete_expectation(self) -> tuple[str, ...]:
        """Return `expect`, whose default allows lost writes if a limit above zero bounds them."""
        has_bound = any(limit.measure == "loss" and limit.most for limit in self.parse_limits())
        if self.expect or not has_bound:
            return self.expect
        return tuple(f"may {name}" for name, row in anomalies.TABLE.items() if row.writes)

    def check_limits(self, runs: Sequence[RunLine], expected: Expectation) -> LimitCheck:
        """Return the worst result of the conditions, with the reasons of all that have that result."""
        checks = [limit.check(runs) for limit in self.parse_limits()]
        checks += _check_hazards(runs, expected) if self.fail_on_not_shown else ()
        for verdict in (Verdict.INVALID, Verdict.UNKNOWN, Verdict.VALID):
            if worst := [check for check in checks if check.verdict is verdict]:
                return LimitCheck(
                    verdict, "; ".join(dict.fromkeys(each.reason for each in worst)), worst[0].seed
                )
        return LimitCheck(Verdict.VALID, "")


def _check_hazards(runs: Sequence[RunLine], expected: Expectation) -> Iterator[LimitCheck]:
    """Yield a failure for each hazard whose anomaly would have failed the test."""
    for hazard in list_unshown_hazards(runs):
        name = hazard.anomalies[0]
        if expected.list_unexpected([Finding(name, 0, "", settings=(hazard.setting,))]):
            yield LimitCheck(
                Verdict.INVALID, f"{' with '.join(hazard.settings)} permits {name}, although no run showed it"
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
