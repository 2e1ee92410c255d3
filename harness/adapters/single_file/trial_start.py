"""Builds the commands of an adapter file with made-up addresses, to find errors before anything starts."""

from __future__ import annotations

import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from ...api.topology import NodeInfo, Topology
from .adapter import Adapter
from .commands import INIT, READY_COMMAND, Command, expand_start_command, resolve_command
from .containers import configure_container
from .copies import COPIES
from .deployment import check_operator_commands
from .node_info import Node, StartingNode
from .ports import PORT
from .services import get_host_adapter

HOST = "127.0.0.1"


def check_commands(
    adapter: Adapter, host: NodeInfo, topology: Topology, config: Mapping[str, Any]
) -> dict[str, Command]:
    """Return the commands of a node or service by key, with `NODE` for its directory. Raises `UserError`."""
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
            container = configure_container(adapter, trial)
            given = {INIT: container.init_command, "start": container.command}
            commands = {key: Command(list(words), []) for key, words in given.items() if words}
        else:
            aside = data.with_name(COPIES)
            commands = {
                key: resolve_command(adapter, trial, key, expand_start_command(adapter, trial, key), aside)
                for key in ("start", INIT, READY_COMMAND)
                if adapter.get(key) is not None
            }
    return {
        key: Command([word.replace(scratch, "NODE") for word in each.words], each.copies)
        for key, each in commands.items()
    }
