"""The result of one of the short runs with which the search of an adapter begins."""

from __future__ import annotations

from typing import Literal

import msgspec

from ...api.failures import CONTRACT_CHECK
from ...api.settings import Value
from ...campaign.runs import Finding

CALM = "none"
CONTROL = "control"
"""In place of a fault: the length and the settings of the runs with faults, but no fault."""


class Cell(msgspec.Struct, frozen=True, kw_only=True):
    """The result of one workload under one fault."""

    search: str = ""
    workload: str
    fault: str
    status: Literal["passed", "accepted", "failed", "unknown", "not run"] = "not run"
    reason: str = ""
    findings: dict[str, Finding] = {}
    """The findings by signature."""
    folder: str = ""
    command: str = ""
    unrecovered: bool = False
    accepted: list[str] = []
    """The signatures of the anomalies that `--accept` has allowed."""
    without: dict[str, Value] = {}
    """The settings that turn off options of the workload in this run."""
    is_trial: bool = False
    """True if the run repeats a failure with fewer options. It has no place in the table."""
    is_partial: bool = False
    """True if an anomaly has ended the run early, so that others may be missing."""
    trigger: str = ""
    """Names the options that provoke the failure, with the evidence."""
    avoided: list[str] = []
    """The signatures that disappear without those options."""
    options: list[str] = []
    """Those options, once the trials have narrowed them down."""
    masked: list[str] = []
    """The signatures of the wrong replies that the findings may explain."""
    is_extra: bool = False
    """True if the run was made for the suite. It has no place in the table."""
    seed_offset: int = 0
    control: Literal["", "passed", "failed"] = ""
    """For a failure under a fault, the result without that fault."""

    @property
    def signatures(self) -> frozenset[str]:
        return frozenset((*self.findings, *self.accepted, *self.masked))

    @property
    def failed_checks(self) -> frozenset[str]:
        """The signatures of the contract checks that have failed. No option of the workload affects them."""
        return frozenset(name for name, x in self.findings.items() if x.summary.startswith(CONTRACT_CHECK))

    @property
    def place(self) -> tuple[str, str]:
        return self.workload, self.fault

    @property
    def has_faults(self) -> bool:
        return self.fault not in (CALM, CONTROL)

    @property
    def has_passed(self) -> bool:
        return self.status in ("passed", "accepted")

    @property
    def has_failed(self) -> bool:
        """True if the run has found an anomaly, or if the system has not recovered."""
        return self.status == "failed" or self.unrecovered

    @property
    def is_missing(self) -> bool:
        """True if the run is possible, but has not been made."""
        return self.status == "not run" and not self.reason
