"""Range streaming: a node fetches newly owned ranges, page by page, from a quorum of their previous owners.

A source only responds at the epoch being fetched, and from then on rejects the previous epoch. No write of
the previous epoch can therefore complete without being fetched.

See docs/developers/rules.md, ring.
"""

from __future__ import annotations

import asyncio
from bisect import bisect_right

import msgspec

from ....harness.api.formatting import join_names_as_english_list
from ....harness.api.node import NodeEnvironment
from ..events import RangesFetched
from ..liveness import Liveness
from ..messages import Store
from ..replica import Replica
from ..storage import Storage
from ..violations import ALL_KEYS, report_violation
from .messages import Fetch, Fetched
from .placement import Placement, overlap_count
from .service import Membership

PAGE = 64
RETRY_S = 0.2


class Streaming:
    def __init__(
        self,
        env: NodeEnvironment,
        membership: Membership,
        storage: Storage,
        replica: Replica,
        liveness: Liveness,
    ) -> None:
        self._env = env
        self._membership = membership
        self._storage = storage
        self._replica = replica
        self._liveness = liveness
        self._is_strict = env.config["streaming.sources"] == "one"
        self._fetched_epoch = 0

    @property
    def has_fetched_all_new_key_ranges(self) -> bool:
        """Whether this node has fetched all the ranges that it gains in the current change."""
        state = self._membership.state
        if state.stage != "streaming" or self._fetched_epoch == state.epoch:
            return True
        if (
            state.change is not None
            and state.change.kind == "join"
            and not self._env.config["auto.bootstrap"]
        ):
            # Cassandra's `StorageService.joinTokenRing` does the same, also for a node that is a seed.
            return True
        return self._env.name not in self._membership.placement.get_nodes_that_gain_key_ranges()

    async def run(self) -> None:
        while True:
            self._membership.changed.clear()
            if not self.has_fetched_all_new_key_ranges and self._membership.is_current_or_future_ring_member:
                await self._fetch_all_ranges(self._membership.placement)
            if self.has_fetched_all_new_key_ranges or not self._membership.is_current_or_future_ring_member:
                await self._membership.changed.wait()

    async def _fetch_all_ranges(self, placement: Placement) -> None:
        """Fetch the key ranges that this node takes over from their previous owners. Stop when enough
        owners have sent their data, or when the hash ring changes.
        """
        completed: list[str] = []
        cells = 0
        state = placement.state
        overlap = overlap_count(self._env.config, placement.replication)
        need = 1 if self._is_strict or "stream-from-wrong-replica" in self._env.bugs else overlap

        def has_enough(need: int) -> bool:
            return placement.has_enough_sources(
                self._env.name, completed.__contains__, need, strict=self._is_strict
            )

        while self._membership.epoch == placement.epoch:
            for source in state.members:
                if source in (*completed, *state.lost, self._env.name) or not self._liveness.is_alive(source):
                    continue
                if has_enough(need):
                    break
                fetched = await self._fetch_all_pages_from_node(source, placement, tuple(completed))
                if fetched is not None:
                    completed.append(source)
                    cells += fetched
            if has_enough(need):
                RangesFetched(epoch=placement.epoch, sources=completed, cells=cells).emit(self._env)
                if not self._is_strict and not has_enough(overlap):
                    did = (
                        "takes over ranges after streaming only from "
                        f"{join_names_as_english_list(completed)}: "
                        "that is too few replicas to be sure of getting the latest write of every key"
                    )
                    report_violation(self._env, ALL_KEYS, did)
                self._env.step("store.ranges.fetched")
                self._fetched_epoch = placement.epoch
                return
            await asyncio.sleep(RETRY_S)

    async def _fetch_all_pages_from_node(
        self, source: str, placement: Placement, completed: tuple[str, ...]
    ) -> int | None:
        """Fetch all pages of stored values from the node `source`. Return the number of values, or None if
        the node stopped responding.
        """
        after = ""
        copied_from = completed if self._is_strict else msgspec.UNSET
        cells = 0
        while True:
            try:
                page: Fetched = await self._membership.send_request(
                    source, Fetch(placement.epoch, self._env.name, after, copied_from)
                )
            except (OSError, TimeoutError):
                return None
            self._storage.record_purged_tombstone_version(page.purged)
            stores = [self._replica.store(Store(key, cell, purpose="stream")) for key, cell in page.cells]
            await asyncio.gather(*stores)
            cells += len(page.cells)
            if page.last:
                return cells
            after = page.cells[-1][0]

    async def on_fetch(self, request: Fetch) -> Fetched:
        """Return the next page of stored values for a new owner. Only keys for which this node serves
        reads are included, because its other keys may be stale.
        """
        placement = self._membership.placement
        keys = sorted(self._storage.cells)
        page: list[str] = []
        at = bisect_right(keys, request.after) if request.after else 0
        while at < len(keys) and len(page) < PAGE:
            key = keys[at]
            at += 1
            if placement.is_node_becoming_owner_of_key(request.node, key) and self._is_source(key, request):
                page.append(key)
        held = tuple((key, self._storage.cells[key]) for key in page)
        purged = self._storage.highest_purged_tombstone_version
        for key in page:
            await self._storage.wait_until_key_synced(key)
        return Fetched(held, at >= len(keys), purged)

    def _is_source(self, key: str, request: Fetch) -> bool:
        placement = self._membership.placement
        if request.copied_from is msgspec.UNSET:
            return self._env.name in placement.get_read_replicas(key)
        sources = placement.get_strict_sources(key)
        return self._env.name in sources and not any(node in sources for node in request.copied_from)
