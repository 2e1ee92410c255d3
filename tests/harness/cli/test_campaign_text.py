"""The end of many runs says what the first failure was, not only its name."""

from __future__ import annotations

from chaos_harness.harness.api.results import Verdict
from chaos_harness.harness.campaign.runs import Finding, RunLine
from chaos_harness.harness.campaign.tally import summarize_runs
from chaos_harness.reports.campaign_text import format_campaign_summary


def run(seed: int, *found: Finding) -> RunLine:
    verdict = Verdict.INVALID if found else Verdict.VALID
    counts = {"ok": 20, "fail": 0, "info": 0}
    return RunLine(
        seed=seed, verdict=verdict, reason=None, anomalies=found, ops=counts, situations={}, sim_seconds=1,
        wall_seconds=1, dir=f"runs/{seed}",
    )  # fmt: skip


def test_the_first_failure_in_a_sentence_with_its_page() -> None:
    lost = Finding("lost-write", 2, "key r4: `379` is lost")
    told = format_campaign_summary(summarize_runs([run(0), run(1, lost), run(2, lost)])).splitlines()
    assert told[1:4] == [
        "anomalies (runs): lost-write 2",
        "seed 1: key r4: `379` is lost",
        "  report     runs/1/report.html",
    ]


def test_clean_runs_needed_to_confirm_a_fix() -> None:
    lost, twice = Finding("lost-write", 1, "lost"), Finding("duplicate", 1, "twice")
    runs = [run(0, lost), run(1, lost, twice), *(run(seed) for seed in range(2, 20))]
    told = format_campaign_summary(summarize_runs(runs))
    # The rarer of the two came in 1 of 20 runs.
    assert "after a fix, 41 runs without a failure" in told


def test_silence_has_none() -> None:
    told = format_campaign_summary(summarize_runs([run(0)]))
    assert "seed 0:" not in told
    assert "after a fix" not in told


def test_last_line_is_the_verdict():
    lost = Finding("lost-write", 1, "lost")
    assert format_campaign_summary(summarize_runs([run(0)])).endswith("\nvalid: no violation in 1 run")
    assert format_campaign_summary(summarize_runs([run(0), run(1, lost)])).endswith(
        "\ninvalid: 1 of 2 runs found a violation (lost-write)"
    )
