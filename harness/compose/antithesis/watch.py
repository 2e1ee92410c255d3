"""Follows the properties during one run, stops its faults on request, and stores the result."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable

from ...antithesis.gate import FaultGate
from ...antithesis.properties import Property
from ...antithesis.records import Kind
from ...api.failures import Failure, is_accepted
from ...api.formatting import format_seconds
from ...api.pacer import PacedRun
from ...api.scenarios import WARM_UP
from ...run.stored import store
from .. import settings
from ..scenarios import describe_faults, split_name
from ..testing.records import Baseline
from .capture import CapturedCluster
from .results import (
    FILE,
    RunProperties,
    Span,
    Window,
    describe_faults_before,
    get_failure_kind,
    get_signature,
)

POLL_S = 0.05
GAP = "assertions-unread"
"""The code of the problem that a failed assertion may have been missed."""


class Watch:
    """Inject faults through `gate`."""

    def __init__(self, run: PacedRun, cluster: CapturedCluster) -> None:
        config = run.test.config
        self._run = run
        self._cluster = cluster
        self._capture = cluster.capture
        self._known = settings.read_words(config, settings.KNOWN_FAILURES.name)
        self.observations = cluster.capture.observations
        self.results = RunProperties(observations=self.observations)
        self.gate = FaultGate(
            run.injector, cluster.now_ns, timeout_s=config[settings.TEST_TIMEOUT.name] / 1000
        )
        self.has_new_failure = False
        """True once a property has failed during a scenario, unless that is known to need no fault."""

    @contextlib.asynccontextmanager
    async def follow_run(self) -> AsyncIterator[None]:
        server = asyncio.ensure_future(self._serve_stop_requests())
        try:
            yield
            if not self._run.schedule.faults:
                await self._capture.find_silent_sdks(self._cluster.containers.by_node.values())
            await self._capture.sync(final=True)
            if server.done():
                server.result()
        finally:
            server.cancel()
            self._store()

    async def observe(self, baseline: Baseline) -> None:
        """Add to `baseline` whether the project has assertions, and whether one has failed without faults."""
        await self._capture.sync()
        properties = self.observations.properties.values()
        baseline.has_assertions = bool(properties)
        baseline.has_failed_assertions = any(each.failures for each in properties)

    @contextlib.asynccontextmanager
    async def follow_scenario(self, get_name: Callable[[], str]) -> AsyncIterator[None]:
        """Note what happens to the properties during a round, whose name is known when it has ended."""
        properties = self.observations.properties
        await self._capture.sync()
        passes = {key: each.passes for key, each in properties.items()}
        failed_before = {key for key, each in properties.items() if each.failures}
        yield
        await self._capture.sync()
        reached = [
            key for key, each in properties.items() if each.is_situation and each.passes > passes.get(key, 0)
        ]
        failed = [key for key, each in properties.items() if each.failures and key not in failed_before]
        self.results.windows.append(Window(scenario=get_name(), reached=reached, failed=failed))
        self.has_new_failure |= any(
            not is_accepted(get_signature(properties[key]), [*self._known, *self._run.accepted])
            for key in failed
        )

    async def _serve_stop_requests(self) -> None:
        while True:
            for channel in self._capture.channels:
                for request in list(channel.stop_requests):
                    await self.gate.heal(request.seconds)
                    channel.confirm(request)
            await asyncio.sleep(POLL_S)

    def _store(self) -> None:
        now_ns = self._cluster.now_ns()
        self.results.faults = [
            Span(
                label=describe_faults([each.fault]),
                scenario=each.fault.scenario.name if each.fault.scenario else "",
                began_ns=each.began_ns,
                ended_ns=each.ended_ns or now_ns,
            )
            for each in self.gate.spans
        ]
        observations = self.observations
        self._run.failures.extend(
            self._describe(each) for each in observations.properties.values() if each.failures
        )
        for gap in observations.gaps:
            self._run.report(gap, GAP)
        is_empty = observations == type(observations)() and not self.results.timelines
        if (folder := self._cluster.workspace.folder) and not is_empty:
            (folder / FILE).write_bytes(store.encode_pretty_json(self.results))

    def _describe(self, found: Property) -> Failure:
        first = found.evidence[0]
        what = (
            f"`{found.message}`"
            if found.kind is Kind.COMMAND
            else f"the {found.kind} assertion '{found.message}'"
        )
        where = f"{first.source} ({first.location})" if first.location else first.source
        when = describe_faults_before(self.results.list_faults_before(first))
        return Failure(
            kind=get_failure_kind(found),
            node="",
            time=first.time_ns,
            summary=f"{what} failed in {where} at {format_seconds(first.time_ns)}, {when}",
            error=first.details,
            cause=found.slug,
            scenario=self._find_scenario(found),
        )

    def _find_scenario(self, found: Property) -> str:
        """Return the scenario that a failed property counts against, or nothing if several are suspects."""
        faults = self.results.list_faults_before(found.evidence[0])
        if not faults or get_signature(found) in self._known:
            return WARM_UP
        windows = self.results.windows
        if len(windows) > 1 and not any(found.name in each.failed for each in windows):
            return ""
        # A failure during a scenario that has not struck yet belongs to the one before it.
        last = faults[-1].scenario
        is_in_round = any(last != each.scenario and last in split_name(each.scenario) for each in windows)
        return "" if is_in_round else last
