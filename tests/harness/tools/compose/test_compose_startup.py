"""The errors of a project that Docker Compose does not start."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from chaos_harness.harness.api.errors import UserError
from chaos_harness.harness.tools.compose import settings
from chaos_harness.harness.tools.compose.cluster.processes import CommandResult
from chaos_harness.harness.tools.compose.cluster.startup import start_project
from chaos_harness.harness.tools.compose.project.invocation import Invocation
from tests.harness.tools.compose.compose_fakes import make_project

PROGRESS = " Container chaos-1-db-1  Starting\n"
TIMEOUT = "`docker compose up` did not finish within 30 s: increase --start-timeout"


@pytest.mark.parametrize(
    ("code", "output", "reason"),
    [
        (None, PROGRESS, TIMEOUT),
        (None, f"{PROGRESS}no answer\n", f"{TIMEOUT}; the last lines of its output:\n    no answer"),
        (1, f"{PROGRESS}no such network\n", "no such network"),
        (137, PROGRESS, "exit code 137"),
    ],
)
def test_a_failed_start_without_an_unhealthy_service_has_a_reason(monkeypatch, code, output, reason):
    monkeypatch.setattr(Invocation, "build_command", lambda self, *words: words)
    created, started = CommandResult(code=0, seconds=1), CommandResult(code=code, seconds=30, output=output)
    cluster = SimpleNamespace(
        workspace=SimpleNamespace(
            project=make_project({"db": {}}),
            config={settings.BUILD.name: False, settings.MAX_SLOWDOWN.name: 1, "ready.timeout.ms": 30_000},
            expect_providers=lambda: None,
        ),
        sidecars=[],
        containers=AsyncMock(),
        processes=SimpleNamespace(run=AsyncMock(side_effect=[created, started])),
        require_nodes=lambda: None,
        find_illnesses=AsyncMock(return_value={}),
    )
    with pytest.raises(UserError) as raised:
        asyncio.run(start_project(cluster))
    assert str(raised.value) == f"Docker Compose could not start the project: {reason}"
