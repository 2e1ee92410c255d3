"""The sentences, tables, picture and exports that give both sides of a setting follow its measurements."""

import csv
import io
import json

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st
from pyarrow import parquet

from chaos_harness.harness.api.errors import UserError
from chaos_harness.harness.api.hazards import UnshownHazard
from chaos_harness.harness.api.impact import Impact, Latency, Loss, LostWrites, Measure, Outage, Period
from chaos_harness.harness.api.results import Verdict
from chaos_harness.harness.campaign.runs import Finding, RunLine
from chaos_harness.harness.campaign.sweep import table
from chaos_harness.harness.campaign.sweep.cells import summarize_cells
from chaos_harness.harness.campaign.sweep.figures import Change, compare_figures, summarize_impacts
from chaos_harness.harness.campaign.sweep.matrix import Matrix, Row, RunCoordinates
from chaos_harness.harness.campaign.sweep.study import summarize_study
from chaos_harness.reports.impact_strips import draw_strips
from chaos_harness.reports.matrix import COLUMNS, render_sweep_results_as_csv, render_sweep_results_as_html
from chaos_harness.reports.trade_offs import build_tables, format_trade_offs, list_entries
from tests.command_line import invoke
from tests.seeds import examples


def run(lost=0, outage=0.0, ms=1.0, lag=None, not_shown=(), **period):
    """Return a run from 2 s to 22 s, whose loss and outage begin at 7 s."""
    impact = Impact(
        start_s=2,
        end_s=22,
        loss=Loss(writes=lost, groups=(LostWrites(7, 9, lost),) if lost else ()),
        writes=Outage(outage, outage, (Period(7, 7 + outage, **period),) if outage else ()),
        latencies=(Latency(operation="send", median_ms=ms, p99_ms=ms, samples=9),),
        measures=(Measure("lag", lag, "records"),),
        unmeasured={"reads": "nothing reads"},
        simulated=True,
    )
    return RunLine(
        seed=0,
        verdict=Verdict.INVALID if lost else Verdict.VALID,
        reason=None,
        anomalies=(Finding("lost-write", 1, "", lost),) if lost else (),
        ops={},
        situations={},
        sim_seconds=0,
        wall_seconds=0,
        dir=None,
        impact=impact,
        not_shown=not_shown,
    )


OLD_RUN = msgspec.structs.replace(run(), impact=msgspec.UNSET)


def build_matrix(*rows):
    return Matrix(name="m", nemeses=("kill",), rows=tuple(Row(name=name) for name in rows))


@pytest.fixture
def sweep(tmp_path):
    def summarize(**rows):
        stored = table.Table(tmp_path, clock=lambda: 0)
        for name, runs in rows.items():
            for seed, each in enumerate(runs):
                stored.add(RunCoordinates(name, "kill", seed), each)
        return summarize_cells(build_matrix(*rows), stored.read_rows())

    return summarize


@pytest.mark.parametrize(
    ("runs", "clause"),
    [
        ([run(0, 5), run(0, 6)], "showed no anomaly, but raised the write outage from 2.0 s to 5.5 s"),
        ([run(0, 2, 3)] * 2, "showed no anomaly, but raised the send latency from 1.0 ms to 3.0 ms"),
        (
            [run()] * 2,
            "showed no anomaly and lowered the write outage from 2.0 s to 0 s",
        ),
        (
            [run(0, 3), run(0, 15)],
            "showed no anomaly, and these runs cannot rank the write outage (3.0 to 15.0 s against 2.0 s)",
        ),
        (
            [run(0, 1, unfinished=True)] * 2,
            "showed no anomaly, and these runs cannot rank the write outage (at least 1.0 s against 2.0 s)",
        ),
        ([run(4, 2), run(0, 2)], "lost 0 to 4 acknowledged writes per run (lost-write in 1 of 2 runs)"),
    ],
)
def test_the_first_sentence_follows_the_measurements(sweep, runs, clause):
    answer = summarize_study(sweep(a=[run(10, 2), run(12, 2)], b=runs))[-1]
    loss = "'a' lost 10 to 12 acknowledged writes per run (lost-write in 2 of 2 runs)"
    assert answer.startswith(f"In short: {loss}; 'b' {clause}.")


def test_a_cost_outside_the_chosen_measures_is_not_denied(sweep):
    answer = summarize_study(sweep(a=[run(5)] * 2, b=[run(0, 9)] * 2), measures=["send latency"])[-1]
    assert answer.endswith("'b' showed no anomaly. The send latency (1.0 ms) stayed about the same.")


def test_a_cell_without_any_failover_says_so(tmp_path):
    for seed in range(2):
        store(tmp_path, seed, run())
    rows = list(table.Table(tmp_path).read_rows())
    for row, expected in zip(rows, (None, "no failover was tested"), strict=True):
        row["untested"] = "no failover was tested"
        cells = summarize_cells(build_matrix("a"), rows)
        assert cells[0].untested == expected
    assert summarize_study(cells)[-1].endswith("however, with 'a' under kill, no failover was tested.")


def test_an_outage_that_varies_widely_is_stated_without_a_ranking(sweep):
    answer = summarize_study(sweep(a=[run(5)] * 2, b=[run(0, 3), run(0, 15)]))[-1]
    assert "'b' showed no anomaly, with 3.0 to 15.0 s against 0 s for the write outage." in answer


def test_one_seed_is_called_chance(sweep):
    assert "may be chance" in summarize_study(sweep(a=[run()], b=[run(0, 3)]))[-1]


def test_a_large_matrix_leads_with_a_loss_and_its_cheapest_cure(sweep):
    cells = sweep(dear=[run(0, 9, 5)] * 2, lossy=[run(5)] * 2, cheap=[run(0, 3)] * 2, worse=[run(9)] * 2)
    first, *_, last = summarize_study(cells)[-1].split(". ")
    assert "'lossy' lost 5" in first and "'cheap' showed no anomaly" in first
    assert "data is lost under kill with 'lossy' and 'worse'" in last


def test_a_caveat_names_its_row(sweep):
    hazard = UnshownHazard(settings=("x=1",), anomalies=("lost-write",))
    answer = summarize_study(sweep(a=[run(5)], b=[run(not_shown=(hazard,))]))[-1]
    assert answer.endswith("x=1 permits lost-write, which the runs of 'b' did not show.")


@examples(200)
@given(*[st.lists(st.integers(0, 30), min_size=2, max_size=4)] * 2)
def test_only_a_difference_beyond_both_ranges_is_ranked(first, second):
    a, b = (summarize_impacts(run(lag=lag).impact for lag in each)["lag"] for each in (first, second))
    is_higher = compare_figures(a, b) is Change.HIGHER
    assert is_higher == (compare_figures(b, a) is Change.LOWER)
    spread = max(max(each) - min(each) for each in (first, second))
    if is_higher:
        assert max(first) < min(second) and b.median - a.median > spread
    else:
        assert min(second) - max(first) <= max(spread, 0.1 * max(second))


def test_the_table_never_shows_the_unmeasured_as_zero(sweep):
    entries = list_entries(sweep(a=[run(2, 3, lag=7, partial=True), run(4, 5, partial=True)], old=[OLD_RUN]))
    [[headings, new, old]] = build_tables(entries)
    assert dict(zip(headings, new, strict=True)) == {
        "configuration": "a",
        "writes lost": "3 (2–4)",
        "write outage": "4.0 s (3.0–5.0), partial",
        "read outage": "not measured",
        "send latency": "1.0 ms",
        "lag": "7 records, measured in 1 of 2 runs",
    }
    assert set(old[1:]) == {"not measured"}
    text = "\n".join(format_trade_offs(entries))
    assert text.count("Simulated times") == text.count("because nothing reads") == 1


@pytest.mark.parametrize(
    ("loss", "text"),
    [
        (Loss(writes=9, largest=9, longest_s=3), "7 (5–9), up to 3.0 s of writes"),
        (Loss(writes=9, largest=4, longest_s=1), "7 (5–9), up to 5 or 2.0 s of writes in one fault"),
        (Loss(writes=9, largest=9, longest_s=None), "7 (5–9)"),
    ],
)
def test_the_table_gives_the_largest_loss_of_one_fault(sweep, loss, text):
    losses = (Loss(writes=5, largest=5, longest_s=2), loss)
    runs = [msgspec.structs.replace(run(1), impact=Impact(start_s=0, end_s=9, loss=each)) for each in losses]
    [[_, row]] = build_tables(list_entries(sweep(a=runs)))
    assert row[1] == text


def test_the_page_begins_with_the_worst_run(sweep, tmp_path):
    cells = sweep(**{"<a>": [run(1), run(8, 30)]})
    [strip] = draw_strips(cells).strips
    bars = {lane.label: (bar.left, bar.width) for lane in strip.lanes for bar in lane.bars}
    assert (strip.seed, bars) == (1, {"write outage": (25, 75), "writes lost": (25, 10)})
    stored = map(msgspec.to_builtins, (build_matrix("<a>"), cells))
    page = render_sweep_results_as_html(*stored, tmp_path, summarize_study(cells))
    assert page.index('id="picture"') < page.index("In short") < page.index("<table")
    assert "<a>" not in page


def test_csv_appends_the_figures(sweep):
    text = render_sweep_results_as_csv(msgspec.to_builtins(sweep(a=[run(0, 3.0), run(0, 5.0)], b=[OLD_RUN])))
    new, old = csv.DictReader(io.StringIO(text))
    assert tuple(new)[: len(COLUMNS)] == COLUMNS
    assert [new[f"write_outage_s{end}"] for end in ("", "_low", "_high")] == ["4.0", "3.0", "5.0"]
    assert old["write_outage_s"] == ""


def store(folder, seed, line):
    stored = table.Table(folder)
    stored.add(RunCoordinates("a", "kill", seed), line)
    stored.flush()


def test_a_resumed_sweep_adds_the_columns_to_its_older_parquet_files(tmp_path):
    store(tmp_path, 0, OLD_RUN)
    [part] = (tmp_path / table.FOLDER).iterdir()
    parquet.write_table(parquet.read_table(part, columns=list(table.COLUMNS)), part)
    store(tmp_path, 1, run(4, 3.0, lag=7))
    columns = parquet.read_table(tmp_path / table.FOLDER).to_pydict()
    assert (columns["writes_lost"], columns["write_outage_s"]) == ([None, 4], [None, 3.0])
    assert (columns["read_outage_s"], columns["measures"]) == ([None, None], [None, [("lag", 7)]])


def test_damaged_measurements_are_named(tmp_path):
    store(tmp_path, 0, run())
    path = tmp_path / table.ROWS
    path.write_text(path.read_text().replace('"end_s":22', '"end_s":"x"'))
    with pytest.raises(UserError, match="line 1 is damaged"):
        table.Table(tmp_path)


def test_compare_shows_a_new_run_beside_an_old_one(tmp_path):
    for name, result in (("new", {"impact": run(4, 3.0).impact}), ("old", {})):
        (tmp_path / name).mkdir()
        (tmp_path / name / "spec.json").write_text("{}")
        (tmp_path / name / "result.json").write_bytes(msgspec.json.encode(result))
    words = ("compare", tmp_path / "new", tmp_path / "old")
    text = " ".join(invoke(*words).stdout.split())
    assert "| first | 4 | 3.0 s |" in text and "| second | not measured |" in text
    new, old = json.loads(invoke(*words, "--json").stdout)["impact"]
    assert (new["loss"]["writes"], old) == (4, None)


@pytest.mark.parametrize(("last_s", "change"), [(2, Change.HIGHER), (6, Change.UNCLEAR)])
def test_outage_at_the_end_prevents_a_ranking_only_if_it_is_the_longest(last_s, change):
    outage = Outage(4 + last_s, max(4, last_s), (Period(7, 11), Period(22 - last_s, 22, unfinished=True)))
    impacts = msgspec.structs.replace(run().impact, writes=outage), run(0, 14).impact
    assert compare_figures(*(summarize_impacts([each] * 2)["write outage"] for each in impacts)) is change
