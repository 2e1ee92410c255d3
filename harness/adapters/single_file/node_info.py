"""The node objects that are passed to the functions of a single-file adapter."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec


class Node(msgspec.Struct, frozen=True):
    """The `node` argument of client functions such as `get(node, key)`. Its string form is `host:port`."""

    name: str
    host: str
    port: int
    settings: Mapping[str, Any] = {}

    @property
    def address(self) -> str:
        return f"{self.host}:{self.port}"

    def __str__(self) -> str:
        return self.address


class StartingNode(Node, frozen=True, kw_only=True):
    """The `node` argument of `start(node)`: the node's own addresses and those of its peers."""

    id: int
    data: str
    """The node's data directory, which survives restarts."""
    advertised: str
    """The address at which other nodes reach this one. The node must advertise it, or connections will
    bypass network faults.
    """
    members: Mapping[str, str]
    """All nodes, itself included: name -> address. These are the nodes of the initial cluster, or the current
    members if this node is `joining`.
    """
    ports: Mapping[str, int] = {}
    """The node's additional ports, by the names in the adapter's `ports`."""
    ports_of: Mapping[str, Mapping[str, str]] = {}
    """The additional ports of all nodes: port name -> node name -> address."""
    joining: bool = False
    """True if a membership change added this node to the running cluster."""

    @property
    def peers(self) -> list[str]:
        """The addresses of all other nodes."""
        return [address for name, address in self.members.items() if name != self.name]

    def placeholder_values(self) -> dict[str, Any]:
        """Return the value of each placeholder, such as `{address}` or `{peers}`, that the adapter's
        `start` command may contain.
        """
        found = {
            "name": self.name,
            "id": self.id,
            "host": self.host,
            "port": self.port,
            "address": self.address,
            "advertised": self.advertised,
            "data": self.data,
            "peers": ",".join(self.peers),
            "others": _format_name_address_pairs(
                {name: at for name, at in self.members.items() if name != self.name}
            ),
            "members": _format_name_address_pairs(self.members),
        }
        for name, port in self.ports.items():
            found[name] = port
            found[f"{name}_members"] = _format_name_address_pairs(self.ports_of[name])
        return {**self.settings, **found}


def _format_name_address_pairs(addresses: Mapping[str, str]) -> str:
    return ",".join(f"{name}={address}" for name, address in addresses.items())
