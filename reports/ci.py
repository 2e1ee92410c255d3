"""The output formats of `chaos ci`: JUnit XML, a Markdown summary, GitHub annotations and an HTML index.

Each "answer" is the result of one test, converted to a mapping.
"""

from __future__ import annotations

import os
import re
import textwrap
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec
from markupsafe import Markup

from ..harness.api.formatting import format_count, shorten_path
from ..harness.files.atomic_write import write_atomically
from ..harness.run.checking.advice import AdviceEntry
from .advice import LABEL_WIDTH, format_entries, format_entries_as_markdown, replace_control_characters
from .blame import summarize_blame
from .checklist import build_checklist_rows
from .hazards import format_hazards, read_hazards
from .html import HERE, get_jinja_environment
from .junit import Case, render_junit
from .markdown import LINE_BREAKS, escape_markdown, format_code_block
from .terminal import format_steps

Answers = Sequence[Mapping[str, Any]]
MARKS = {"passed": "✅", "failed": "❌", "unknown": "❔"}
SIGNS = {"passed": "✓", "failed": "✕", "unknown": "?"}
"""Status symbols for HTML, because not every machine has an emoji font."""
_IN_MESSAGES = str.maketrans({"%": "%25", "\r": "%0D", "\n": "%0A"})
_IN_PROPERTIES = {**_IN_MESSAGES, ord(":"): "%3A", ord(","): "%2C"}
MAX_ANNOTATIONS = 10
"""The number of annotations of each severity that GitHub keeps per step."""
SUMMARY_BYTES = 1 << 20
"""GitHub rejects a step summary that is larger than this."""


def render_junit_xml(answers: Answers) -> bytes:
    """Return JUnit XML with one test case per test. An `unknown` outcome is reported as an error."""
    cases = (
        Case(
            answer["name"],
            "chaos",
            answer["outcome"],
            answer["reason"],
            answer["outcome"],
            "\n".join([answer["reason"], *format_details(answer)]),
            answer["seconds"],
            "\n".join(format_details(answer)) if answer["outcome"] == "passed" else "",
        )
        for answer in answers
    )
    return render_junit("chaos", cases)


def render_markdown_summary(answers: Answers, seconds: float) -> str:
    """Return a Markdown summary of the test results."""
    lines = [
        f"## chaos: {_format_outcome_counts(answers)}",
        "",
        f"{format_count(sum(a['runs'] for a in answers), 'run')} in {seconds:.0f} s",
        "",
        "| | test | runs | result |",
        "|---|---|---|---|",
    ]
    for answer in answers:
        details = "; ".join([answer["reason"], *answer["notes"]])
        lines.append(
            f"| {MARKS[answer['outcome']]} | {escape_markdown(answer['name'])} | {answer['runs']} | "
            f"{escape_markdown(details)} |"
        )
    for answer in answers:
        if section := _format_details_as_markdown(answer):
            lines += ["", f"### {escape_markdown(answer['name'])}", *section]
    return "\n".join(lines) + "\n"


def render_github_step_summary(answers: Answers, seconds: float, room: int = SUMMARY_BYTES) -> str:
    """Return the Markdown summary of the test results for a GitHub Actions step, truncated to at most
    `room` bytes.
    """
    whole = render_markdown_summary(answers, seconds)
    if len(whole.encode()) <= room:
        return whole
    end = "\n… truncated to fit a step summary. Use `--summary FILE` to write all of it.\n"
    cut = whole.encode()[: max(0, room - len(end.encode()))]
    # Below the table, a cut between two lines could separate a change from its warnings.
    boundary = b"\n\n" if b"\n### " in cut else b"\n"
    return cut[: cut.rfind(boundary) + 1].decode() + end


def render_github_annotations(answers: Answers) -> list[str]:
    """Return one GitHub Actions annotation per failed or inconclusive test, and a notice for a passed test
    with remarks. If too many tests have failed, the last annotation lists all remaining tests.
    """
    commands = []
    for kind, outcome in (("error", "failed"), ("warning", "unknown")):
        matching = [a for a in answers if a["outcome"] == outcome]
        shown = matching if len(matching) <= MAX_ANNOTATIONS else matching[: MAX_ANNOTATIONS - 1]
        commands += [
            _format_github_annotation(kind, a["name"], "\n".join([a["reason"], *format_details(a)]))
            for a in shown
        ]
        if len(shown) < len(matching):
            rest = ", ".join(a["name"] for a in matching[len(shown) :])
            commands.append(
                _format_github_annotation(
                    kind, f"{len(matching) - len(shown)} more", f"{outcome} too: {rest}"
                )
            )
    remarked = [a for a in answers if a["outcome"] == "passed" and (a.get("advice") or a.get("not_shown"))]
    return commands + [
        _format_github_annotation("notice", a["name"], "\n".join(format_details(a)))
        for a in remarked[:MAX_ANNOTATIONS]
    ]


def _format_github_annotation(kind: str, title: str, message: str) -> str:
    return f"::{kind} title={f'chaos: {title}'.translate(_IN_PROPERTIES)}::{message.translate(_IN_MESSAGES)}"


def write_html_index_of_test_results(path: Path, answers: Answers, seconds: float) -> None:
    """Write an HTML index that links to the report of every failure. Raise `OSError` if it cannot be
    written.
    """
    style = "".join((HERE / "templates" / n).read_text(encoding="utf-8") for n in ("style.css", "matrix.css"))
    rows = [
        {
            **a,
            "failures": [_add_report_link_to_failed_run(f, path.parent) for f in a["failures"]],
            "advice": _read_advice(a),
            "not_shown": read_hazards(a),
        }
        for a in answers
    ]
    page = (
        get_jinja_environment()
        .get_template("gate.html.j2")
        .render(
            answers=rows,
            seconds=round(seconds),
            style=Markup(style),
            signs=SIGNS,
            counts=_format_outcome_counts(answers),
            failed=any(a["outcome"] == "failed" for a in answers),
            unknown=any(a["outcome"] == "unknown" for a in answers),
        )
    )
    write_atomically(path, page.encode())


def _format_outcome_counts(answers: Answers) -> str:
    counts = {o: sum(a["outcome"] == o for a in answers) for o in MARKS}
    return ", ".join(f"{n} {outcome}" for outcome, n in counts.items() if n)


def _add_report_link_to_failed_run(failure: Mapping[str, Any], where: Path) -> dict[str, Any]:
    failure = {**failure, "facts": _list_facts(failure)}
    folder = failure["run"]["dir"]
    report = None if folder is None else Path(folder) / "report.html"
    if report is None or not report.exists():
        return {**failure, "link": None}
    return {**failure, "link": Path(os.path.relpath(report, where)).as_posix()}


def format_details(answer: Mapping[str, Any], indent: str = "") -> list[str]:
    """Return the failed runs of a test, its advice and its remarks as plain text."""
    lines = list(answer.get("details", ()))
    for number, failure in enumerate(answer["failures"]):
        lines += _list_anomalies(failure)
        # One timeline is enough to understand a failure, and each report has its own.
        if number == 0 and (anomaly := failure.get("anomaly")):
            lines += [line.removeprefix("  ") for line in format_steps(anomaly)]
        labelled = (*_list_facts(failure), *_list_pointers(failure))
        lines += [f"{label:<{LABEL_WIDTH}} {text}" for label, text in labelled]
    details = [indent + replace_control_characters(line) for line in lines]
    return (
        details + format_entries(_read_advice(answer), indent) + format_hazards(read_hazards(answer), indent)
    )


def _format_details_as_markdown(answer: Mapping[str, Any]) -> list[str]:
    details = "\n".join(map(replace_control_characters, answer.get("details", ())))
    lines = format_code_block(details, "text").splitlines() if details else []
    for number, failure in enumerate(answer["failures"]):
        lines += [f"- {escape_markdown(line)}" for line in _list_anomalies(failure)]
        if number == 0 and (steps := format_steps(failure.get("anomaly") or {})):
            block = format_code_block(textwrap.dedent("\n".join(steps)), "text")
            lines += [f"  {line}" for line in block.splitlines()]
        lines += [f"- {label}: {escape_markdown(text)}" for label, text in _list_facts(failure)]
        lines += [
            f"- {label}: {_format_markdown_inline_code(text)}" for label, text in _list_pointers(failure)
        ]
    for hazard in read_hazards(answer):
        lines.append(f"- not shown: {escape_markdown(hazard.describe())}")
        lines += [f"- to see it: {_format_markdown_inline_code(hazard.command)}"] if hazard.command else []
    advice = format_entries_as_markdown(_read_advice(answer))
    return ["", *lines, *advice] if lines else advice


def _read_advice(answer: Mapping[str, Any]) -> list[AdviceEntry]:
    return msgspec.convert(answer.get("advice") or (), list[AdviceEntry])


def _list_anomalies(failure: Mapping[str, Any]) -> list[str]:
    run = failure["run"]
    return [f"seed {run['seed']}: {each['name']}: {each['summary']}" for each in run["anomalies"]]


def _list_facts(failure: Mapping[str, Any]) -> list[tuple[str, str]]:
    """Return the failed scenarios of a run, its blame, and whether it failed again, each with a label."""
    run, anomaly = failure["run"], failure.get("anomaly")
    facts = [
        ("scenario", ": ".join(filter(None, (row.name, row.description))))
        for row in build_checklist_rows(run)
        if row.status == "failed"
    ]
    flaws = dict.fromkeys(name for each in run["anomalies"] for name in each.get("flaws") or ())
    facts += [
        ("blame", summarize_blame(anomaly) if anomaly else ""),
        ("flaw", ", ".join(flaws)),
        ("rerun", failure["again"]),
    ]
    return [(label, text) for label, text in facts if text]


def _list_pointers(failure: Mapping[str, Any]) -> list[tuple[str, str]]:
    """Return the command that reproduces a run, and the path of its report or its directory."""
    pointers = [("reproduce", failure["repro"])]
    if report := failure.get("report"):
        pointers.append(("report", report))
    elif (folder := failure["run"].get("dir")) and Path(folder).exists():
        pointers.append(("kept", shorten_path(folder)))
    return pointers


def _format_markdown_inline_code(text: str) -> str:
    fence = "`" * (1 + max(map(len, re.findall("`+", text)), default=0))
    return f"{fence} {LINE_BREAKS.sub(' ', text)} {fence}"
