"""Checks for `chaos doctor` that this machine can run `chaos compose`, with the steps of a real run."""

from __future__ import annotations

import asyncio
import contextlib
import time
from pathlib import Path
from typing import Any

from ...api.errors import UserError
from ...clusters.docker.engine import connect, convert_docker_errors
from ...clusters.run_id import LABEL, new_run_id
from ..project.invocation import Invocation
from .helper import Helper, check_privileges, prepare_helper
from .network import OPTIONS, Network
from .scratch import create_scratch
from .tap import Tap
from .workspace import explain_missing_power, find_built_images


def check_requirements(helper_image: str = "") -> list[tuple[str, bool, str]]:
    """Return the result of `Backend.check`. It ends at the first requirement that is not met."""
    met: list[str] = []
    run = new_run_id()
    needs = "Docker Compose"
    try:
        with contextlib.ExitStack() as stack:
            version = Invocation(directory=Path("/")).query("version", "--short").stdout.strip()
            met.append(f"{needs} {version}")

            needs = "a Docker engine"
            client = stack.enter_context(contextlib.closing(connect()))
            met.append(_describe_engine(client))

            needs = "helper containers that can enter the networks of other containers"
            stack.callback(_remove_images, client, run)
            helper = prepare_helper(client, run, helper_image)
            asyncio.run(_start_network(helper, run))
            met.append(needs)

            needs = "a directory that the engine shares with chaos"
            scratch = create_scratch(helper, run)
            scratch.rmdir()
            met.append(f"{needs}: {scratch.parent}")

            # A run goes on without these two.
            obstacle = asyncio.run(_find_tap_obstacle(helper, run))
            met.append(
                f"requests will not be observed, because {obstacle}"
                if obstacle
                else "a kernel that can queue packets, to observe requests"
            )
            obstacle = explain_missing_power(client)
            met.append(f"volumes cannot lose power, because {obstacle}" if obstacle else "power loss")
    except UserError as error:
        return [*((each, True, "") for each in met), (needs, False, str(error))]
    return [(each, True, "") for each in met]


def _describe_engine(client: Any) -> str:
    with convert_docker_errors("describe itself"):
        version = client.version()
    return f"a Docker engine: {version['Version']} for {version['Os']}/{version['Arch']}"


async def _start_network(helper: Helper, run: str) -> None:
    network = Network(helper, run, time.monotonic_ns, _create_tap(helper, run))
    try:
        await network.start()
    except UserError:
        check_privileges(helper, run, OPTIONS)
        raise
    finally:
        await network.stop()


async def _find_tap_obstacle(helper: Helper, run: str) -> str:
    tap = _create_tap(helper, run)
    try:
        await tap.start()
        return tap.obstacle
    finally:
        await tap.stop()


def _create_tap(helper: Helper, run: str) -> Tap:
    return Tap(helper, run, {}, time.monotonic_ns, lambda: asyncio.sleep(0))


def _remove_images(client: Any, run: str) -> None:
    # A failed cleanup must not hide the result. `chaos doctor --clean` removes the rest.
    with contextlib.suppress(UserError):
        for image in find_built_images(client, f"{LABEL}={run}"):
            image.remove()
