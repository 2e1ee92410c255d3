"""A Dynamo- and Cassandra-like key-value store.

Any node can coordinate a request. Each key is stored on N replicas; a read waits for R of them and a write
for W.

    ring           consistent hashing with weighted virtual nodes, which maps keys to physical nodes
    replication    the placement of replicas in racks and data centers, and consistency levels
    membership/    ring epochs: nodes join, leave, are replaced and are rebuilt
    versions/      the versioned values (cells) that replicas store, and how to merge them
    storage        commit log, snapshots and recovery
    replica        replica-side requests: read, merge and store, update in place
    coordinator    quorum reads and writes, read repair and the ABD register protocol
    quorums        sending a request to replicas and waiting for a quorum of responses
    hints          hinted handoff of the writes that a node missed
    anti_entropy   pairwise comparison of Merkle trees
    operations     admin actions: repair, cleanup and raising the replication factor
    tombstones     garbage collection of tombstones
    liveness       gossiped heartbeats and a phi accrual failure detector
    resp/          the Redis protocol (RESP) server and its commands
    messages       messages between nodes
"""
