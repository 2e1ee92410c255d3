"""Decides with the ideal broker which mutants of a Kafka history no correct system could have produced.

The search covers one partition at a time, which keeps it short. A history is illegal if any such part is.
"""

from dataclasses import replace

from chaos_harness.harness.api import registry
from chaos_harness.harness.api.history.history import convert_event_to_json_object
from tests.checkers.ideal_kafka.search import can_execute
from tests.checkers.ideal_kafka.steps import list_threads

_OPERATIONS = ("send", "poll", "final-read", "end-offset", "txn", "transfer", "consume", "sink", "committed")


def has_log(recording):
    return "log" in registry.load("workloads", recording.workload).checkers


def is_about_log(mutant):
    return mutant.observation.operation.f in _OPERATIONS


def is_illegal(recording, mutant):
    observation = mutant.observation
    # The client chooses the partitions that it fetches, and derives its own position. -1 means no offset.
    if observation.path[0] == "resumed" and (mutant.operator != "lowered" or mutant.item[1] == 0):
        return False
    # A pipeline derives its outputs and commits from its batch, and these mutants would not match them.
    if observation.site in ("transfer", "sink") and mutant.operator in ("dropped", "stale"):
        return False
    changed = repr((observation.subject, mutant.item or (observation.operation.value, mutant.value)))
    partitions = (op.key for op in recording.ops if op.f == "final-read" and repr(op.key) in changed)
    return not is_legal(mutant.apply(recording.ops), partitions)


def is_legal(ops, partitions):
    threads = list_threads([convert_event_to_json_object(op) for op in ops])
    for name in dict.fromkeys(partitions):
        parts = (_project(thread, name) for thread in threads)
        if not can_execute([each for each in parts if each.steps]):
            return False
    return True


def _project(thread, partition):
    def is_relevant(step):
        match step:
            case [("store", offsets, *_), *_]:
                return partition in dict(offsets)
            case [(name, subject, *_), *_]:
                return name in ("wait", "init", "commit", "abort") or subject == partition
        return False

    required = sum(map(is_relevant, thread.steps[: thread.required]))
    return replace(thread, steps=list(filter(is_relevant, thread.steps)), required=required)
