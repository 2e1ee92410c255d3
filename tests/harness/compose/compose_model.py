"""A model of a project that executes the runs of a checklist without Docker. The real checker judges them."""

import itertools
from pathlib import Path
from unittest import mock

import msgspec
from compose_fakes import make_project

from chaos_harness.harness.api.checker import CheckContext
from chaos_harness.harness.api.history.history import HistoryWriter
from chaos_harness.harness.api.scenarios import assign_anomalies_to_scenarios
from chaos_harness.harness.compose import request
from chaos_harness.harness.compose.checklist import execution, runs
from chaos_harness.harness.compose.checklist.state import Checklist
from chaos_harness.harness.compose.scenarios import describe_faults
from chaos_harness.harness.compose.testing.records import Baseline, Finding, ObservedLink, ScenarioRecord
from chaos_harness.harness.compose.workload import ComposeWorkload
from chaos_harness.harness.run.checking.tested import Tested
from chaos_harness.harness.run.checking.verdict import compute_verdict
from chaos_harness.harness.run.execution.execute import Outcome
from chaos_harness.harness.run.recording import Problem

LINKS = [ObservedLink("tests", "api", ("80/tcp",)), ObservedLink("api", "db", ("53/udp",))]
HOSTILE = "<script>alert(1)</script>\x1b[2J\x00"


def build_history(*records):
    writer = HistoryWriter(None, lambda: 0)
    for record in records:
        f = "baseline" if isinstance(record, Baseline) else "scenario"
        writer.append(0, "invoke", f)
        writer.append(0, "ok", f, value=msgspec.to_builtins(record))
    return writer.to_history()


def fail_check(number=1):
    return Finding(anomaly="failed-check", cause=str(number), symptom="the check failed", output=HOSTILE)


class Model:
    """`fails` receives the names of a run's scenarios so far and whether it is a control, and returns the
    findings of the last. `problems` receives all names. Other keywords are fields of the baseline.
    """

    def __init__(
        self,
        fails,
        *,
        problems=lambda names: [],
        services=("api", "db"),
        idle=(),
        failed_repeats=0,
        scenario_seconds=0,
        properties=None,
        **baseline,
    ):
        self.fails = fails
        self.problems = problems
        self.services = services
        self.idle = idle
        self.failed_repeats = failed_repeats
        self.scenario_seconds = scenario_seconds
        self.properties = properties
        self.baseline = {"test_seconds": 1, "links": LINKS} | baseline
        self.now_s = 0
        self.runs = []
        self.results = []
        self.removed = []

    def __call__(self, spec, purpose):
        is_control = spec.settings.get("compose.control", False)
        repeats = spec.settings.get("compose.repeats", 0)
        failed_repeats = self.failed_repeats if repeats > 1 else 0
        baseline = Baseline(repeats=repeats, failed_repeats=failed_repeats, **self.baseline)
        deadline_s = self.now_s + spec.settings.get("compose.budget.ms", 10**12) / 1000
        records, failures, names = [], [], []
        faults = spec.schedule.faults if spec.schedule else ()
        for number, group in itertools.groupby(faults, lambda fault: fault.scenario.number):
            if failures or self.now_s + self.scenario_seconds > deadline_s:
                break
            self.now_s += self.scenario_seconds
            own = list(group)
            members = list(dict.fromkeys(fault.scenario.name for fault in own))
            names.append("+".join(members))
            record = self.make_record(names[-1], number, own)
            record.members = [self.make_record(name, number, own) for name in members if len(members) > 1]
            record.logs = {"api": [HOSTILE]}
            failures += [
                record.report(each, 0, is_control=is_control) for each in self.fails(names, is_control)
            ]
            records.append(record)
        self.runs.append((names, is_control))
        return self.judge(spec, baseline, records, failures, self.problems(names))

    def make_record(self, name, number, faults):
        shortfall = "the fault met no traffic" if name in self.idle else ""
        return ScenarioRecord(
            name=name, number=number, description=describe_faults(faults), shortfall=shortfall
        )

    def judge(self, spec, baseline, records, failures, problems):
        history = build_history(baseline, *records)
        result = compute_verdict(
            history,
            CheckContext(),
            ["compose"],
            scheduled=None,
            problems=[Problem(each) for each in problems],
            failures=failures,
            accepted=spec.accept,
            strict=False,
        )
        executions = [each for record in records for each in record.list_executions()]
        result.tested = Tested(checklist=ComposeWorkload().summarize_scenarios(executions, None, {}, ()))
        assign_anomalies_to_scenarios(result.tested.checklist, result.anomalies, result.results)
        self.results.append(result)
        return Outcome(spec, result, Path(str(len(self.runs))), history=history)


def run_checklist(model, **options):
    project = make_project({name: {} for name in model.services})
    with (
        mock.patch.object(request, "load_project", return_value=project),
        mock.patch.object(request, "record_variables", return_value={}),
        mock.patch.object(runs, "read_properties", return_value=model.properties),
        mock.patch.object(
            execution.store, "remove_run_directory", lambda path: model.removed.append(str(path))
        ),
    ):
        subject = request.Subject(request.Request(command=("test",), **options), Path())
        return execution.execute_checklist(
            Checklist(subject, {}), model, lambda text: None, lambda: model.now_s
        )
