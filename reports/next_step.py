"""The next step that the header of a run's report suggests."""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from typing import Any

from ..harness.api.failures import CHECKERS
from ..harness.api.settings import format_setting_value
from ..harness.run.checking.advice import read_remarks
from .blame import is_unstated
from .remedies import find_advice_for_unknown_verdict
from .witness import Group

REPLAY_STATE = "Run `chaos replay` on this directory to start the store on the same files again."


def suggest_next_step(
    verdict: str, violations: Sequence[Group], result: Mapping[str, Any], spec: Mapping[str, Any]
) -> str:
    """Return one sentence, with commands in backticks.

    `spec` is empty for a history that chaos did not record.
    """
    if verdict == "unknown":
        option = find_advice_for_unknown_verdict(
            str(result.get("reason") or ""), codes=result.get("reason_codes") or ()
        )
        if option:
            return f"To get a verdict, try {option}."
        return (
            "Repeat the test after removing the cause above. The operations below show how far it got."
            if result
            else "Run `chaos check` on this directory."
        )
    if not spec:
        return (
            "Follow the operations below to the first result that the system should not have returned."
            if violations
            else ""
        )
    if verdict == "valid":
        if result.get("not_shown"):
            return "Do not conclude that these settings are safe: they permit what is named above."
        if read_remarks(result.get("results") or ()):
            return "Read the remarks above, which may point to defects that this guarantee allows."
        if str(result.get("repro")).startswith("chaos replay "):
            return "One run samples few timings. Add `--repeat 5` to the command below."
        if spec.get("nemesis") == "none" and not (spec.get("schedule") or {}).get("faults"):
            return "This run had no faults. Add `--nemesis any` to the command below."
        return "One run samples few schedules. Add `--seeds 20` to the command below."
    if format_safe_command(violations, result):
        return "Run the fixed command below with `--seeds 10`, to test the change in more runs."
    first = violations[0].witnesses[0] if violations and violations[0].witnesses else None
    confirm = result.get("confirm")
    # A finding of a model should be confirmed before its workaround is applied.
    advice = first.advice if first and not (confirm and first.blame == "server") else []
    if any(each.safe_steps for each in advice) or (
        first and (first.blame == "configuration" or first.has_safe_setting)
    ):
        return "Make the change above, and repeat the command below."
    if any(each.candidates or each.question for each in advice):
        return "The cause is not known. Check the points above, and repeat the command below."
    if confirm:
        return f"This is a finding of a model. Run `{confirm}` to see whether the real system has it too."
    anomalies = [
        a for r in result.get("results") or () for a in r.get("anomalies") or () if not a.get("allowed")
    ]
    if anomalies and all(is_unstated(each) and each.get("name") not in CHECKERS for each in anomalies):
        faultless = result.get("without_faults")
        return (
            "Look up whether the server's manual permits this, and state its guarantee in the adapter. "
            + (f"Run `{faultless}` to see whether it needs a fault. " if faultless else "")
            + "`chaos shrink` finds the fewest faults that cause it."
        )
    if faultless := result.get("without_faults"):
        return (
            f"Run `{faultless}` to see whether it needs a fault, and then `chaos shrink` on a failing run, "
            "or `chaos report --markdown` to write a bug report."
        )
    return (
        "Run `chaos shrink` on this directory to find the fewest faults that cause it, "
        "or `chaos report --markdown` to write a bug report."
    )


def describe_tested_fix(settings: Mapping[str, Any]) -> str:
    changes = " and ".join(f"`{name}={format_setting_value(value)}`" for name, value in settings.items())
    return f"set {changes}" if changes else ""


def format_safe_command(violations: Sequence[Group], result: Mapping[str, Any]) -> str:
    """Return the run's command with the settings that prevented its first violation in a rerun, or ""."""
    fix = violations[0].witnesses[0].tested_fix if violations and violations[0].witnesses else {}
    command = str(result.get("repro"))
    if not fix or not command.startswith("chaos test "):
        return ""
    try:
        given = shlex.split(command)
    except ValueError:
        return ""
    words: list[str] = []
    for word in given:
        if words[-1:] == ["--set"] and word.partition("=")[0] in fix:
            words.pop()
        else:
            words.append(word)
    for name, value in fix.items():
        words += ["--set", f"{name}={format_setting_value(value)}"]
    return shlex.join(words)
