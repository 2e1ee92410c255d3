"""The functions of `harness.run.shared_servers` in chaos 0.3 and 0.4, kept for backward compatibility.

chaos itself calls `list_shared_servers` of the system and the workload.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import AbstractContextManager
from typing import Any

from ...run.execution.shared_servers import list_addresses, lock_servers
from .endpoints import list_user_servers


def list_external_server_addresses(config: Mapping[str, Any]) -> list[str]:
    """Return the sorted addresses of the databases and the cluster that the settings name."""
    return list_addresses([*list_user_servers(config), str(config.get("sink.url", ""))])


def lock_shared_servers(config: Mapping[str, Any]) -> AbstractContextManager[None]:
    """Lock the databases and the cluster that the settings name."""
    return lock_servers(list_external_server_addresses(config))
