"""A complete audit: test the configuration, search for fixes, and store the result."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from datetime import datetime
from pathlib import Path

import msgspec

from ...api.errors import UserError, make_unknown_name_error
from ...api.results import Verdict
from ...campaign.executors import Executor
from ...files.atomic_write import write_atomically
from ...run import store
from ..config import Configuration, ReadOptions
from .failures import ALL, SINGLE_NODE, select_failure_types_by_name
from .fixes import Fix, FixSearch
from .kafka_subject import APACHE, BUNDLED, KafkaSubject
from .quorum_subject import QUORUM, QuorumSubject
from .runner import AuditProgress, Runner
from .subject import Subject
from .table import Row, run_scenarios

SYSTEMS = (BUNDLED, APACHE, QUORUM)
BACKENDS = ("sim", "local")
DEFAULT_ROOT = Path("chaos-audits")
RESULT, RUNS = "audit.json", "runs"
SIMULATED_SEEDS, REAL_SEEDS = 2, 1
MAX_SEEDS = 1_000
KAFKA_VERSION = "kafka.version"


class AuditRequest(msgspec.Struct, frozen=True, kw_only=True):
    """The user's request for an audit: the configuration to test and the options for testing it.
    `files.overrides` holds the `--set` options.
    """

    files: ReadOptions
    system: str = BUNDLED
    backend: str | None = None
    """None means simulation, or `local` for Apache Kafka."""
    tolerate: tuple[str, ...] = ()
    """The failures that must lose no data, in addition to those of a single node."""
    only: tuple[str, ...] = ()
    seeds: int | None = None
    seed: int = 0
    fixes: bool = True


class AuditResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of an audit. Stored as `audit.json`, and printed by `--json`."""

    verdict: Verdict
    """`invalid` if a tolerated failure loses data, and `unknown` if one of them is inconclusive."""
    system: str
    backend: str
    seed: int
    seeds: int
    runs: int
    tolerated: tuple[str, ...]
    omitted: tuple[str, ...]
    """The failures that `--only` left out."""
    rows: tuple[Row, ...]
    fixes: tuple[Fix, ...]
    unfixed: tuple[str, ...]
    """The failures for whose loss the search found no fix."""
    assumptions: tuple[str, ...]
    configuration: Configuration | None
    dir: str
    version: int = 1

    def iter_run_directories(self) -> Iterator[str]:
        """Yield the directories of the runs that the audit's result table links to."""
        rows = [*self.rows, *(row for fix in self.fixes for row in fix.rows)]
        cells = [cell for row in rows for cell in row.cells.values()]
        yield from dict.fromkeys(cell.run for cell in cells if cell.run is not None)


class Audit:
    """An audit that is ready to run. Creating it validates the files and options, and raises `UserError`
    before anything is run or written.
    """

    def __init__(self, request: AuditRequest) -> None:
        self._request = request
        self.backend = request.backend or ("local" if request.system == APACHE else "sim")
        self.subject = _load_configuration_to_audit(request, self.backend)
        self._every = self.subject.list_failures({})
        chosen = select_failure_types_by_name(request.only or (ALL,), self._every)
        self._failures = [failure for failure in self._every if failure.name in chosen]
        self._tolerated = tuple(
            name
            for name in select_failure_types_by_name((SINGLE_NODE, *request.tolerate), self._every)
            if name in chosen
        )

    def run(self, root: Path, executor: Executor, observe: Callable[[AuditProgress], None]) -> AuditResult:
        """Run the audit in a new directory under `root`. Only the runs that the result links to are kept."""
        request, folder = self._request, _create_audit_directory(root)
        seeds = request.seeds or (SIMULATED_SEEDS if self.backend == "sim" else REAL_SEEDS)
        runner = Runner(executor, folder / RUNS, request.seed, observe)
        runner.step = "testing the configuration"
        rows = run_scenarios(runner, self._failures, seeds)
        fixes = (
            FixSearch(self.subject, runner, rows, seeds).find_fixes(self._tolerated) if request.fixes else []
        )
        fixed = {name for fix in fixes for name in fix.prevents}
        result = AuditResult(
            verdict=compute_audit_verdict([row for row in rows if row.failure in self._tolerated]),
            system=request.system,
            backend=self.backend,
            seed=request.seed,
            seeds=seeds,
            runs=runner.runs,
            tolerated=self._tolerated,
            omitted=tuple(failure.name for failure in self._every if failure not in self._failures),
            rows=tuple(rows),
            fixes=tuple(fixes),
            unfixed=tuple(
                row.failure for row in rows if request.fixes and row.loses_data and row.failure not in fixed
            ),
            assumptions=self.subject.list_assumptions(),
            configuration=self.subject.configuration,
            dir=str(folder),
        )
        runner.delete_unneeded_run_directories(keep=set(result.iter_run_directories()))
        try:
            write_atomically(folder / RESULT, store.encode_pretty_json(result))
        except OSError as error:
            raise UserError(f"cannot write {folder / RESULT}: {error.strerror}") from None
        return result


def compute_audit_verdict(tolerated: list[Row]) -> Verdict:
    """Return the audit's verdict, given the results of the failures that the configuration must tolerate."""
    if any(row.loses_data for row in tolerated):
        return Verdict.INVALID
    return Verdict.VALID if all(row.conclusively_shows_no_data_loss for row in tolerated) else Verdict.UNKNOWN


def _load_configuration_to_audit(request: AuditRequest, backend: str) -> Subject:
    files = request.files
    if request.system not in SYSTEMS:
        raise make_unknown_name_error("system for an audit", request.system, SYSTEMS)
    if backend not in BACKENDS:
        raise make_unknown_name_error("backend for an audit", backend, BACKENDS)
    if request.system == QUORUM:
        if files != ReadOptions((), overrides=files.overrides):
            raise UserError(
                "the quorum store has no configuration files: pass its settings with --set, as in --set N=3 --set W=2"
            )
        return QuorumSubject(files.overrides, backend)
    if not files.paths:
        raise UserError(
            "no files to audit: pass them, as in `chaos audit server.properties producer.properties`, or use --system quorum"
        )
    extra: Mapping[str, str] = {
        k: v for k, v in files.overrides.items() if request.system == APACHE and k == KAFKA_VERSION
    }
    if request.system == APACHE and backend == "sim":
        raise UserError(
            "Apache Kafka cannot be simulated: pass --on local, or omit --system to simulate the bundled broker"
        )
    overrides = {key: value for key, value in files.overrides.items() if key not in extra}
    return KafkaSubject(msgspec.structs.replace(files, overrides=overrides), request.system, backend, extra)


def _create_audit_directory(root: Path) -> Path:
    try:
        root.mkdir(parents=True, exist_ok=True)
        return store.create_unique_directory(root.resolve() / f"{datetime.now():%Y%m%dT%H%M%S}")
    except OSError as error:
        raise UserError(
            f"cannot write to {root}: {error.strerror}: choose another directory with --out"
        ) from None
