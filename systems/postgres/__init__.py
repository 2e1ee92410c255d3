"""PostgreSQL as a system under test, with a private cluster in the run directory.

`pg1` is the initial primary. With `standby=streaming`, `pg2` replicates from it. Either node can be promoted
when the other is dead. The old primary then waits for the new one, discards its data and becomes a standby.
"""

from typing import Final

ROLE: Final = "server"
GROUP: Final = "postgres"
"""The argument of selectors such as `leader(postgres)`. All servers form one group."""
STREAMING: Final = "streaming"
PROMOTED: Final = "postgres.promoted"
"""The key in a node's configuration that names the node that was last chosen for promotion."""
