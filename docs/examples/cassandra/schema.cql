CREATE KEYSPACE shop WITH replication = {'class': 'NetworkTopologyStrategy', 'east': '3'} AND durable_writes = true;

CREATE TABLE shop.orders (
    id uuid PRIMARY KEY,
    status text
) WITH gc_grace_seconds = 864000;
