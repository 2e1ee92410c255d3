"""Finds what prevents several instances of a project from running at the same time."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Any

import msgspec

from .model import Project


def list_conflicts(project: Project) -> Iterator[str]:
    """Yield a clause for each resource that the instances would share, apart from the published ports."""
    for service in project.started:
        definition = service.definition
        if definition.get("network_mode") == "host":
            yield f"`{service.name}` uses the host's network"
        if name := definition.get("container_name"):
            yield f"`{service.name}` has the container name {name}"
    for section in ("networks", "volumes"):
        for name, definition in project.document[section].items():
            if definition.get("external") or "device" in (definition.get("driver_opts") or {}):
                yield f"the {section[:-1]} `{name}` exists outside the project"
            if (definition.get("ipam") or {}).get("config"):
                yield f"the network `{name}` has fixed addresses"


def list_fixed_ports(project: Project, own: Collection[str] = ()) -> list[tuple[str, str]]:
    """Return each service with each port of the host that it publishes, except for the instance's `own`."""
    return [
        (service.name, published)
        for service in project.started
        for port in service.definition.get("ports") or ()
        if (published := str(port.get("published") or 0)) not in ("0", *own)
    ]


def build_port_override(project: Project, own: Collection[str]) -> dict[str, Any]:
    """Return the override that lets the engine choose the fixed ports, on the loopback interface."""
    services = {}
    for name in dict.fromkeys(name for name, _ in list_fixed_ports(project, own)):
        ports = [
            port
            if str(port.get("published")) in own
            else {"target": port["target"], "protocol": port.get("protocol", "tcp"), "host_ip": "127.0.0.1"}
            for port in project.services[name].definition["ports"]
        ]
        # Without the tag, an override extends the list.
        services[name] = {"ports": msgspec.Raw(b"!override " + msgspec.json.encode(ports))}
    return {"services": services}
