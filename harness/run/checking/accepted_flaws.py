"""`--accept flaw:NAME`, which waives the anomalies that a known flaw is proven to have caused."""

from __future__ import annotations

from collections.abc import Collection

import msgspec

from ...api.failures import FLAW, is_accepted
from ...api.results import Anomaly, ControlRun, Result, Verdict, combine_verdicts
from ...explain.flaws import RunControl
from .result import RunResult

NO_CONTROL = "no-valid-control"
"""The code of the problem that a run has only accepted flaws, but no valid run without them."""


def waive_flaws(result: RunResult, accepted: Collection[str], run_control: RunControl) -> None:
    """Allow the anomalies whose flaws are all proven and accepted, and derive the verdict again.

    A checker that has found a violation does not say whether it could check the rest. The run is therefore
    only `valid` if the same run without the waived flaws is.
    """

    def is_waived(anomaly: Anomaly) -> bool:
        flaw = anomaly.flaw
        if not flaw or not flaw.proven or flaw.contested:
            return False
        return all(is_accepted(f"{FLAW}:{n}", accepted) for n in flaw.names)

    waived = [anomaly for anomaly in result.anomalies if is_waived(anomaly)]
    if not waived:
        return
    names = tuple(dict.fromkeys(name for anomaly in waived if anomaly.flaw for name in anomaly.flaw.names))
    is_all_waived = len(waived) == len(result.anomalies)
    doubt = _explain_doubt(names, run_control(names)) if is_all_waived else None

    def waive(checked: Result) -> Result:
        anomalies = tuple(
            msgspec.structs.replace(each, allowed=True) if is_waived(each) else each
            for each in checked.anomalies
        )
        checked = msgspec.structs.replace(checked, anomalies=anomalies)
        if checked.verdict is not Verdict.INVALID or not all(each.allowed for each in anomalies):
            return checked
        if doubt:
            return msgspec.structs.replace(
                checked, verdict=Verdict.UNKNOWN, reason=doubt, reason_code=NO_CONTROL
            )
        return msgspec.structs.replace(checked, verdict=Verdict.VALID)

    result.results = tuple(map(waive, result.results))
    result.verdict, result.reason = combine_verdicts(result.results, [p.reason for p in result.problems])
    if result.verdict is Verdict.UNKNOWN:
        undecided = (each.reason_code for each in result.results if each.verdict is Verdict.UNKNOWN)
        codes = (*(problem.code for problem in result.problems), *undecided)
        result.reason_codes = tuple(dict.fromkeys(code or "other" for code in codes))


def _explain_doubt(names: tuple[str, ...], control: ControlRun | None) -> str | None:
    if control is not None and control.verdict is Verdict.VALID:
        return None
    outcome = "was not made" if control is None else f"is {control.verdict}"
    found = f" ({', '.join(control.anomalies)})" if control is not None and control.anomalies else ""
    return f"the accepted flaws may hide other anomalies: the run without {', '.join(names)} {outcome}{found}"
