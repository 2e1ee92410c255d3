"""The first line of an account, and the reasons below it, given the decision of the test.

The line begins with the checkers' verdict, which scripts read. If something else keeps the test from passing,
it begins with `failed` or `unknown` instead. If the test passes despite the verdict, the line says so.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import msgspec

from ...harness.api.errors import UserError
from ...harness.api.results import Verdict
from ...harness.api.spec import REQUIREMENT_FIELDS, Spec
from ...harness.campaign.conditions import decide_run, read_requirements
from ...harness.campaign.decision import OUTCOMES, Decision, Requirements, decide
from ...harness.campaign.limits import Reading
from ...harness.campaign.runs import sketch_run
from ...harness.run.checking.result import RunResult
from ...harness.run.outcome import Outcome
from ..advice import Line
from ..impact import read_impact
from .failure import Stored
from .limits import LimitRow


class Answer(NamedTuple):
    verdict: str
    """The first word of `headline`."""
    headline: str
    reasons: Sequence[Line] = ()


def decide_stored(result: Stored, spec: Stored) -> Decision:
    """Decide a run from its `result.json` and `spec.json`. What a damaged file hides does not pass."""
    verdict = next((each for each in Verdict if each == result.get("verdict")), Verdict.UNKNOWN)
    impact = read_impact(result) or msgspec.UNSET
    sketch = sketch_run(verdict, impact=impact, interrupted=bool(result.get("interrupted")))
    if not (stored := {key: spec[key] for key in REQUIREMENT_FIELDS if spec.get(key)}):
        return decide([sketch], Requirements())

    try:
        requirements = msgspec.convert(stored, Spec)
        try:
            return decide_run(Outcome(requirements, msgspec.convert(result, RunResult), None))
        except msgspec.ValidationError:
            return decide([sketch], read_requirements(requirements))
    except (msgspec.ValidationError, UserError) as error:
        return decide(
            [sketch], Requirements(), doubts=[f"the requirements in spec.json are damaged: {error}"]
        )


def sort_readings(readings: Sequence[Reading]) -> list[Reading]:
    """Return the readings of limits with the broken ones first."""
    return sorted(readings, key=lambda reading: [*OUTCOMES].index(reading.verdict))


def apply_decision(
    checks: Answer, decision: Decision, limits: Sequence[LimitRow], comparison: str, *, broken: str = ""
) -> Answer:
    """Return the answer of a test, given that of its checkers.

    `limits` has the broken ones first, and `comparison` is the sentence on the expected anomalies. `broken`
    stands for the broken limits in the first line, in place of the first of them.
    """
    verdict, headline, reasons = checks
    first = limits[0] if limits else None
    doubt = decision.objections[0].reason if decision.objections else first.sentence if first else ""

    why = ""
    if first and first.outcome == "failed":
        why = broken or first.sentence
    elif decision.limits.verdict is Verdict.INVALID:
        why = decision.limits.reason
    elif decision.outcome == "failed" and verdict != "invalid":
        why = comparison or decision.reason
    elif decision.outcome == "unknown" and verdict != "unknown":
        why = doubt
    elif decision.outcome == "passed" and verdict != "valid":
        headline += ", but the test passed"

    if why:
        reasons = [Line("fault", first.fault if first else ""), Line("checks", headline), *reasons]
        verdict, headline = decision.outcome, f"{decision.outcome}: {why}"
    is_routine = decision.outcome == "passed" and not decision.findings
    others = [
        Line("test", "" if is_routine else comparison),
        *(Line("limit", row.sentence) for row in limits),
    ]
    return Answer(verdict, headline, [line for line in (*reasons, *others) if line.text not in ("", why)])
