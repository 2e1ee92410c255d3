"""The output formats of `chaos ci`: JUnit XML, a Markdown summary, GitHub annotations and an HTML index.

Each "answer" is the result of one test, converted to a mapping.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from markupsafe import Markup

from ..harness.api.formatting import format_count
from ..harness.files.atomic_write import write_atomically
from .html import HERE, get_jinja_environment
from .junit import Case, render_junit
from .markdown import LINE_BREAKS, escape_markdown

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
            "\n".join([answer["reason"], *_describe_failed_runs_of_test(answer)]),
            answer["seconds"],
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
        if answer["failures"]:
            lines += [
                "",
                f"### {escape_markdown(answer['name'])}",
                "",
                *(
                    f"- {line}"
                    for line in _describe_failed_runs_of_test(
                        answer, escape_markdown, _format_markdown_inline_code
                    )
                ),
            ]
    return "\n".join(lines) + "\n"


def render_github_step_summary(answers: Answers, seconds: float, room: int = SUMMARY_BYTES) -> str:
    """Return the Markdown summary of the test results for a GitHub Actions step, truncated at a line
    boundary to at most `room` bytes.
    """
    whole = render_markdown_summary(answers, seconds)
    if len(whole.encode()) <= room:
        return whole
    end = "\n… truncated to fit a step summary. Use `--summary FILE` to write all of it.\n"
    cut = whole.encode()[: max(0, room - len(end.encode()))]
    return cut[: cut.rfind(b"\n") + 1].decode() + end


def render_github_annotations(answers: Answers) -> list[str]:
    """Return one GitHub Actions annotation per failed or inconclusive test. If there are too many such
    tests, the last annotation lists all remaining tests.
    """
    commands = []
    for kind, outcome in (("error", "failed"), ("warning", "unknown")):
        matching = [a for a in answers if a["outcome"] == outcome]
        shown = matching if len(matching) <= MAX_ANNOTATIONS else matching[: MAX_ANNOTATIONS - 1]
        commands += [
            _format_github_annotation(
                kind, a["name"], "\n".join([a["reason"], *_describe_failed_runs_of_test(a)])
            )
            for a in shown
        ]
        if len(shown) < len(matching):
            rest = ", ".join(a["name"] for a in matching[len(shown) :])
            commands.append(
                _format_github_annotation(
                    kind, f"{len(matching) - len(shown)} more", f"{outcome} too: {rest}"
                )
            )
    return commands


def _format_github_annotation(kind: str, title: str, message: str) -> str:
    return f"::{kind} title={f'chaos: {title}'.translate(_IN_PROPERTIES)}::{message.translate(_IN_MESSAGES)}"


def write_html_index_of_test_results(path: Path, answers: Answers, seconds: float) -> None:
    """Write an HTML index that links to the report of every failure. Raise `OSError` if it cannot be
    written.
    """
    style = "".join((HERE / "templates" / n).read_text(encoding="utf-8") for n in ("style.css", "matrix.css"))
    rows = [
        {**a, "failures": [_add_report_link_to_failed_run(f, path.parent) for f in a["failures"]]}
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
    folder = failure["run"]["dir"]
    report = None if folder is None else Path(folder) / "report.html"
    if report is None or not report.exists():
        return {**failure, "link": None}
    return {**failure, "link": Path(os.path.relpath(report, where)).as_posix()}


def _describe_failed_runs_of_test(
    answer: Mapping[str, Any],
    format_text: Callable[[str], str] = str,
    format_command: Callable[[str], str] = str,
) -> list[str]:
    """Return lines that describe each failed run of a test: its anomalies, whether it failed again when
    rerun, and the command that reproduces it.
    """
    lines = []
    for failure in answer["failures"]:
        run = failure["run"]
        lines += [format_text(f"seed {run['seed']}: {a['name']}: {a['summary']}") for a in run["anomalies"]]
        lines += [format_text(failure["again"])] if failure["again"] else []
        lines.append(f"reproduce: {format_command(failure['repro'])}")
    return lines


def _format_markdown_inline_code(text: str) -> str:
    fence = "`" * (1 + max(map(len, re.findall("`+", text)), default=0))
    return f"{fence} {LINE_BREAKS.sub(' ', text)} {fence}"
