"""Finds what prevents several instances of a project from running at the same time."""

from __future__ import annotations

from collections.abc import Iterator

from .model import Project


def list_conflicts(project: Project) -> Iterator[str]:
    """Yield a clause for each resource that the instances would share."""
    for service in project.started:
        definition = service.definition
        for port in definition.get("ports") or ():
            if port.get("published"):
                yield f"`{service.name}` publishes the port {port['published']}"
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
