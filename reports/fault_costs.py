"""A row for each fault of a run, which says what the fault cost, for the terminal and the HTML report."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from ..harness.api.formatting import format_count, join_names_as_english_list
from ..harness.api.impact import Bounds, FaultSpan, Impact, Latency, Outage
from .advice import replace_control_characters
from .impact import NOT_MEASURED, format_ms, has_fault_costs

MAX_ROWS = 6
MAX_PADDING = 72
"""A longer label does not widen the column of the others."""
NO_FAULT = "no injected fault"
MIN_SAMPLES = 5
SLOWER = 3
MIN_DELAY_MS = 50
"""A latency is notable if it is `SLOWER` times that outside faults, and this much longer."""
MIN_FAILED_SHARE = 0.05
"""A share of failed requests is notable if it exceeds that outside faults by this much."""


class Slowdown(NamedTuple):
    """An operation's latency during a fault, and outside faults if that was measured."""

    during: Latency
    usual: Latency | None


def list_spans(impact: Impact) -> list[FaultSpan]:
    """Return the faults and the unprovoked outages in order of time.

    The list is empty for a run before 0.13, whose figures belong to no single fault.
    """
    spans = sorted((*impact.faults, *impact.unprovoked), key=lambda span: span.start_s)
    return spans if has_fault_costs(impact) else []


def format_rows(impact: Impact, spans: Sequence[FaultSpan], *, verbose: bool = False) -> list[str]:
    """Return the terminal's rows in order of time: those of the costliest faults, or with `verbose` all."""
    shown = list(spans)
    if len(spans) > MAX_ROWS and not verbose:
        worst = sorted(spans, key=lambda span: _rank(span, impact), reverse=True)[: MAX_ROWS - 1]
        shown = sorted(worst, key=lambda span: span.start_s)
    labels = [replace_control_characters(span.label or NO_FAULT) for span in shown]
    width = max((len(label) for label in labels if len(label) <= MAX_PADDING), default=0)
    lines = [
        f"  {f'at {span.start_s:.1f} s':<10} {label:<{width}}  "
        + replace_control_characters(describe_cost(span, impact, verbose=verbose))
        for span, label in zip(shown, labels, strict=True)
    ]
    if omitted := len(spans) - len(shown):
        lines.append(f"  {'and':<10} {omitted} more that cost no more than these; --verbose lists them all")
    return lines


def describe_costliest(impacts: Mapping[int, Impact]) -> str:
    """Describe the costliest fault of some runs, which are given by seed. Return "" if none cost anything."""
    spans = [(seed, impact, span) for seed, impact in impacts.items() for span in list_spans(impact)]
    if not (costly := [each for each in spans if any(_rank(each[2], each[1]))]):
        return ""
    seed, impact, span = max(costly, key=lambda each: _rank(each[2], each[1]))
    text = f"seed {seed}, at {span.start_s:.1f} s, {span.label or NO_FAULT}: {describe_cost(span, impact)}"
    return replace_control_characters(text)


def describe_cost(span: FaultSpan, impact: Impact, *, verbose: bool = False) -> str:
    """Return what a fault cost, as in `writes stopped for 5.8 s, output for 11.1 s`."""
    parts = [f"{format_lost(span.lost)} lost"] if span.lost and span.lost.high != 0 else []
    if stops := _describe_stops(span):
        parts.append(stops)
    # Requests that wait for the end of an outage are slow too, which is not worth a mention.
    if verbose or not any(each and each.longest_s for each in (span.writes, span.reads)):
        slow = [text for each in pair_latencies(span, impact) if (text := _describe_slowdown(each))]
        parts += slow if verbose else slow[:1]
    if not stops:
        parts.insert(bool(span.lost and span.lost.high != 0), _describe_service(span))
    return "; ".join(parts)


def format_lost(lost: Bounds) -> str:
    """Return a number of lost writes, as in `12 to 40 acknowledged writes`."""
    low = format_count(int(lost.low), "acknowledged write")
    if lost.high is None:
        return f"at least {low}" if lost.low else "an unknown number of writes"
    return low if lost.high == lost.low else f"{lost.low:,.0f} to {lost.high:,.0f} acknowledged writes"


def format_bounds(outage: Outage | None) -> str:
    """Return both bounds of the longest outage, as in `5.8 to 6.3 s`."""
    if outage is None:
        return NOT_MEASURED
    if not outage.longest_s:
        return f"none seen, {outage.unobserved_s:.1f} s unobserved" if outage.unobserved_s else "none"
    low, high = outage.bounds
    text = f"{low:.1f} s"
    if high is None:
        text = f"at least {text}"
    elif f"{high:.1f} s" != text:
        text = f"{low:.1f} to {high:.1f} s"
    notes = {"partial": _is_partial(outage), "until the fault ended": outage.until_healed}
    return ", ".join((text, *(note for note, applies in notes.items() if applies)))


def format_share(share: float | None) -> str:
    return NOT_MEASURED if share is None else "under 1 %" if 0 < share < 0.005 else f"{100 * share:.0f} %"


def pair_latencies(span: FaultSpan, impact: Impact) -> list[Slowdown]:
    usual = {each.operation: each for each in impact.latencies}
    return [Slowdown(each, usual.get(each.operation)) for each in span.latencies]


def _list_outages(span: FaultSpan) -> dict[str, Outage]:
    named = {"writes": span.writes, "reads": span.reads, "output": span.output}
    return {name: outage for name, outage in named.items() if outage is not None}


def _is_partial(outage: Outage) -> bool:
    return bool(outage.periods) and all(period.partial for period in outage.periods)


def _describe_stops(span: FaultSpan) -> str:
    stopped: dict[str, list[str]] = {}
    for name, outage in _list_outages(span).items():
        if outage.longest_s:
            subject = f"some {name}" if _is_partial(outage) else name
            stopped.setdefault(_describe_length(outage), []).append(subject)
    return ", ".join(
        f"{_join_subjects(names)} {'' if place else 'stopped '}{length}"
        for place, (length, names) in enumerate(stopped.items())
    )


def _join_subjects(names: Sequence[str]) -> str:
    if all(name.startswith("some ") for name in names):
        return "some " + join_names_as_english_list([name.removeprefix("some ") for name in names])
    return join_names_as_english_list(sorted(names, key=lambda name: name.startswith("some ")))


def _describe_length(outage: Outage) -> str:
    if outage.bounds.high is None:
        return f"for at least {outage.longest_s:.1f} s"
    if outage.until_healed:
        return "until the fault ended"
    return f"for {'at least ' * (outage.unobserved_s > 0)}{outage.longest_s:.1f} s"


def _describe_service(span: FaultSpan) -> str:
    """Describe a fault during which no outage was seen. What was not observed does not count as served."""
    outages = _list_outages(span)
    if not outages:
        return f"outages {NOT_MEASURED}"
    if unobserved := max(each.unobserved_s for each in outages.values()):
        return f"no outage seen, but {unobserved:.1f} s were not observed"
    if missing := [name for name in ("writes", "reads") if name not in outages]:
        measured = " or ".join(outages)
        return f"no outage of {measured} ({join_names_as_english_list(missing)} {NOT_MEASURED})"
    return "no outage"


def _describe_slowdown(slowdown: Slowdown) -> str:
    """Return how an operation was notably slower, or failed notably more often, than outside faults."""
    during, usual = slowdown
    if usual is None or during.samples < MIN_SAMPLES:
        return ""
    changes = list(_list_changes(during, usual))
    if not changes:
        return ""
    now, before = (" and ".join(each) for each in zip(*changes, strict=True))
    return f"{during.operation}: {now} (outside faults: {before})"


def _list_changes(during: Latency, usual: Latency) -> Iterator[tuple[str, str]]:
    for name, now, before in (
        ("median", during.median_ms, usual.median_ms),
        ("99th percentile", during.p99_ms, usual.p99_ms),
    ):
        if now >= max(SLOWER * before, before + MIN_DELAY_MS):
            yield f"{name} {format_ms(now)}", format_ms(before)
            break
    if (during.failed_share or 0) >= (usual.failed_share or 0) + MIN_FAILED_SHARE:
        yield f"{format_share(during.failed_share)} failed", format_share(usual.failed_share)


def _rank(span: FaultSpan, impact: Impact) -> tuple[float, ...]:
    """Return a key that orders faults by their loss, then by their longest outage, then by slowness."""
    outages = _list_outages(span).values()
    lost = span.lost or Bounds(0, 0)
    return (
        lost.high or lost.low,
        any(each.bounds.high is None for each in outages),
        max((each.longest_s for each in outages), default=0),
        sum(bool(_describe_slowdown(each)) for each in pair_latencies(span, impact)),
    )
