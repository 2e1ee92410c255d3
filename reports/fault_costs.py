"""A row for each fault of a run, which says what the fault cost, for the terminal and the HTML report."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from ..harness.api.formatting import format_count, join_names_as_english_list
from ..harness.api.impact import Bounds, FaultSpan, Impact, Latency, Outage
from .advice import LABEL_WIDTH, replace_control_characters
from .impact import MARGIN_S, NOT_MEASURED, format_ms, has_fault_costs, is_slower

MAX_ROWS = 6
MAX_WIDTH = 115
"""If the labels and the costs are wider together, each cost stands below its label."""
NO_FAULT = "no injected fault"
OWN_FAULTS_MARK = "*"
OWN_FAULTS = "the workload also crashed or stalled a client then, which may have prolonged it"
MIN_SAMPLES = 5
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
    """Return the terminal's rows in order of time: all with `verbose`, and otherwise those of the costliest
    faults and of the worst unprovoked outage of each cause.
    """
    unprovoked = {(span.start_s, span.label) for span in impact.unprovoked}
    shown = [span for span in spans if verbose or (span.start_s, span.label) not in unprovoked]
    omitted = len(shown) - (MAX_ROWS - 1) if len(shown) > MAX_ROWS and not verbose else 0
    shown = sorted(shown, key=lambda span: _rank(span, impact), reverse=True)[: len(shown) - omitted]
    causes: dict[str, list[FaultSpan]] = {}
    for span in () if verbose else (each for each in spans if (each.start_s, each.label) in unprovoked):
        causes.setdefault(span.label or NO_FAULT, []).append(span)
    rows = [(span, span.label or NO_FAULT, "") for span in shown]
    for label, same in causes.items():
        remark = f" (the worst of {len(same)})" if len(same) > 1 else ""
        rows.append((max(same, key=lambda span: _rank(span, impact)), label, remark))
    rows.sort(key=lambda row: row[0].start_s)
    costs = [describe_cost(span, impact, verbose=verbose) + remark for span, _, remark in rows]
    width = max((len(label) for _, label, _ in rows), default=0)
    is_narrow = width + max(map(len, costs), default=0) <= MAX_WIDTH
    lines = []
    for (span, label, _), cost in zip(rows, costs, strict=True):
        time = f"at {span.start_s:.1f} s"
        lines += [(time, f"{label:<{width}}  {cost}")] if is_narrow else [(time, label), ("", f"→ {cost}")]
    if omitted:
        lines.append(("and", f"{omitted} more faults that cost no more; --verbose lists them"))
    if any(_has_own_faults(span) for span, _, _ in rows):
        lines.append((OWN_FAULTS_MARK, OWN_FAULTS))
    return [f"  {label:<{LABEL_WIDTH}} {replace_control_characters(text)}" for label, text in lines]


def describe_costliest(impacts: Mapping[int, Impact]) -> str:
    """Describe the costliest fault of some runs, which are given by seed. Return "" if none cost anything."""
    spans = [(seed, impact, span) for seed, impact in impacts.items() for span in list_spans(impact)]
    if not (costly := [each for each in spans if any(_rank(each[2], each[1]))]):
        return ""
    seed, impact, span = max(costly, key=lambda each: _rank(each[2], each[1]))
    text = f"seed {seed}, at {span.start_s:.1f} s, {span.label or NO_FAULT}: {describe_cost(span, impact)}"
    return replace_control_characters(
        f"{text} ({OWN_FAULTS_MARK} {OWN_FAULTS})" if _has_own_faults(span) else text
    )


def describe_cost(span: FaultSpan, impact: Impact, *, verbose: bool = False) -> str:
    """Return what a fault cost, as in `writes stopped for 5.8 s, output for 11.1 s`."""
    parts = [f"{format_lost(span.lost)} lost"] if span.lost and any(span.lost) else []
    parts += [_describe_stops(span) or _describe_service(span), *_list_unobserved(span)]
    # Requests that wait for the end of an outage are slow too, which is not worth a mention.
    if verbose or not any(each.longest_s for each in _list_outages(span).values()):
        slow = [text for each in pair_latencies(span, impact) if (text := _describe_slowdown(each))]
        parts += slow if verbose else slow[:1]
    is_shared = any(_rank(span, impact)) and _meets_other_fault(span, impact)
    return "with other faults: " * is_shared + "; ".join(parts)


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
    low, high = outage.bounds
    if not low:
        return "unknown" if high is None else f"at most {high:.1f} s" if high else "none"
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
            subject = "some " * _is_partial(outage) + name
            mark = OWN_FAULTS_MARK if name == "output" and span.has_own_faults else ""
            stopped.setdefault(_describe_length(outage, span), []).append(subject + mark)
    return ", ".join(
        f"{_join_subjects(names)} {'' if place else 'stopped '}{length}"
        for place, (length, names) in enumerate(stopped.items())
    )


def _join_subjects(names: Sequence[str]) -> str:
    if all(name.startswith("some ") for name in names):
        return "some " + join_names_as_english_list([name.removeprefix("some ") for name in names])
    return join_names_as_english_list(sorted(names, key=lambda name: name.startswith("some ")))


def _meets_other_fault(span: FaultSpan, impact: Impact) -> bool:
    """Return True if another fault was active during this one or its outages, and so may share the blame."""
    end = max((span.end_s, *(each.end_s for one in _list_outages(span).values() for each in one.periods)))
    active = [each for each in impact.faults if each.start_s < end and span.start_s < each.end_s]
    return span in impact.faults and any(each is not span for each in active)


def _has_own_faults(span: FaultSpan) -> bool:
    return bool(span.has_own_faults and span.output and span.output.longest_s)


def _describe_length(outage: Outage, span: FaultSpan) -> str:
    low, high = outage.bounds
    if high is None:
        return f"for at least {low:.1f} s"
    length = f"for {low:.1f} s" if high - low < MARGIN_S else f"for {low:.1f} to {high:.1f} s"
    if not outage.until_healed:
        return length
    last = max(period.end_s for period in outage.periods if period.until_healed)
    if last - span.end_s >= MARGIN_S:
        return f"until {last - span.end_s:.1f} s after the fault ended"
    is_late = low <= span.end_s - span.start_s - MARGIN_S
    return f"{length} until the fault ended" if is_late else "until the fault ended"


def _describe_service(span: FaultSpan) -> str:
    """Describe a fault during which no outage was proven."""
    outages = _list_outages(span)
    if not outages:
        return f"outages {NOT_MEASURED}"
    if any(_is_unobserved(each) for each in outages.values()):
        return "no outage seen"
    longest = max(each.bounds.high or 0 for each in outages.values())
    text = f"no outage over {longest:.1f} s" if longest else "no outage"
    missing = [name for name in ("writes", "reads") if name not in outages]
    return f"{text} ({join_names_as_english_list(missing)} {NOT_MEASURED})" if missing else text


def _is_unobserved(outage: Outage) -> bool:
    low, high = outage.bounds
    return not low and (high is None or high > 2 * MARGIN_S)


def _list_unobserved(span: FaultSpan) -> list[str]:
    """Name the work that may have stopped for long, although no outage of it was proven."""
    return [
        f"{name} unobserved " + ("until the end" if high is None else f"for {high:.1f} s")
        for name, outage in _list_outages(span).items()
        if _is_unobserved(outage)
        for high in (outage.bounds.high,)
    ]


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
        if is_slower(now, before):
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
        any(each.longest_s and each.bounds.high is None for each in outages),
        max((each.longest_s for each in outages), default=0),
        any(map(_is_unobserved, outages)),
        sum(bool(_describe_slowdown(each)) for each in pair_latencies(span, impact)),
    )
