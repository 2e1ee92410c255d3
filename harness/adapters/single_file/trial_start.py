"""Builds the commands of an adapter file with made-up addresses, to find errors before anything starts."""

from __future__ import annotations

import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from ...api.topology import NodeInfo, Topology
from .adapter import Adapter
from .commands import INIT, READY_COMMAND, build_start_command
from .containers import configure_container
from .deployment import check_operator_commands
from .node_info import Node, StartingNode
from .ports import PORT
from .services import get_host_adapter

HOST = "127.0.0.1"


def check_commands(adapter: Adapter, host: NodeInfo, topology: Topology, config: Mapping[str, Any]) -> None:
    """Raise `UserError` if a command or a file of this node or service is invalid."""
    adapter = get_host_adapter(adapter, host.name)
    group = (host,) if adapter.service else topology.nodes
    members = {each.name: f"{HOST}:{PORT + each.id}" for each in group}
    # `start(node)` may write or delete files in its data directory.
    with tempfile.TemporaryDirectory(prefix="chaos-trial-") as scratch:
        data = Path(scratch, "data")
        data.mkdir()
        trial = StartingNode(
            name=host.name,
            host=HOST,
            port=PORT + host.id,
            settings={setting.name: config[setting.name] for setting in adapter.settings},
            id=host.id,
            data=str(data),
            advertised=members[host.name],
            members=members,
            ports=host.ports,
            ports_of=dict.fromkeys(host.ports, members),
            services={name: Node(name, HOST, PORT) for name in topology.service_names},
            run_id="trial",
            nodes={
                name: Node(each.name, HOST, PORT + each.id)
                for each in topology.nodes
                for name in (each.name, *(f"{each.name}_{use}" for use in each.ports))
            },
            primary=Node(topology.nodes[0].name, HOST, PORT + topology.nodes[0].id),
        )
        check_operator_commands(adapter, trial)
        if adapter.uses_containers:
            configure_container(adapter, trial)
            return
        for key in ("start", INIT, *([READY_COMMAND] if adapter.service else ())):
            if adapter.get(key) is not None:
                build_start_command(adapter, trial, key)
