"""etcd as a system under test: one Raft group, accessed through gRPC and the JSON gateway on its client port.

`system` is the harness adapter, `node` runs one member, and `administration` has the operator's tasks. The
clients are in `systems/clients/etcd/`.
"""

from ...harness.api.settings import Scope

ROLE = "member"
PEER = "peer"
"""Name of the port that members use to communicate with each other."""
CATCH_UP_ENTRIES = Scope("member")(
    "snapshot-catchup-entries",
    5_000,
    "Log entries that a member keeps after a snapshot. A follower that lags further receives the snapshot. "
    "Changing this setting requires etcd 3.6 or a recent release of 3.5",
    minimum=1,
)
COMPACTION_BATCH = Scope("member")(
    "compaction-batch-limit",
    0,
    "Revisions that a compaction deletes in one batch. 0 is etcd's default",
    minimum=0,
)
BACKEND_BATCH = Scope("member")(
    "backend-batch-limit",
    0,
    "Changes after which the database file is committed. 0 is etcd's default",
    minimum=0,
)


def format_http_url(address: tuple[str, int]) -> str:
    return "http://{}:{}".format(*address)
