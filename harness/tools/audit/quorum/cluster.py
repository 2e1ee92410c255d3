"""The cluster of the quorum store on which the scenarios of an audit run."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from ....api.spec import Spec

QUORUM = "quorum"
LOCAL = "dc1"
_QUORUMS = ("read.quorum", "write.quorum")


class Cluster(msgspec.Struct, frozen=True, kw_only=True):
    """A cluster in which every node is a replica of every key, unless a scenario adds nodes."""

    replicas: tuple[int, ...]
    """The replicas in each data center. The clients are in the first one."""
    base: Spec = Spec(system=QUORUM)
    """The backend, the profile and the settings, apart from those that place the replicas."""
    config: Mapping[str, Any] = {}
    """The value of every setting in `base`."""
    deletes_at_all: bool = False
    """True if deletes wait for every replica, whatever the level of other writes."""

    @property
    def size(self) -> int:
        return sum(self.replicas)

    def list_nodes(self, data_center: int = 0) -> list[str]:
        first = sum(self.replicas[:data_center])
        return [f"n{first + number}" for number in range(1, self.replicas[data_center] + 1)]

    def count_needed(self, setting: str) -> int:
        """Return how many replicas must respond at the level in `read.quorum` or `write.quorum`."""
        match level := str(self.config.get(setting, "QUORUM")).upper():
            case "ANY" | "ONE" | "LOCAL_ONE":
                return 1
            case "LOCAL_QUORUM":
                return self.replicas[0] // 2 + 1
            case "EACH_QUORUM":
                return sum(count // 2 + 1 for count in self.replicas)
            case "QUORUM":
                return self.size // 2 + 1
        return self.size if level == "ALL" else int(level)

    def count_overlap(self) -> int:
        """Return how many replicas every read shares with every write. Below 1, a read can miss a write."""
        levels = {name: str(self.config.get(name, "QUORUM")).upper() for name in _QUORUMS}
        if all(level.startswith("LOCAL_") or level == "EACH_QUORUM" for level in levels.values()):
            # Both levels say how many replicas must respond in the clients' data center.
            cluster = msgspec.structs.replace(self, replicas=self.replicas[:1])
        else:
            cluster = self
        # A hint is enough for ANY.
        needed = sum(cluster.count_needed(name) for name, level in levels.items() if level != "ANY")
        return needed - cluster.size

    @property
    def is_local(self) -> bool:
        """True if no request waits for a replica in another data center."""
        return all(str(self.config.get(name)).startswith("LOCAL_") for name in _QUORUMS)

    def keep_local(self) -> Cluster:
        """Leave out the other data centers if one failed node cannot make a request depend on them."""
        if self.is_local and self.replicas[0] > 1:
            return msgspec.structs.replace(self, replicas=self.replicas[:1])
        return self

    def build_spec(
        self,
        *,
        nodes: Sequence[int] = (),
        spares: int = 0,
        racks: Sequence[int] = (),
        uses_racks: bool = True,
    ) -> Spec:
        """Return the specification of the cluster.

        `nodes` is the size of each data center, and `racks` that of each local rack. Spares are local.
        """
        sizes = list(nodes or self.replicas)
        settings = {**self.base.settings, "replication.factor": self.size}
        if racks or sizes[1:]:
            places = [
                f"{LOCAL}/rack{rack}" for rack, size in enumerate(racks or sizes[:1], 1) for _ in range(size)
            ]
            sizes[0] = len(places)
            places += [f"dc{number}/rack1" for number, size in enumerate(sizes[1:], 2) for _ in range(size)]
            settings["ring.locations"] = ",".join(
                f"n{number}={place}" for number, place in enumerate(places, 1)
            )
            settings["client.datacenter"] = LOCAL
            if uses_racks:
                counts = (f"dc{number}={count}" for number, count in enumerate(self.replicas, 1))
                settings["replication.datacenters"] = ",".join(counts)
        if spares:
            settings["spares"] = spares
        return msgspec.structs.replace(self.base, nodes=sum(sizes), settings=settings)
