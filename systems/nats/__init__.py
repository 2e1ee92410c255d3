"""NATS JetStream as a system under test: one stream, replicated with Raft and stored in files.

`system` is the harness adapter, `node` runs one server, `client` implements the workloads' operations, and
`administration` creates the stream, checks its health and changes its leader and members.
"""

from ...harness.nodes.distributions import Distribution, GoModule

DISTRIBUTION = Distribution(
    "nats",
    "nats-server",
    sources=(GoModule("github.com/nats-io/nats-server/v2"),),
    version="2.15.3",
    oldest="2.10.18",
)
"""Early 2.10 releases do not report their Raft state. Linux distributions may package an older one, so a
version is fetched by default.
"""
ROUTE, MONITOR = "route", "monitor"
"""Names of the port that servers use to communicate with each other, and of the HTTP monitoring port."""
STREAM = "chaos"
"""The name of the stream. It stores every subject that starts with this name."""
ADMIN = "admin"
"""The user name of the system account, and its password if the run has none."""
SERVER_NAME = "server_name"
"""The key of a node's configuration that overrides the name of its server."""
