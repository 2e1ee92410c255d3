"""What the Kafka protocol guarantees, each with a server that breaks it, and what it permits."""

import msgspec
from aiokafka.record.util import calc_crc32c
from kio.schema.errors import ErrorCode

from chaos_harness.systems.broker.transactions import state as coordinator
from tests.workloads.corrupted.cases import Case
from tests.workloads.corrupted.kafka_wire import (
    END_TXN,
    FETCH,
    HEARTBEAT,
    LIST_OFFSETS,
    OFFSET_COMMIT,
    OFFSET_FETCH,
    PRODUCE,
    SYNC_GROUP,
    on_batches,
    on_partition,
    on_request,
    on_response,
    split_batches,
)

VICTIM = 4
"""The offset at which a log is damaged."""
EARLY_S = 3
"""Connections from before this time belong to the running consumers, and not to the final read."""
LATEST, EARLIEST = -1, -2

# Produce has the fields: partition, error, base offset.


def acknowledge(code, offset):
    @on_partition(PRODUCE)
    def install(call, fields):
        if call.state.every(10):
            fields[1:3] = code.value, offset

    return install


@on_partition(PRODUCE)
def acknowledge_next_offset(call, fields):
    fields[2] += call.state.every(10)


@on_partition(PRODUCE)
def reject_retry(call, fields):
    if (batch := (call.partition, fields[2])) in call.state.memory:
        fields[1:3] = ErrorCode.invalid_request.value, -1
    elif call.state.every(10):
        call.state.memory[batch] = True
        fields[1:3] = ErrorCode.request_timed_out.value, -1


@on_partition(PRODUCE)
def stop_acknowledging(call, fields):
    if call.state.seconds > EARLY_S:
        fields[1:3] = ErrorCode.unknown_server_error.value, -1


# Fetch: partition, error, high watermark, last stable offset, log start offset, aborted transactions.


def hide_batches(topic="", *, only_early=False):
    @on_batches
    def install(call, batches):
        if not call.partition.startswith(topic) or (only_early and call.opened_s > EARLY_S):
            return batches
        return [b for b in batches if b.is_marker or not VICTIM <= b.offset < VICTIM + 2]

    return install


def end_at_victim(topic=""):
    """No fetch gets past the victim. A consumer that starts behind it notices nothing."""

    @on_batches
    def install(call, batches):
        is_blocked = call.partition.startswith(topic) and batches[0].offset <= VICTIM
        return [b for b in batches if b.offset < VICTIM] if is_blocked else batches

    return install


@on_batches
def end_for_everybody(call, batches):
    return [b for b in batches if b.offset < VICTIM]


@on_batches
def starve_old_connections(call, batches):
    return [] if call.opened_s < EARLY_S < call.state.seconds else batches


@on_batches
def repeat_record(call, batches):
    bodies = call.state.memory.setdefault(call.partition, {})
    bodies.update(batches)
    if VICTIM - 1 not in bodies:  # The topic of a contract check has longer batches.
        return batches
    return [b._replace(body=bodies[VICTIM - 1]) if b.offset == VICTIM else b for b in batches]


@on_batches
def swap_records(call, batches):
    bodies = dict(batches)
    if bodies.keys() >= {VICTIM, VICTIM + 1}:
        bodies[VICTIM], bodies[VICTIM + 1] = bodies[VICTIM + 1], bodies[VICTIM]
    return [b._replace(body=bodies[b.offset]) for b in batches]


def alter_value(*, fixes_checksum):
    def alter(body):
        checked = body[9:-2] + b"x" + body[-1:]
        return body[:5] + (calc_crc32c(checked).to_bytes(4) if fixes_checksum else body[5:9]) + checked

    return on_batches(
        lambda call, batches: [b._replace(body=alter(b.body)) if b.offset == VICTIM else b for b in batches]
    )


def fail_fetch(code):
    @on_partition(FETCH)
    def install(call, fields):
        if fields[-1] and call.state.every(20):
            fields[1], fields[-1] = code.value, b""

    return install


@on_partition(FETCH)
def fail_at_victim(call, fields):
    if any(b.offset == VICTIM for b in split_batches(fields[-1])):
        fields[1], fields[-1] = ErrorCode.unknown_server_error.value, b""


@on_partition(FETCH)
def forget_aborts(call, fields):
    fields[5] = []


@on_request(FETCH)
def ignore_isolation(call, request):
    request._isolation_level = 0


@on_batches
def deliver_slowly(call, batches):
    return batches[:1]


@on_batches
def pause_delivery(call, batches):
    return [] if EARLY_S < call.state.seconds < 20 else batches


@on_batches
def pause_old_connections(call, batches):
    return [] if call.opened_s < EARLY_S < call.state.seconds < 25 else batches


# ListOffsets: partition, error, timestamp, offset.


def list_offset(timestamp, choose):
    @on_partition(LIST_OFFSETS)
    def install(call, fields):
        if call.request._topics[0][1][0][-1] == timestamp:
            fields[3] = choose(call, fields[3])

    return install


@on_partition(LIST_OFFSETS)
def report_stale_end(call, fields):
    if call.state.every(10) and call.state.seconds < EARLY_S:
        fields[3] = 0


lose_prefix = list_offset(EARLIEST, lambda call, offset: VICTIM)
shrink_log = list_offset(LATEST, lambda call, offset: 1 if call.opened_s > EARLY_S else offset)
freeze_stable_offset = list_offset(
    LATEST, lambda call, offset: 0 if call.request._isolation_level else offset
)

# Transactions.


def end_otherwise(*, commits):
    @on_request(END_TXN)
    def install(call, request):
        if call.state.every(2):
            request._fields = (*request._fields[:3], commits)

    return install


def fail_afterwards(api, code):
    @on_response(api)
    def install(call, response):
        if not response.error_code and call.state.every(7):
            response.error_code = code.value

    return install


@on_response(END_TXN)
def reject_retried_end(call, response):
    if call.state.memory.pop(call.request._fields[0], None):
        response.error_code = ErrorCode.invalid_request.value
    elif call.state.every(10):
        call.state.memory[call.request._fields[0]] = True
        response.error_code = ErrorCode.coordinator_not_available.value


@on_response(END_TXN)
def acknowledge_zombie(call, response):
    if response.error_code in (ErrorCode.producer_fenced, ErrorCode.invalid_producer_epoch):
        response.error_code = 0


def commit_abandoned(monkeypatch, state):
    original = coordinator._transition_to_state

    def transition(before, to, **changes):
        after = original(before, to, **changes)
        if before.state is not coordinator.State.PREPARE_EPOCH_FENCE:
            return after
        state.changes += 1
        return msgspec.structs.replace(after, state=coordinator.State.PREPARE_COMMIT)

    monkeypatch.setattr(coordinator, "_transition_to_state", transition)


# Groups. OffsetFetch has the fields: partition, offset.


def fetch_offset(choose):
    @on_partition(OFFSET_FETCH)
    def install(call, fields):
        if fields[1] > 0:
            fields[1] = choose(fields[1])

    return install


@on_request(OFFSET_COMMIT)
def drop_commit(call, request):
    request._topics = [(topic, [(p[0], 0, *p[2:]) for p in parts]) for topic, parts in request._topics]


@on_response(SYNC_GROUP)
def assign_twice(call, response):
    if not response.error_code:
        response.member_assignment = call.state.memory.setdefault("first", response.member_assignment)


@on_response(SYNC_GROUP)
def rebalance_forever(call, response):
    response.error_code = ErrorCode.rebalance_in_progress.value


@on_partition(OFFSET_COMMIT)
def time_out_commit(call, fields):
    if call.state.every(10):
        fields[1] = ErrorCode.request_timed_out.value


BATCHES = {"produce.batch.records": 3}
TXN_CRASHES = {"txn.crash.probability": 0.3}
TXN_STALLS = {"txn.stall.probability": 0.5, "transaction.timeout.ms": 1_000}
TXN_CALM = {"txn.crash.probability": 0, "txn.stall.probability": 0}
EOS_CRASHES = {"eos.crash.probability": 0.3}
EOS_ABORTS = {"eos.abort.probability": 0.3}
GROUP_LEAVES = {"group.leave.probability": 0.1}
DUPLICATE, TIMEOUT = ErrorCode.duplicate_sequence_number, ErrorCode.request_timed_out
NOT_LEADER = ErrorCode.not_leader_or_follower

GUARANTEES = (
    Case("produce", "an acknowledged record is kept", hide_batches(), "lost-write"),
    Case("produce", "records are kept until they expire", lose_prefix, "lost-write"),
    Case("produce", "a consumer gets every record", hide_batches(only_early=True), "poll-skip"),
    Case("produce", "the acknowledged offset is right", acknowledge_next_offset, "inconsistent-offsets"),
    Case("produce", "a duplicate's offset is right", acknowledge(DUPLICATE, 0), "inconsistent-offsets"),
    Case(
        "produce", "a rejected record is absent", acknowledge(ErrorCode.invalid_request, -1), "aborted-read"
    ),
    Case("produce", "a record has one offset", repeat_record, "duplicate"),
    Case("produce", "all consumers see one order", swap_records, "inconsistent-offsets"),
    Case("produce", "a value is unchanged", alter_value(fixes_checksum=True), "phantom-read"),
    Case("produce", "a checksum is right", alter_value(fixes_checksum=False), "unreadable-record"),
    Case("produce", "the end offset never falls", shrink_log, "nonmonotonic-end-offset"),
    Case("offsets", "an end offset is never stale", report_stale_end, "nonmonotonic-end-offset"),
    Case("produce", "a position stays valid", fail_fetch(ErrorCode.offset_out_of_range), "nonmonotonic-poll"),
    Case("produce", "running consumers are served", starve_old_connections, "consumer-stuck"),
    Case("produce", "records are delivered", end_at_victim(), "consumer-stuck"),
    Case("produce", "new records are delivered", end_for_everybody, "stall"),
    Case("produce", "a fetch works eventually", fail_at_victim, "consumer-stuck"),
    Case("produce", "a write works eventually", stop_acknowledging, "stall"),
    Case("txn", "aborted records are hidden", forget_aborts, "aborted-read"),
    Case("txn", "open transactions are hidden", ignore_isolation, "precommitted-read"),
    Case("txn", "an abandoned transaction aborts", commit_abandoned, "aborted-read", TXN_CRASHES),
    Case("txn", "a commit commits", end_otherwise(commits=False), "lost-write"),
    Case("txn", "an abort aborts", end_otherwise(commits=True), "aborted-read"),
    Case(
        "txn",
        "a rejected commit aborts",
        fail_afterwards(END_TXN, ErrorCode.invalid_txn_state),
        "aborted-read",
    ),
    Case("txn", "a zombie's commit is rejected", acknowledge_zombie, "lost-write", TXN_STALLS),
    Case("txn", "a transaction is atomic", hide_batches("accounts/0"), "torn-txn", {"txn.length": 12}),
    Case("txn", "the stable offset advances", freeze_stable_offset, "lso-stuck"),
    Case("txn", "running consumers are served", starve_old_connections, "consumer-stuck", TXN_CALM),
    Case("txn", "records are delivered", end_at_victim(), "consumer-stuck"),
    Case("eos", "aborted outputs are hidden", forget_aborts, "aborted-read", EOS_ABORTS),
    Case("eos", "an abandoned transaction aborts", commit_abandoned, "aborted-read", EOS_CRASHES),
    Case("eos", "a commit commits", end_otherwise(commits=False), "lost-write"),
    Case("eos", "an abort aborts", end_otherwise(commits=True), "aborted-read", EOS_ABORTS),
    Case("eos", "offsets are not behind", fetch_offset(lambda n: n - 1), "offset-regression", EOS_ABORTS),
    Case("eos", "offsets are not ahead", fetch_offset(lambda n: n + 1), "eos-loss", EOS_ABORTS),
    Case("eos", "offsets are kept", fetch_offset(lambda n: -1), "offset-regression"),
    Case("eos", "outputs are kept", hide_batches("output"), "eos-loss"),
    Case("eos", "a pipeline gets every input", hide_batches("input", only_early=True), "eos-loss"),
    Case("eos", "outputs are delivered", end_at_victim("output"), "consumer-stuck"),
    Case("group", "offsets are not behind", fetch_offset(lambda n: n - 1), "offset-regression"),
    Case("group", "offsets are not ahead", fetch_offset(lambda n: n + 1), "consume-lost", GROUP_LEAVES),
    Case("group", "offsets are kept", fetch_offset(lambda n: -1), "offset-regression"),
    Case("group", "a commit is stored", drop_commit, "offset-regression"),
    Case("group", "a partition has one owner", assign_twice, "dual-ownership"),
    Case("group", "a rebalance ends", rebalance_forever, "rebalance-stuck"),
    Case("group", "a member gets every record", hide_batches(only_early=True), "consume-lost"),
    Case("group", "members are served", starve_old_connections, "consumer-stuck"),
    Case("group", "records are delivered", end_at_victim(), "consumer-stuck"),
)

ODDITIES = (
    Case("produce", "a retry is rejected", reject_retry),
    Case("produce", "the plain client's retry is rejected", reject_retry, None, {"client": "aiokafka-plain"}),
    Case("produce", "a batch has no offset", acknowledge(ErrorCode.none, -1), None, BATCHES),
    Case("produce", "a duplicate has no offset", acknowledge(DUPLICATE, -1), None, BATCHES),
    Case("produce", "a write times out after the append", acknowledge(TIMEOUT, -1)),
    Case("produce", "a leader resigns after the append", acknowledge(NOT_LEADER, -1)),
    Case("produce", "an unknown error follows the append", acknowledge(ErrorCode.unknown_server_error, -1)),
    Case("produce", "a fetch must be repeated", fail_fetch(NOT_LEADER)),
    Case("produce", "a fetch returns one batch", deliver_slowly),
    Case("produce", "all consumers wait", pause_delivery),
    Case("produce", "running consumers wait", pause_old_connections),
    Case("txn", "a retry is rejected", reject_retry),
    Case("txn", "a commit must be repeated", fail_afterwards(END_TXN, ErrorCode.not_coordinator)),
    Case("txn", "a repeated commit is rejected", reject_retried_end),
    Case("txn", "a fetch returns one batch", deliver_slowly),
    Case("eos", "a retry is rejected", reject_retry),
    Case("eos", "a commit must be repeated", fail_afterwards(END_TXN, ErrorCode.not_coordinator)),
    Case("eos", "a repeated commit is rejected", reject_retried_end),
    Case("group", "a needless rebalance", fail_afterwards(HEARTBEAT, ErrorCode.rebalance_in_progress)),
    Case("group", "a stored commit times out", time_out_commit),
)
