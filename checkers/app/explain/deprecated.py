"""The functions with which chaos 0.2 to 0.4 diagnosed one finding, kept for backward compatibility.

They apply the table of causes to the facts that their arguments hold. chaos itself uses `causes.diagnosis`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum

import msgspec

from ....harness.api.clients.client_activity import ClientActivity, Committed, Wrote
from ....harness.api.history.ops import Operation
from ....harness.api.node import NodeEvent
from ....harness.api.results import TimelineEntry
from ....harness.histories.analysis.fault_intervals import FaultInterval
from ....harness.histories.analysis.timeline import RankedEntry
from ....harness.tools.app.comparison import DOUBLED, LOST, TORN, Input, InputAnomaly, Output
from ....harness.tools.app.endpoints import RECORDER
from ..causes import external_totals, habits, losses, totals
from ..causes.case import Books, Case
from ..causes.diagnosis import Diagnoser
from ..causes.duplicates import measure_duplicate
from ..causes.entries import Entry, Paths, Place, Writes, find_homes, find_lost_writes
from ..causes.external_totals import MOST_STEPS, MOST_STRETCHES, MiscountedRange, PartitionSums, Sums
from ..causes.habits import AUTO_COMMIT_NS, MIN_ORDERED_COMMITS
from ..causes.ledger import IN_FLIGHT_NS, Ledger
from ..causes.losses import CLOCK_SLACK_NS, MAX_PROCESSING_NS, SEND_DELAY_NS, SLOW_FACTOR, STALE_CONNECTION_NS
from ..causes.order import measure_reordering
from ..causes.run import Run
from ..causes.selection import fit_causes, rank_possibilities, word_steps
from ..causes.table import load_table
from ..final_reads import Observations
from .client_settings import IDEMPOTENCY_KEY_ADVICE, LIBRARIES, detect_client_library
from .instances import STARTED

__all__ = [
    "AUTO_COMMIT_NS",
    "CLOCK_SLACK_NS",
    "IDEMPOTENCY_KEY_ADVICE",
    "IN_FLIGHT_NS",
    "MAX_PROCESSING_NS",
    "MIN_ORDERED_COMMITS",
    "MOST_STEPS",
    "MOST_STRETCHES",
    "SEND_DELAY_NS",
    "SLOW_FACTOR",
    "STALE_CONNECTION_NS",
    "MiscountedRange",
    "PartitionSums",
    "Place",
    "Sums",
    "find_lost_writes",
]
FEW_COMMITS = habits.FEW
MAX_OUTPUTS_SHOWN = 3
AUTO_COMMIT_INTERVALS_NS: Mapping[str, int] = {"sarama": 1_000_000_000}
SEQUENCE_REUSED, IGNORED_HTTP_ERROR = "sequence-reused", "ignored-http-error"
ADVICE = load_table().causes["another-group"].steps[0].text
DISCARD_ON_REVOKE_ADVICE = load_table().causes["buffer-kept"].test
ORDER_ADVICE = load_table().causes["side-by-side"].test
SARAMA_IDEMPOTENCE = "an idempotent producer"
ID_PER_PARTITION = "use one transactional id per input partition, shared by all instances"
REVOKE_CALLBACK = "the code that runs when partitions are revoked or lost"
REVOKE_CALLBACKS: Mapping[str, str] = dict.fromkeys(LIBRARIES, REVOKE_CALLBACK)
Beats = Sequence[RankedEntry]


class ClientMisconfiguration(StrEnum):
    """An unsafe behaviour of an application that a client setting controls."""

    AUTO_COMMIT = "auto-commit"
    FROM_THE_END = "from-the-end"
    NOT_IDEMPOTENT = "not-idempotent"
    NO_TRANSACTION = "no-transaction"
    UNCOMMITTED = "reads-uncommitted"
    LEADER_ALONE = "leader-alone"


def fixing_setting(habit: ClientMisconfiguration, software: str) -> str:
    row = load_table().causes[habit]
    return row.libraries.get(software) or (row.steps[0].text if row.steps else row.test)


def revoke_callback_name(software: str) -> str:
    return REVOKE_CALLBACK


SAFE_SETTINGS = {
    habit: {name: fixing_setting(habit, name) for name in LIBRARIES} for habit in ClientMisconfiguration
}


class Diagnosis(msgspec.Struct, frozen=True):
    """The explanation of one finding. For a cause that is only possible, `advice` says what to look for."""

    cause: str
    sentence: str
    advice: str
    beats: tuple[RankedEntry, ...]


@dataclass(frozen=True, slots=True)
class DiagnosisContext:
    """The facts about a run, in which `program` has the commits of only one consumer group."""

    program: ClientActivity
    whole: ClientActivity
    hits: Sequence[int] = ()
    away: Sequence[tuple[int, int]] = ()
    gone: Sequence[tuple[int, Wrote]] = ()
    usual_ns: int = 0
    writes_first: bool = False
    everywhere: bool = False
    homes: Mapping[str | None, Collection[str]] = field(default_factory=dict)
    faults: Sequence[FaultInterval] = ()
    sent: Mapping[str, int] = field(default_factory=dict)


def _open_books(
    around: DiagnosisContext, input: Input, outputs: Sequence[Output] = ()
) -> tuple[Entry, Books]:
    faults = [*around.faults, *(FaultInterval(0, "pause", ("app",), *span) for span in around.away)]
    faults += [FaultInterval(0, "kill", ("app",), time) for time in around.hits]
    run = Run(around.program, [NodeEvent(0, "app", STARTED, {})], faults)
    writes = Writes(run, outputs, around.gone)
    paths = Paths(run, writes, {output.place.rpartition("/")[0] for output in outputs})
    entry = Entry(input, around.sent.get(input.id, 0), writes.find_all(outputs), bool(outputs))
    paths.add(entry)
    # One record says nothing about the end of its log.
    paths.add_other_records([Input("", None, input.place, 2**62)])
    return entry, Books(run, writes, paths, around.homes, around.usual_ns, {}, around.everywhere)


def _conclude(case: Case, program: ClientActivity, beats: Beats = (), sink: str = "") -> Diagnosis | None:
    [fit] = fits = fit_causes([[case]])
    sentence, steps = "; ".join(case.clauses), (*beats, *case.steps)
    row = fit.observed or next(iter(rank_possibilities(fits)), None)
    if row is None:
        return Diagnosis("", sentence, "", steps) if sentence and not case.facts else None
    if fit.observed is None:
        return Diagnosis(row.code, sentence, row.test, steps)
    changes = word_steps(row, detect_client_library(program, case.client), is_http_sink=sink == RECORDER)
    return Diagnosis(row.code, sentence, "; then ".join(each.text for each in changes), steps)


def _select(diagnosis: Diagnosis | None, *causes: str) -> Diagnosis | None:
    return diagnosis if diagnosis is not None and diagnosis.cause in causes else None


def _list_totals_books(known: Observations, program: ClientActivity, key: str) -> list[tuple[Ledger, Books]]:
    books = Diagnoser(Run(program), known, (), {"app.output": ""}).books
    places = [input.place for input in known.inputs if str(input.key) == key][:1]
    return [(ledger, books) for place in places for ledger in books.list_ledgers(place)]


def collect_group_facts(
    known: Observations,
    found: Sequence[InputAnomaly],
    program: ClientActivity,
    hits: Sequence[int],
    away: Sequence[tuple[int, int]],
    gone: Sequence[tuple[int, Wrote]],
    faults: Sequence[FaultInterval] = (),
) -> list[DiagnosisContext]:
    books = Diagnoser(Run(program), known, found, {"app.output": ""}).books
    homes, sent = (
        find_homes(known.inputs, known.outputs),
        {id: send.start for id, send in known.sends.items()},
    )
    ledgers = {each.group: each for place in books.paths.by_partition for each in books.list_ledgers(place)}
    return [
        DiagnosisContext(
            program.keep_group_commits(group),
            program,
            *(hits, away, gone, books.usual_ns),
            writes_first="writes-first" in books.open_case(ledger).habits,
            everywhere=books.is_mostly_doubled,
            homes=homes,
            faults=faults,
            sent=sent,
        )
        for group, ledger in ledgers.items()
    ]


def find_root_cause_of_anomaly(finding: InputAnomaly, around: DiagnosisContext) -> Diagnosis | None:
    if finding.input is not None and finding.name in (LOST, TORN):
        return diagnose_missing_output(finding, finding.input, around)
    if finding.input is not None and finding.name == DOUBLED:
        return diagnose_duplicate_output(finding.input, finding.outputs, around)
    if finding.swapped is None:
        return None
    (late, books), (overtaker, _) = (
        _open_books(around, input, [output])
        for input, output in zip(finding.swapped, finding.outputs, strict=True)
    )
    case = measure_reordering(late, overtaker, books.list_ledgers(late.input.place)[0], books)
    return _conclude(case, around.program)


def find_common_cause(finding: InputAnomaly, views: Sequence[DiagnosisContext]) -> Diagnosis | None:
    stories = [find_root_cause_of_anomaly(finding, view) for view in views]
    return common_diagnosis(stories if finding.name == DOUBLED or all(stories) else ())


def common_diagnosis(stories: Iterable[Diagnosis | None]) -> Diagnosis | None:
    fitting = [story for story in stories if story is not None]
    return fitting[-1] if len({story.cause for story in fitting}) == 1 else None


def diagnose_missing_output(
    finding: InputAnomaly, input: Input, around: DiagnosisContext
) -> Diagnosis | None:
    entry, books = _open_books(around, input)
    case = losses.measure_loss(entry, books.list_ledgers(input.place)[0], books)
    if around.writes_first:
        case.habits = {**case.habits, "writes-first": ""}
    return _conclude(case, around.program)


def diagnose_failed_write(
    input: Input, since: int, committed: int, beats: Beats, around: DiagnosisContext
) -> Diagnosis | None:
    (entry, books), case = _open_books(around, input), Case({"covered"})
    losses.add_failed_writes(case, entry, since, committed, books)
    return _conclude(case, around.program, beats)


def diagnose_write_without_acks(
    since: int, committed: int, beats: Beats, around: DiagnosisContext
) -> Diagnosis | None:
    return _select(diagnose_failed_write(Input("", None, "", 0), since, committed, beats, around), "no-acks")


def diagnose_unreplicated_write(
    time: int, wrote: Wrote, beats: Beats, around: DiagnosisContext
) -> Diagnosis | None:
    only = DiagnosisContext(around.program, around.whole, gone=[(time, wrote)])
    return _select(diagnose_failed_write(Input("", None, "", 0), time, time, beats, only), "leader-alone")


def diagnose_lost_request(input: Input, send: Operation, around: DiagnosisContext) -> Diagnosis | None:
    return _conclude(losses.measure_lost_request(input, send, _open_books(around, input)[1]), around.program)


def diagnose_early_commit(
    commit: Committed, program: ClientActivity, at: str, then: str, beats: Beats
) -> Diagnosis:
    case = Case({"covered", "interrupted", "pending"}, clauses=[f"{at}, {then}"], client=commit.client)
    case.add(at_revocation=program.precedes_revocation(commit))
    if is_auto_commit(commit, program):
        case.habits = {"default-timer": ""}
    diagnosis = _conclude(case, program, beats)
    assert diagnosis is not None, "each of these facts selects one row"
    return diagnosis


def is_auto_commit(commit: Committed, program: ClientActivity) -> bool:
    return "default-timer" in habits.measure_habits([Ledger(Run(program), commit.group, "", ())])


def diagnose_duplicate_output(
    input: Input, outputs: Sequence[Output], around: DiagnosisContext
) -> Diagnosis | None:
    entry, books = _open_books(around, input, outputs)
    case = measure_duplicate(entry, outputs, books.list_ledgers(input.place)[0], books)
    return _conclude(case, around.program, sink=outputs[0].place)


def diagnose_backward_seek(
    input: Input, outputs: Sequence[Output], program: ClientActivity
) -> Diagnosis | None:
    return _select(diagnose_duplicate_output(input, outputs, DiagnosisContext(program, program)), "rewound")


def diagnose_external_duplicate(finding: InputAnomaly, around: DiagnosisContext) -> Diagnosis | None:
    return _select(find_root_cause_of_anomaly(finding, around), "no-key", "sent-again", "another-group")


def diagnose_two_groups(
    input: Input, first: Wrote, second: Wrote, beats: Beats, program: ClientActivity
) -> Diagnosis | None:
    outputs = [Output((input.id,), wrote.partition, wrote.first) for wrote in (first, second)]
    around = DiagnosisContext(program, program, everywhere=True)
    return _select(diagnose_duplicate_output(input, outputs, around), "another-group")


def diagnose_new_group(input: Input, read_ns: int, beats: Beats, program: ClientActivity) -> Diagnosis | None:
    groups = _open_books(DiagnosisContext(program, program), input)[1].find_new_group(input, read_ns)
    case = (
        Case({"new-group"}, clauses=[f"group {groups[1]} replaced group {groups[0]}"]) if groups else Case()
    )
    return _conclude(case, program, beats)


def diagnose_wrong_total(
    finding: InputAnomaly, known: Observations, program: ClientActivity
) -> Diagnosis | None:
    cases = (
        totals.measure_wrong_total(finding, known, *pair)
        for pair in _list_totals_books(known, program, finding.id)
    )
    return common_diagnosis(_conclude(case, program) for case in cases)


def diagnose_double_count(
    inputs: Sequence[Input], known: Observations, program: ClientActivity
) -> Diagnosis | None:
    case = Case()
    totals.add_state_store(case, inputs, known, Ledger(Run(program), "", inputs[0].place, ()))
    return _conclude(case, program)


def diagnose_restarted_list(finding: InputAnomaly, known: Observations) -> Diagnosis | None:
    program = ClientActivity(())
    cases = Diagnoser(Run(program), known, [finding], {"app.output": ""}).measure(finding)
    return common_diagnosis(_conclude(case, program) for case in cases)


class ExternalTotalsAnalyzer:
    def __init__(self, known: Observations, program: ClientActivity) -> None:
        self._known, self._program = known, program
        self._totals = external_totals.ExternalTotals(known, program)

    def diagnose_wrong_total_of_key(self, key: str) -> Diagnosis | None:
        pairs = _list_totals_books(self._known, self._program, key)
        return common_diagnosis(_conclude(self._totals.measure(key, *pair), self._program) for pair in pairs)


def first_commit_past(input: Input, program: ClientActivity) -> tuple[int, Committed] | None:
    commits = program.effective_offset_commits
    return next((pair for pair in commits if pair[1].offsets.get(input.place, 0) > input.offset), None)


def get_commit_effective_time(done: tuple[int, Committed], program: ClientActivity) -> int:
    return program.get_transaction_commit_time(done[1].producer_id, done[0]) or done[0]


def find_output_write(output: Output, program: ClientActivity) -> tuple[int, Wrote] | None:
    write = Writes(Run(program), ()).find(output)
    return None if write is None else (write.time, write.event)


def describe_output_origin(wrote: Wrote, outputs: Sequence[Output]) -> str:
    offsets = range(wrote.first, wrote.first + wrote.count)
    offset = next(each.offset for each in outputs if each.place == wrote.partition and each.offset in offsets)
    return f"offset {offset} of {wrote.partition}" + f", by producer {wrote.producer_id}" * (
        wrote.producer_id >= 0
    )


def describe_output_writes(finding: InputAnomaly, program: ClientActivity) -> list[RankedEntry]:
    case = Case()
    for write in Writes(Run(program), ()).find_all(finding.outputs[:MAX_OUTPUTS_SHOWN]):
        case.add_write(write, f"an output of {finding.id} is acknowledged")
    return case.steps


def describe_offset_commit(commit: Committed, input: Input) -> str:
    return f"group {commit.group} commits offset {commit.offsets[input.place]} of {input.place}"


def make_anomaly_timeline_entry(time: int, text: str) -> RankedEntry:
    return RankedEntry(TimelineEntry(time, text))
