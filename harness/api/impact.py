"""The records of a run's loss, outages and latency.

`harness/impact/` derives these records from a history. A value that could not be measured is None, never 0.
Times are in seconds since the start of the run.
"""

from __future__ import annotations

import msgspec

END_TO_END = "end-to-end"
MAX_MEASURES = 3
"""The number of measures that a workload may add."""


class Period(msgspec.Struct, frozen=True, omit_defaults=True):
    """A period in which requests were not served."""

    start_s: float
    end_s: float
    partial: bool = False
    """True if other requests of the same kind were served. A partition that serves none is down."""
    unfinished: bool = False
    """True if the workload ended first, so that the outage may have been longer."""

    @property
    def seconds(self) -> float:
        return round(self.end_s - self.start_s, 3)


class Outage(msgspec.Struct, frozen=True):
    """The time for which reads, or writes, were not served."""

    total_s: float = 0.0
    longest_s: float = 0.0
    """Periods that adjoin count as one outage."""
    periods: tuple[Period, ...] = ()
    unobserved_s: float = 0.0
    """Further time in which too few requests were made to tell."""

    @property
    def partial_s(self) -> float:
        return round(sum(period.seconds for period in self.periods if period.partial), 3)

    @property
    def is_lower_bound(self) -> bool:
        """True if the outage may have been longer than measured."""
        return self.unobserved_s > 0 or any(period.unfinished for period in self.periods)


class LostWrites(msgspec.Struct, frozen=True):
    """Lost writes in close succession, from the first acknowledgement to the last."""

    start_s: float
    end_s: float
    writes: int

    @property
    def seconds(self) -> float:
        return round(self.end_s - self.start_s, 3)


class Loss(msgspec.Struct, frozen=True, kw_only=True):
    """The acknowledged writes that were lost."""

    writes: int = 0
    """The total of the run."""
    largest: int = 0
    """The most writes that one fault lost."""
    longest_s: float | None = 0.0
    """The most seconds of writes that one fault lost, or None if the times of the writes are unknown."""
    groups: tuple[LostWrites, ...] = ()
    is_lower_bound: bool = False
    """True if the final reads did not finish, so that more writes may be lost."""


class Latency(msgspec.Struct, frozen=True, kw_only=True):
    """The latency of one operation outside faults and outages."""

    operation: str
    """The name of the operation in the history, or `end-to-end` from an input to its visible result."""
    median_ms: float
    p99_ms: float
    samples: int


class Measure(msgspec.Struct, frozen=True):
    """A figure that answers a workload's own question."""

    name: str
    """A short noun phrase that can head a column, such as `idle consumers`."""
    value: float | None
    unit: str = ""
    """For example `s`, `%` or `records`."""


class FaultSpan(msgspec.Struct, frozen=True):
    """The time from the injection of a fault until it was healed."""

    start_s: float
    end_s: float
    label: str


class Impact(msgspec.Struct, frozen=True, kw_only=True):
    """The loss, the outages and the latency of one run."""

    start_s: float
    end_s: float
    """The start and the end of the main phase."""
    faults: tuple[FaultSpan, ...] = ()
    loss: Loss | None = None
    writes: Outage | None = None
    reads: Outage | None = None
    latencies: tuple[Latency, ...] = ()
    """That of a pipeline or group comes first, followed by the commonest write and read."""
    measures: tuple[Measure, ...] = ()
    unmeasured: dict[str, str] = {}
    """The reason why `loss`, `writes`, `reads` or `latencies` is missing."""
    simulated: bool = False
    timeouts: dict[str, int] = {}
    """The timeouts of the run, in milliseconds, that are shorter than the product's defaults."""

    @property
    def longest_outage_s(self) -> float | None:
        """The longest outage of reads or writes, or None if neither was measured."""
        return max((each.longest_s for each in (self.writes, self.reads) if each is not None), default=None)
