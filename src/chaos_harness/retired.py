"""Public objects of earlier releases that chaos itself no longer uses.

`aliases.toml` maps their old names to this module.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any

PROCESS_PATTERN = re.compile(r"process \S+")
BAR_WIDTH = 40
RANDOM_KILL_COUNTS = (0, 0, 0, 1, 1, 2)
ISOLATED_BACKENDS = frozenset({"docker", "ssh"})
SELF_REPORTING = ("broker", "quorum")
BACKENDS_WITH_LOGS = ("local", "docker")
FORMER_BEHAVIOUR = {"app.adaptive.wait": False}
LEADER_SELECTOR = "leader(orders/0)"
FOLLOWERS_SELECTOR = "followers(orders/0)"
LATER_REPLICAS_SELECTOR = "replicas(r0)-owner(r0)"
QUORUM_CATALOGUE_NODES = 5
REGISTER_ANOMALIES = ("nonlinearizable", "ryw-violation", "nonmonotonic-read")
BOOTSTRAP = '--bootstrap-server "$BROKER"'
LAST_REPLICA_LIMIT = "Without eligible leader replicas, the last in-sync replica can lose data (KIP-966)"
LAST_REPLICA_ADVICE = "Upgrade to Kafka 4.0 or later in KRaft mode and enable eligible leader replicas"
VERDICT_COLOURS = {"valid": "green", "invalid": "red", "unknown": "yellow"}
OUTCOME_COLOURS = {"passed": "green", "failed": "red", "unknown": "yellow"}
REQUIREMENTS: dict[str, str] = {}


def format_config_command(entity_type: str, names: Sequence[str], name: str, value: str) -> str:
    means = f"alter-{entity_type}" if names else "alter-cluster"
    return _list_kafka_commands(means, name, value, targets=tuple(names))[0]


def format_feature_command(name: str, level: str) -> str:
    return f"kafka-features {BOOTSTRAP} {'downgrade' if level == '0' else 'upgrade'} --feature {name}={level}"


def format_reassignment_commands(document: Any, topics: Sequence[str], factor: int) -> list[str]:
    from .harness.tools.audit.kafka.config.steps import plan_reassignment

    replicas = {(t, each.number): each.replicas for t in topics for each in document.partitions.get(t, ())}
    plan = plan_reassignment(replicas, sorted(map(int, document.broker_ids)), factor)
    return _list_kafka_commands("add-replicas", "", str(factor), targets=tuple(topics), plan=plan)


def downgrade_if_unreached(
    summary: Any, system: Any, wanted: Iterable[str], workload: str = "", nemesis: str = ""
) -> Any:
    from .harness.campaign.coverage import Coverage, describe_how_to_reach
    from .harness.campaign.decision import Requirements, decide

    coverage = Coverage({name: describe_how_to_reach(name, system, workload, nemesis) for name in wanted})
    return decide(summary.runs, Requirements(coverage=coverage)).apply_to(summary)


def load_suite_audits(suite: Any, path: Path) -> list[tuple[str, Any]]:
    from .harness.campaign.ci.entries import load_entries
    from .harness.cli.ci_audits import AuditTest

    return [(entry.name, entry.audit) for entry in load_entries(AuditTest, suite, path, set())]


def run_suite_audits(
    audits: Sequence[Any], root: Path, cores: int | None, engine: Any, *, quiet: bool
) -> Iterator[Any]:
    from .harness.campaign.ci.entries import Session, run_entries
    from .harness.cli.ci_audits import AuditTest

    session = Session(engine, root, cores, quiet)
    yield from run_entries([AuditTest(*each) for each in audits], session)
    if session.errors:
        raise session.errors[0]


def format_verdict_headline(
    verdict: str, violations: Sequence[Any], ops: dict[str, int], faults: int, *, of_a_run: bool = True
) -> str:
    found = ", ".join(group.extent for group in violations) or "A guarantee was violated"
    subject = {"valid": "No violation", "invalid": found}.get(verdict, "Inconclusive")
    under = f" under {faults} fault{'s' * (faults != 1)}" if faults or of_a_run else ""
    return f"{subject} ({sum(ops.values()):,} operations{under})."


def _list_kafka_commands(means: Any, name: str, value: str, **fields: Any) -> list[str]:
    from .harness.tools.audit.kafka.config.steps import Action, order_steps

    parts = order_steps([Action(means, "", name, value, **fields)], brokers=1)
    return [step.command for advice in parts for step in advice.steps if step.command]


def format_campaign_summary(summary: Any, relevant: Any = None, *, verbose: bool = True) -> str:
    from .harness.campaign.decision import Requirements
    from .harness.campaign.expected_results import decide_summary
    from .reports.account.series import build_series_account
    from .reports.terminal import format_account

    decision = decide_summary(summary, Requirements())
    return format_account(build_series_account(summary, decision, verbose=verbose))


def format_failure_message(summary: Any, expectation: str | None = None) -> str:
    return "\n".join(filter(None, (expectation, format_campaign_summary(summary, verbose=False))))


def format_one_line_run_result(run: Any) -> str:
    found = ", ".join(finding.name for finding in run.anomalies)
    return f"seed {run.seed:<6} {run.verdict.value:<8} {found or run.reason or ''}".rstrip()


def format_checklist_totals(runs: Iterable[Any]) -> list[str]:
    from .reports.checklist import list_checklist_totals

    rows = [f"  {name}  {totals}" for name, totals in list_checklist_totals(runs)]
    return ["checklist (runs):", *rows] if rows else []
