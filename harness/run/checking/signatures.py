"""The signatures with which `--accept` takes the anomalies of a history.

`nonlinearizable:register.stale-read@kill.pause` names the anomaly, the workload, the anomaly's kind if the
checker tells kinds apart, and the faults of the run. Further faults do not cure a bug, so a signature also
covers the runs that have more of them.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Sequence
from fnmatch import fnmatchcase

from msgspec.structs import replace

from ...api import registry
from ...api.failures import ACCEPT_AS, CHECKERS, FLAW, SIGNATURE
from ...api.fault_kind import fault_kinds
from ...api.history.history import History
from ...api.results import Anomaly, Result, Verdict
from ...api.schedule import BEFORE_CRASH
from ...api.spec import Spec


def has_signatures(spec: Spec) -> bool:
    """Return True if the user tests a server of their own, or accepts an anomaly of a history."""
    if spec.workload in registry.list_names("front_ends"):
        return False
    is_asked = any(each.partition(":")[0] not in (*CHECKERS, FLAW) for each in spec.accept)
    return is_asked or registry.is_adapter_file_path(spec.system)


def get_signature(anomaly: Anomaly) -> str:
    return str(anomaly.data.get(SIGNATURE) or anomaly.data.get(ACCEPT_AS, ""))


def covers(pattern: str, signature: str) -> bool:
    """Return True if accepting `pattern` accepts the anomaly of a history that has this signature."""
    (wanted, _, needed), (found, _, faults) = pattern.partition("@"), signature.partition("@")
    return fnmatchcase(found, wanted) and {*needed.split(".")} <= {*faults.split("."), "", "*"}


def list_signatures(anomalies: Iterable[Anomaly]) -> list[str]:
    """Return the shortest list of signatures that accepts these anomalies."""
    needed: list[str] = []
    for anomaly in sorted(anomalies, key=lambda each: len(get_signature(each))):
        signature = get_signature(anomaly)
        is_covered = ACCEPT_AS in anomaly.data and any(covers(each, signature) for each in needed)
        if signature and signature not in needed and not is_covered:
            needed.append(signature)
    return sorted(needed)


def sign_results(
    results: Sequence[Result], workload: str, history: History, accepted: Collection[str]
) -> list[Result]:
    """Give each violation its signature, and allow those that are accepted."""
    faults = {
        op.f
        for op in history.injected_faults
        if op.type == "ok" and op.f in fault_kinds() and not op.value.get("params", {}).get(BEFORE_CRASH)
    }

    def sign(anomaly: Anomaly) -> Anomaly:
        if anomaly.allowed or SIGNATURE in anomaly.data:
            return anomaly
        label = re.sub(r"\W+", "-", str(anomaly.data.get("label", "")))
        kind = "" if label in ("", anomaly.name) else f".{label}"
        signature = f"{anomaly.name}:{workload}{kind}@{'.'.join(sorted(faults))}".removesuffix("@")
        is_accepted = any(covers(each, signature) for each in accepted)
        return replace(anomaly, allowed=is_accepted, data={**anomaly.data, ACCEPT_AS: signature})

    def sign_all(result: Result) -> Result:
        result = replace(result, anomalies=tuple(map(sign, result.anomalies)))
        is_waived = result.anomalies and all(each.allowed for each in result.anomalies)
        return replace(result, verdict=Verdict.VALID) if is_waived else result

    return [sign_all(each) if each.verdict is Verdict.INVALID else each for each in results]
