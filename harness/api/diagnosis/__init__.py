"""Decides what to blame for an anomaly, which anomalies only repeat another, and in which unit each counts.

A *cause* is a mechanism that produces anomalies, such as data that is `gone`. Each type of anomaly lists the
causes that it can have, and a checker may prove one of them. A *cost* says that a setting, at its current
value, *permits* some causes or some anomalies by name. The *strain* is how severe a run's faults were, on
which some costs depend. A *limit* is the time after which a system forgets something, and it becomes a cost
once it has passed. An *absence* is a time in which a fault kept a *party* (replicas, consumers or producers)
from working. A *secondary* anomaly breaks a rule so general that most other damage breaks it too.

A topic has one replica, so its system declares that `replication.factor=1` permits `gone` after a node has
lost data:

    10 s  b1 is killed, and restarts     its files are intact, so the cost does not apply yet
    15 s  a read lacks record A          a `lost-write` that no cost explains: the server is blamed
    30 s  b1 loses power                 the cost applies from here on
    40 s  a read lacks record B          a `lost-write` that is blamed on `replication.factor`
    41 s  the end offset is too low      secondary, and at the same partition: it is not reported

Blame never changes a verdict, except that a driver or a protocol can declare an anomaly to be allowed.
"""
