"""Fault injection and correctness testing for distributed systems.

    import chaos_harness as chaos

    result = chaos.run(system="quorum", workload="register", nemesis="partition", time_limit="20s")
    assert result.verdict == "valid", result.anomalies

This module exports the names that tests and plugins need; see docs/guides/python.md. Each name is loaded on
first use, so the import itself is fast.
"""

from __future__ import annotations

import os
import sys

from .compat import install_import_hook

TYPE_CHECKING = False  # importing `typing` takes longer than everything else here
if TYPE_CHECKING:
    from chaos_harness.harness.adapters.external_system import ExternalSystem as ExternalSystem
    from chaos_harness.harness.api.active_fault import ActiveFault as ActiveFault
    from chaos_harness.harness.api.anomalies import Cause as Cause
    from chaos_harness.harness.api.anomalies import Row as Row
    from chaos_harness.harness.api.anomalies import Severity as Severity
    from chaos_harness.harness.api.capabilities import Compacted as Compacted
    from chaos_harness.harness.api.capabilities import DefiniteFailure as DefiniteFailure
    from chaos_harness.harness.api.capabilities import Indeterminate as Indeterminate
    from chaos_harness.harness.api.capabilities import Progress as Progress
    from chaos_harness.harness.api.capabilities import Read as Read
    from chaos_harness.harness.api.checker import CheckContext as CheckContext
    from chaos_harness.harness.api.checker import Checker as Checker
    from chaos_harness.harness.api.cluster import Backend as Backend
    from chaos_harness.harness.api.cluster import Cluster as Cluster
    from chaos_harness.harness.api.cluster import Evidence as Evidence
    from chaos_harness.harness.api.config.load_defaults import RealDefaults as RealDefaults
    from chaos_harness.harness.api.durations import Pace as Pace
    from chaos_harness.harness.api.errors import UserError as UserError
    from chaos_harness.harness.api.events import Event as Event
    from chaos_harness.harness.api.events import Follows as Follows
    from chaos_harness.harness.api.events import Holds as Holds
    from chaos_harness.harness.api.events import Ignores as Ignores
    from chaos_harness.harness.api.events import Leads as Leads
    from chaos_harness.harness.api.events import ProtocolViolation as ProtocolViolation
    from chaos_harness.harness.api.events import RuleBroken as RuleBroken
    from chaos_harness.harness.api.events import Transacts as Transacts
    from chaos_harness.harness.api.events import Truncates as Truncates
    from chaos_harness.harness.api.expiry import Expiry as Expiry
    from chaos_harness.harness.api.failures import IntentionalExit as IntentionalExit
    from chaos_harness.harness.api.fault_kind import FaultKind as FaultKind
    from chaos_harness.harness.api.fault_kind import Parameter as Parameter
    from chaos_harness.harness.api.fault_kind import fault_kinds as fault_kinds
    from chaos_harness.harness.api.features.storage_checks import ReplicaDigest as ReplicaDigest
    from chaos_harness.harness.api.features.variations import Variation as Variation
    from chaos_harness.harness.api.generators import BySlot as BySlot
    from chaos_harness.harness.api.generators import Context as Context
    from chaos_harness.harness.api.generators import Generator as Generator
    from chaos_harness.harness.api.generators import Once as Once
    from chaos_harness.harness.api.generators import Phases as Phases
    from chaos_harness.harness.api.generators import Rate as Rate
    from chaos_harness.harness.api.generators import Repeat as Repeat
    from chaos_harness.harness.api.generators import Stateless as Stateless
    from chaos_harness.harness.api.generators import Until as Until
    from chaos_harness.harness.api.generators import Wait as Wait
    from chaos_harness.harness.api.history.history import History as History
    from chaos_harness.harness.api.history.ops import Op as Op
    from chaos_harness.harness.api.history.ops import Operation as Operation
    from chaos_harness.harness.api.impact import Impact as Impact
    from chaos_harness.harness.api.impact import Measure as Measure
    from chaos_harness.harness.api.logs import ReplicatedLog as ReplicatedLog
    from chaos_harness.harness.api.nemesis import Nemesis as Nemesis
    from chaos_harness.harness.api.node import NodeEnvironment as NodeEnvironment
    from chaos_harness.harness.api.node import NodeEvent as NodeEvent
    from chaos_harness.harness.api.node_process import NodeFile as NodeFile
    from chaos_harness.harness.api.permitted_anomalies import Cost as Cost
    from chaos_harness.harness.api.permitted_anomalies import Strain as Strain
    from chaos_harness.harness.api.results import Anomaly as Anomaly
    from chaos_harness.harness.api.results import Blame as Blame
    from chaos_harness.harness.api.results import Result as Result
    from chaos_harness.harness.api.results import Verdict as Verdict
    from chaos_harness.harness.api.schedule import Condition as Condition
    from chaos_harness.harness.api.schedule import Fault as Fault
    from chaos_harness.harness.api.schedule import Schedule as Schedule
    from chaos_harness.harness.api.settings import Ignored as Ignored
    from chaos_harness.harness.api.settings import Setting as Setting
    from chaos_harness.harness.api.settings import Usage as Usage
    from chaos_harness.harness.api.settings import ignored_unless as ignored_unless
    from chaos_harness.harness.api.settings import ignored_with as ignored_with
    from chaos_harness.harness.api.spec import Spec as Spec
    from chaos_harness.harness.api.standard_failures import StandardFailure as StandardFailure
    from chaos_harness.harness.api.standard_failures import make_failure as make_failure
    from chaos_harness.harness.api.standard_failures import outlast as outlast
    from chaos_harness.harness.api.system import System as System
    from chaos_harness.harness.api.topology import NodeInfo as NodeInfo
    from chaos_harness.harness.api.topology import Topology as Topology
    from chaos_harness.harness.api.workload import Client as Client
    from chaos_harness.harness.api.workload import Completion as Completion
    from chaos_harness.harness.api.workload import Invocation as Invocation
    from chaos_harness.harness.api.workload import Test as Test
    from chaos_harness.harness.api.workload import Workload as Workload
    from chaos_harness.harness.api.workload import fail as fail
    from chaos_harness.harness.api.workload import info as info
    from chaos_harness.harness.api.workload import ok as ok
    from chaos_harness.harness.asyncio_testing.cluster import SimulatedCluster as SimulatedCluster
    from chaos_harness.harness.asyncio_testing.decorator import simulated as simulated
    from chaos_harness.harness.asyncio_testing.running import running as running
    from chaos_harness.harness.asyncio_testing.simulation import Simulation as Simulation
    from chaos_harness.harness.histories.mapping.model import HistoryMapping as HistoryMapping
    from chaos_harness.harness.nodes.external import run_external_node as run_external_node
    from chaos_harness.harness.nodes.process import run_node as run_node
    from chaos_harness.harness.run.checking.result import RunResult as RunResult
    from chaos_harness.harness.testing.live_cluster import Running as Running
    from chaos_harness.harness.testing.live_cluster import cluster as cluster
    from chaos_harness.harness.testing.python_api import app as app
    from chaos_harness.harness.testing.python_api import check as check
    from chaos_harness.harness.testing.python_api import check_limits as check_limits
    from chaos_harness.harness.testing.python_api import run as run
    from chaos_harness.harness.testing.strategies import schedules as schedules
    from chaos_harness.harness.testing.strategies import specs as specs
    from chaos_harness.harness.tools.app.contract.messages import Message as Message

HOMES = {
    "harness.testing.python_api": "app check check_limits run",
    "harness.api.active_fault": "ActiveFault",
    "harness.api.anomalies": "Cause Row Severity",
    "harness.api.capabilities": "Compacted DefiniteFailure Indeterminate Progress Read",
    "harness.api.checker": "CheckContext Checker",
    "harness.api.cluster": "Backend Cluster Evidence",
    "harness.api.failures": "IntentionalExit",
    "harness.api.permitted_anomalies": "Cost Strain",
    "harness.api.errors": "UserError",
    "harness.api.events": (
        "Event Follows Holds Ignores Leads ProtocolViolation RuleBroken Transacts Truncates"
    ),
    "harness.api.fault_kind": "FaultKind Parameter fault_kinds",
    "harness.adapters.external_system": "ExternalSystem",
    "harness.api.generators": "BySlot Context Generator Once Phases Rate Repeat Stateless Until Wait",
    "harness.api.impact": "Impact Measure",
    "harness.api.logs": "ReplicatedLog",
    "harness.api.durations": "Pace",
    "harness.api.features.variations": "Variation",
    "harness.api.nemesis": "Nemesis",
    "harness.api.node": "NodeEnvironment NodeEvent",
    "harness.api.results": "Anomaly Blame Result Verdict",
    "harness.api.schedule": "Condition Fault Schedule",
    "harness.api.settings": "Ignored Setting Usage ignored_unless ignored_with",
    "harness.api.spec": "Spec",
    "harness.api.standard_failures": "StandardFailure make_failure outlast",
    "harness.api.expiry": "Expiry",
    "harness.api.features.storage_checks": "ReplicaDigest",
    "harness.api.config.load_defaults": "RealDefaults",
    "harness.api.system": "System",
    "harness.api.topology": "NodeInfo Topology",
    "harness.api.workload": "Client Completion Invocation Test Workload fail info ok",
    "harness.api.history.history": "History",
    "harness.api.history.ops": "Op Operation",
    "harness.tools.app.contract.messages": "Message",
    "harness.histories.mapping.model": "HistoryMapping",
    "harness.nodes.external": "run_external_node",
    "harness.api.node_process": "NodeFile",
    "harness.nodes.process": "run_node",
    "harness.run.checking.result": "RunResult",
    "harness.asyncio_testing.decorator": "simulated",
    "harness.asyncio_testing.cluster": "SimulatedCluster",
    "harness.asyncio_testing.running": "running",
    "harness.asyncio_testing.simulation": "Simulation",
    "harness.testing.live_cluster": "Running cluster",
    "harness.testing.strategies": "schedules specs",
}
"""Module -> the names that this package exports from it."""
_HOME = {name: f"{__name__}.{module}" for module, names in HOMES.items() for name in names.split()}

install_import_hook()

# In a checkout, the subpackages are symbolic links to the top-level directories. A zip or a checkout without
# symbolic links has plain files in their place, so look in the top-level directory itself.
if not os.path.isdir(os.path.join(__path__[0], "harness")):  # noqa: PTH112, PTH118
    __path__.append(os.path.dirname(os.path.dirname(__path__[0])))  # noqa: PTH120


def __getattr__(name: str) -> object:
    if name not in _HOME:
        from .aliases import NAMES

        if name == "__all__":
            return (*_HOME, *(old for old, current in NAMES[""].items() if current in _HOME))
        if name in NAMES[""]:
            return getattr(sys.modules[__name__], NAMES[""][name])
        raise AttributeError(f"module '{__name__}' has no attribute '{name}'")
    from importlib import import_module

    found: object = getattr(import_module(_HOME[name]), name)
    globals()[name] = found
    return found


def __dir__() -> list[str]:
    return sorted({*globals(), *sys.modules[__name__].__all__})


def format_public_import(module: str) -> str:
    """Return the `from chaos_harness import ...` statement for a module's exported names, or "" if it
    exports none.
    """
    names = HOMES.get(module.removeprefix(f"{__name__}."), "")
    return names and f"from {__name__} import {', '.join(names.split())}"
