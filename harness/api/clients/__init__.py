"""Support for the clients of a system: their activity, their reports, and the nodes that they reach."""
