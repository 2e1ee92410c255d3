"""The first lines of an audit's result: the verdict with its cause and remedy, and its limits."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from ..harness.api.results import Verdict
from ..harness.audit.experiments.assessment import RiskResult
from ..harness.audit.experiments.fixes import format_settings_change
from ..harness.audit.kafka.subject import SAFE_REPLICAS
from ..harness.audit.model import RiskName, Unresolved
from ..harness.audit.run import AuditResult

MAX_NAMED_TOPICS = 3


class Diagnosis(NamedTuple):
    cause: str
    remedy: str = ""
    """Empty if nothing needs to be done."""


def find_cause_and_remedy(result: AuditResult) -> Diagnosis:
    """Return a clause that explains the verdict, and one that says what to do."""
    if result.verdict is Verdict.VALID:
        if any(name in result.tolerated for name in (row.failure for row in result.rows)):
            scenarios = "the selected scenarios" if result.omitted else "the scenarios"
            return Diagnosis(cause=f"no acknowledged data was lost in {scenarios} that must be tolerated")
        return Diagnosis(cause="no scenario that must be tolerated was tested")
    found = [risk for risk in result.risks if risk.state == "found"]
    if result.verdict is Verdict.INVALID:
        return _describe_risks(result, found) if found and not result.causes else _describe_causes(result)
    if result.interrupted:
        return Diagnosis(cause="the audit was interrupted", remedy="run it again")
    if result.unresolved:
        first = result.unresolved[0]
        more = len(result.unresolved) - 1
        others = f" (and {more} more unresolved)" if more else ""
        return Diagnosis(cause=_locate(first) + others, remedy=first.option)
    if open_risks := [risk for risk in result.risks if risk.state in ("found", "inconclusive", "not-tested")]:
        return _describe_risks(result, open_risks)
    unclear = [
        row.failure
        for row in result.rows
        if row.failure in result.tolerated and row.cells["lost"].state == "inconclusive"
    ]
    return Diagnosis(
        cause=f"the runs were inconclusive for {', '.join(unclear) or 'some topics'}",
        remedy="see the report for the reason",
    )


def _describe_causes(result: AuditResult) -> Diagnosis:
    causes = result.causes
    in_rows = (row.failure for row in result.rows if row.loses_data and row.failure in result.tolerated)
    failures = [*dict.fromkeys([name for cause in causes for name in cause.failures] or in_rows)]
    topics = name_topics([topic for cause in causes for topic in cause.topics])
    under = ", ".join(failures) if len(failures) <= 2 else f"{len(failures)} scenarios"
    data = f"acknowledged data of {topics}" if topics else "acknowledged data"
    loss = f"{data} is lost under {under or 'a scenario that must be tolerated'}"
    if result.configuration and result.configuration.brokers == 1 and "lost-disk" in failures:
        return Diagnosis(
            cause=f"{loss}, because the cluster has one broker",
            remedy=(
                f"run {SAFE_REPLICAS} brokers (--brokers {SAFE_REPLICAS} shows the settings that they need)"
            ),
        )
    weak = dict.fromkeys(f"{name}={value}" for cause in causes for name, value in cause.settings.items())
    change = format_settings_change({name: value for cause in causes for name, value in cause.change.items()})
    if not change:
        return Diagnosis(cause=loss, remedy="see the report for how it happens")
    is_verified = all(cause.verified for cause in causes)
    remedy = f"set {change}" if is_verified else f"try {change} (not verified)"
    if weak:
        loss += f" with {', '.join(weak)}"
    return Diagnosis(cause=loss, remedy=remedy)


def _describe_risks(result: AuditResult, risks: Sequence[RiskResult]) -> Diagnosis:
    # A risk that the user can remove comes first.
    risk, *others = sorted(risks, key=lambda risk: risk.name == RiskName.LAST_REPLICA)
    problem = risk.problem
    advice = risk.advice[0].lower() + risk.advice[1:]
    if risk.name == RiskName.OFFSET_RESET:
        problem = (
            "with auto.offset.reset=latest, a consumer group without committed offsets skips records, "
            "but other groups do not"
        )
    elif risk.name == RiskName.LAST_REPLICA and (configuration := result.configuration):
        problem = (
            "data is lost in the unlikely case that the last in-sync replica loses "
            "power or its disk (KIP-966)"
        )
        if not configuration.supports_elr:
            advice = "upgrade to Kafka 4.0 or later with KRaft and eligible leader replicas"
            version = (
                f"Kafka {configuration.kafka_version}"
                if configuration.kafka_version
                else "Kafka with ZooKeeper"
            )
            is_alone = all(other is risk or other.state == "accepted" for other in result.risks)
            if (
                is_alone
                and configuration.replication_factor >= SAFE_REPLICAS
                and not any(item.weaker for item in configuration.unresolved)
            ):
                problem = f"these are the best settings for {version}, but {problem}"
    if result.verdict is Verdict.UNKNOWN:
        problem = f"a known risk remains: {problem}"
    if others:
        problem += f" (other risks: {', '.join(other.name for other in others)})"
    return Diagnosis(cause=problem, remedy=f"{advice}, or pass --accept {risk.name}")


def list_limits(result: AuditResult) -> Iterator[str]:
    """Yield clauses that say what the verdict assumes and leaves out."""
    if result.verdict is Verdict.VALID and result.configuration and result.configuration.conditions:
        yield f"provided that {'; '.join(result.configuration.conditions)}"
    if result.interrupted and result.verdict is Verdict.INVALID:
        yield "the audit was interrupted"
    if accepted := [risk.name for risk in result.risks if risk.state == "accepted"]:
        yield f"accepted risks: {', '.join(accepted)}"
    others = [row.failure for row in result.rows if row.loses_data and row.failure not in result.tolerated]
    if others and not result.unresolved:
        yield f"losses that need not be prevented: {', '.join(others)} (see --tolerate)"
    if result.omitted:
        yield f"not run: {', '.join(result.omitted)}"


def format_headline(result: AuditResult) -> str:
    return "; ".join(filter(None, find_cause_and_remedy(result)))


def describe_unresolved(item: Unresolved) -> str:
    return f"{_locate(item)}: {item.option}"


def _locate(item: Unresolved) -> str:
    return f"{item.origin}: {item.problem}" if item.origin.file else item.problem


def name_topics(topics: Sequence[str], limit: int | None = MAX_NAMED_TOPICS) -> str:
    shown = topics[:limit]
    return ", ".join(shown) + (f" and {len(topics) - len(shown):,} more" if topics[len(shown) :] else "")
