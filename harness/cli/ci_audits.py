"""Runs the `[[audits]]` entries of a suite for `chaos ci`, and reports each one as a test."""

from __future__ import annotations

import time
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

from ..api.errors import UserError
from ..campaign.ci.entries import Session, TableEntry
from ..campaign.ci.results import OUTCOMES, SuiteTestResult
from ..run.checking.advice import AdviceEntry
from ..run.planning.config_parsing import convert_config_data_to_type

if TYPE_CHECKING:
    from ..tools.audit.run import Audit


@dataclass
class AuditTest(TableEntry):
    """An audit, whose keys `AuditEntry` declares. Once it has started, it runs to completion."""

    name: str
    audit: Audit
    key = "audits"

    @classmethod
    def parse(cls, given: Mapping[str, Any], at: str, folder: Path) -> Self:
        # Imported here, because most suites have no audit.
        from ..tools.audit.run import Audit
        from ..tools.audit.suite_entry import AuditEntry

        entry = convert_config_data_to_type(given, AuditEntry, at)
        try:
            return cls(entry.name, Audit(entry.build_audit_request(folder)))
        except UserError as error:
            raise UserError(f"audit '{entry.name}': {error}") from None

    def run(self, session: Session) -> list[SuiteTestResult]:
        return [_run_audit(self.name, self.audit, session)]


def _run_audit(name: str, audit: Audit, session: Session) -> SuiteTestResult:
    from ...reports.tools.audit_advice import list_deciding_blocks
    from ...reports.tools.audit_text import describe_risk, describe_unresolved, describe_verdict
    from .audit import run_audit

    started = time.monotonic()
    result, page = run_audit(audit, session.root / "audits", session.jobs, quiet=session.quiet)
    if result.interrupted:
        raise KeyboardInterrupt
    warnings = result.inputs.warnings if result.inputs else ()
    return SuiteTestResult(
        name=name,
        outcome=OUTCOMES[result.verdict],
        reason=describe_verdict(result),
        asked=result.runs,
        runs=result.runs,
        found={row.failure: row.loss.found for row in result.rows if row.loses_data},
        failures=(),
        seconds=round(time.monotonic() - started, 3),
        notes=(
            *map(describe_unresolved, result.unresolved),
            *map(describe_risk, result.risks),
            *(f"warning: {text}" for text in warnings),
            f"report: {page}",
        ),
        advice=tuple(
            AdviceEntry(advice=block.advice, anomalies=block.names) for block in list_deciding_blocks(result)
        ),
    )
