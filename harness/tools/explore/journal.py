"""The journal from which an interrupted search resumes. Each finished job appends a line of JSON."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, TypeVar

import msgspec

from ...api.errors import UserError
from ...api.spec import Spec
from ...campaign.journal import hash_run_spec_and_chaos_version
from ...campaign.runs import Finding
from ...files import json_lines
from ...run.stored.reproduction import Reproduction
from .branching.jobs import Branch
from .patterns import Pattern
from .steps import Steps, list_fault_names

Record = TypeVar("Record", bound=msgspec.Struct)

LINE_START = b'{"search":'
RESUMED_SERIES = ("0.14", "0.13", "0.12", "0.11", "0.10", "0.9", "0.8", "0.7", "0.5", "0.4")
"""The earlier series whose journals resume. Release 0.6 wrote 0.5, and releases 0.4 and 0.5 wrote 0.4."""


class JobRecord(msgspec.Struct, frozen=True):
    """A finished job of the branching search.

    It holds no settings, which may be secret: `variant` is enough to derive them.
    """

    search: str
    """The hash of the search's options. Lines of other searches are ignored."""
    number: int
    variant: int
    branches: tuple[Branch, ...]
    cpu_seconds: float
    probabilities: dict[str, float] = {}
    """The workload's probabilities and shares that the search has changed in the variant."""
    preferred: dict[str, Any] = {}
    """The values that the search has chosen for the variant, instead of random ones."""
    failure: str = ""
    """The reason why the job has no branches."""
    variations: dict[str, str] = {}
    """The name of the variation that the variant has for each aspect."""


class BatchRecord(msgspec.Struct, kw_only=True):
    """A finished run of the enumerating search. A later record with the same `batch` replaces it."""

    search: str
    batch: int = -1
    kind: str = ""
    """One of `ROTATION`, or `bursts`. In older journals, `batch` determines it."""
    nodes: int = 0
    sequences: list[tuple[Steps, list[int]]]
    """The sequences that started, with their features."""
    patterns: list[str] = []
    configured_patterns: list[str] = []
    """Those of `patterns` whose settings the run had."""
    start_s: float = 0.0
    main_s: float = 0.0
    overhead_s: float = 0.0
    estimate_s: float = 0.0
    """How long the sequences that started were expected to take."""
    reduction_s: float = 0.0
    situations: list[str] = []
    unknown: tuple[str, str | None] | None = None
    """The reason and the run directory, if the run was inconclusive."""
    unrecovered: bool = False
    accepted: bool = False
    """True if an accepted failure ended the run."""
    found: list[tuple[Finding, str | None, Reproduction]] = []
    origins: dict[str, Pattern] = {}
    causes: list[list[str]] = []
    """The kinds of fault that each of `found` needs."""
    repeats: list[str] = []
    """The run's anomalies that have the cause of an earlier finding."""
    unlisted: list[str] = []
    """The run's anomalies that have a new cause, but already too many findings."""
    avoided: list[str] = []
    """The steps that the run's finding needs. Only releases up to 0.5 wrote this, instead of `causes`."""
    ignored: list[str] = []
    """The anomalies that the run's finding showed without any fault. They would recur in every run."""
    disk_hits: list[str] = []
    """The kind of fault, the operation and the kind of file of each fault that reached a file operation."""
    values: dict[str, Any] = {}
    """The values of the settings that the search varies. Those that the user has set may be secret."""
    injected: list[str] | None = None
    """The kinds of fault that were injected. A run that ends early leaves out steps of its last sequence."""
    incomplete: list[int] = []
    """The positions of the sequences that started, but of which a fault was not injected."""

    def list_faults(self) -> list[str]:
        """Return the names of the steps whose faults the run has tried."""
        steps = [step for steps, _ in self.sequences for step in steps]
        return list_fault_names(
            step for step in steps if self.injected is None or step.primitive.kind in self.injected
        )


class SearchJournal:
    """Reads and appends the records of one search. Without a path, it stores nothing."""

    def __init__(self, path: Path | None, search: str, former: Sequence[str] = ()) -> None:
        self._path = path
        self.search = search
        self._hashes = (search, *former)

    def read_records(self) -> Iterator[JobRecord]:
        return self.read_records_of(JobRecord)

    def read_records_of(self, type: type[Record]) -> Iterator[Record]:
        """Yield this search's records, skipping incomplete lines. Raises `UserError` for any other file."""
        if self._path is None:
            return
        try:
            self._path.parent.mkdir(parents=True, exist_ok=True)
            with self._path.open("a+b") as file:
                file.seek(0)
                if not LINE_START.startswith(file.read(len(LINE_START))):
                    raise UserError(
                        f"--journal {self._path} is not a journal of a branching search or an "
                        "enumerating one: name a new file"
                    )
                file.seek(0)
                for record in json_lines.decode_intact(file, type):
                    if getattr(record, "search", None) in self._hashes:
                        yield record
        except OSError as error:
            raise UserError(
                f"cannot write {self._path}: {error.strerror}: choose another directory with --out"
            ) from None

    def append(self, record: msgspec.Struct) -> None:
        if self._path is None:
            return
        try:
            json_lines.append_line(self._path, msgspec.json.encode(record))
        except OSError as error:
            raise UserError(f"cannot write {self._path}: {error.strerror}") from None


def open_journal(path: Path | None, spec: Spec) -> SearchJournal:
    """Return the journal of the search of `spec`, which also reads the records of `RESUMED_SERIES`."""
    former = [hash_run_spec_and_chaos_version(spec, series) for series in RESUMED_SERIES]
    return SearchJournal(path, hash_run_spec_and_chaos_version(spec), former)
