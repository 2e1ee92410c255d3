x-node: &node
  image: ${RQLITE_IMAGE:-rqlite/rqlite:10.2.7}
  healthcheck: {test: "wget -qO /dev/null http://127.0.0.1:4001/readyz", interval: 1s, retries: 60}

services:
  node1:
    <<: *node
    hostname: node1
    ports: ["127.0.0.1:${NODE1_PORT:-4011}:4001"]
    volumes: ["data1:/rqlite/file"]
  node2:
    <<: *node
    hostname: node2
    command: -join node1:4002
    depends_on: {node1: {condition: service_healthy}}
    ports: ["127.0.0.1:${NODE2_PORT:-4012}:4001"]
    volumes: ["data2:/rqlite/file"]
  node3:
    <<: *node
    hostname: node3
    command: -join node1:4002
    depends_on: {node1: {condition: service_healthy}}
    ports: ["127.0.0.1:${NODE3_PORT:-4013}:4001"]
    volumes: ["data3:/rqlite/file"]

volumes:
  data1:
  data2:
  data3:
