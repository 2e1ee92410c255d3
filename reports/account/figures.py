"""The figures of a whole run that its table of faults does not show."""

from __future__ import annotations

from collections.abc import Iterator

from ...harness.api.impact import Bounds, Impact, Outage
from ...harness.api.text.formatting import format_count
from ..advice import Line
from ..impact import NOT_MEASURED, NOUNS, describe_loss, format_measure, format_ms
from .faults import HEADINGS, NO_STOP, Episode, format_amount, format_stop, list_episodes
from .model import FaultTable


def list_figures(impact: Impact, table: FaultTable | None, *, verbose: bool = False) -> Iterator[Line]:
    """Yield the loss and the longest outages unless `table` has them, and the workload's own measures."""
    episodes = [Episode(row.spans) for row in table.rows] if table else []
    if loss := impact.loss:
        is_in_table = any(episode.lost == Bounds(loss.writes, loss.writes) for episode in episodes)
        if verbose or (loss.writes and not is_in_table) or (loss.unacknowledged and not loss.writes):
            yield Line("loss", describe_loss(loss) + _describe_late_loss(impact))
        if loss.unacknowledged:
            writes = format_count(loss.unacknowledged, "write")
            yield Line("undone", f"{writes} that clients had read vanished, but had never been acknowledged")

    headings = table.headings if table else ()
    shown = {
        kind: max(episode.find_longest_s(kind) for episode in episodes)
        for kind, heading in HEADINGS.items()
        if heading in headings
    }
    output = Episode((*impact.faults, *impact.unprovoked)).list_outages("output")
    stops = [outage.bounds for _, outage in output if format_stop(outage.bounds) != NO_STOP]
    if "output" not in shown and stops:
        shown["output"] = max(stop.low for stop in stops)
        yield Line("consumers", _describe_output(impact, stops))

    # The outages of the output count as those of reads.
    longest = {"writes": shown.get("writes", 0), "reads": max(shown.get("reads", 0), shown.get("output", 0))}
    outages = {"writes": impact.writes, "reads": impact.reads}
    is_hidden = any(outage and outage.longest_s > longest[kind] for kind, outage in outages.items())
    if impact.longest_outage_s is not None and (is_hidden or (impact.faults and (verbose or not headings))):
        yield Line("outages", "; ".join(_describe_outage(kind, outage) for kind, outage in outages.items()))

    if impact.latencies and (verbose or not headings):
        latencies = impact.latencies if verbose else impact.latencies[:2]
        medians = ", ".join(f"{latency.operation} {format_ms(latency.median_ms)}" for latency in latencies)
        yield Line("latency", f"median {medians}{' outside faults' * bool(impact.faults)}")
    if impact.measures:
        yield Line("measured", "; ".join(f"{one.name} {format_measure(one)}" for one in impact.measures))
    if verbose:
        yield from (
            Line("unmeasured", f"{NOUNS.get(key, key)}: {why}") for key, why in impact.unmeasured.items()
        )


def _describe_late_loss(impact: Impact) -> str:
    later = sum(episode.spans[0].lost_afterwards for episode in list_episodes(impact))
    return f"; {later:,} sent while no fault was active" if later else ""


def _describe_output(impact: Impact, stops: list[Bounds]) -> str:
    highs = [stop.high for stop in stops if stop.high is not None]
    longest = Bounds(max(stop.low for stop in stops), max(highs) if len(highs) == len(stops) else None)
    text = f"output stopped for {format_stop(longest)}"
    counts = {"client crash": impact.own_crashes, "stall": impact.own_stalls}
    own = " and ".join(format_amount(count, noun) for noun, count in counts.items() if count)
    if not own:
        return f"{text}; the test crashed, stalled or removed clients on purpose"
    return f"{text}; the test added {own} on purpose"


def _describe_outage(kind: str, outage: Outage | None) -> str:
    if outage is None:
        return f"{NOUNS[kind]} {NOT_MEASURED}"
    if not outage.total_s:
        unobserved = f" seen ({outage.unobserved_s:.1f} s unobserved)" if outage.unobserved_s else ""
        return f"no {NOUNS[kind]}{unobserved}"
    total = f" ({outage.total_s:.1f} s in total)" if outage.total_s - outage.longest_s >= 0.1 else ""
    return f"longest {NOUNS[kind]} {format_stop(outage.bounds, until_healed=outage.until_healed)}{total}"
