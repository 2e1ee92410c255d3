"""Carries out the orders of a checklist."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable

from ...api.errors import UserError
from ...api.spec import Spec
from ...clusters.docker.engine import connect
from ...run.execution.execute import Outcome
from ...run.stored import store
from ..cluster.workspace import explain_missing_power
from ..summary import Summary
from .runs import read_run
from .state import Checklist

Execute = Callable[[Spec, str], Outcome]
"""Executes and stores a run. The text says what the run is for."""


def find_obstacles() -> dict[str, str]:
    """Return why this machine cannot inject some types of fault. Raises `UserError` if it has no engine."""
    with contextlib.closing(connect()) as client:
        return {"power": explain_missing_power(client)}


def execute_checklist(
    checklist: Checklist,
    execute: Execute,
    announce: Callable[[str], None],
    clock_s: Callable[[], float] = time.monotonic,
) -> Summary:
    """Return the result. Raises `UserError` if the project does not work without faults."""
    began_s = clock_s()
    try:
        while order := checklist.advance(clock_s() - began_s):
            run = read_run(execute(checklist.build_spec(order), order.text))
            checklist.finish(order, run, clock_s() - began_s)
            while checklist.announcements:
                announce(checklist.announcements.popleft())
            while checklist.removable:
                store.remove_run_directory(checklist.removable.popleft())
    except UserError as error:
        checklist.fail(error)
    except KeyboardInterrupt:
        checklist.interrupt()
    return checklist.conclude(clock_s() - began_s)
