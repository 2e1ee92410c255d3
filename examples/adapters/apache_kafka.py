"""Apache Kafka. Set CLASSPATH to its jars, as in CLASSPATH='/opt/kafka/libs/*'."""

from pathlib import Path

JAVA = "java -Xmx400m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
PROPERTIES = """
node.id={id}
process.roles=broker,controller
listeners=PLAINTEXT://{address},CONTROLLER://{host}:{quorum}
advertised.listeners=PLAINTEXT://{advertised},CONTROLLER://{quorum_advertised}
controller.listener.names=CONTROLLER
controller.quorum.voters={quorum_members:ID@ADDRESS}
log.dirs=log
min.insync.replicas=2
broker.heartbeat.interval.ms=500
broker.session.timeout.ms=3000
replica.lag.time.max.ms=3000
group.initial.rebalance.delay.ms=0
offsets.topic.num.partitions=3
transaction.state.log.num.partitions=3
"""

protocol = "kafka"
ports = ["quorum"]
ready_seconds = 120
failover = 5
init_command = f"{JAVA} kafka.tools.StorageTool format -t AAAAAAAAAAAAAAAAAAAAbA -c {{data}}/properties"


def start(node):
    Path(node.data, "properties").write_text(PROPERTIES.format(**node.placeholder_values()))
    return f"{JAVA} kafka.Kafka {{data}}/properties"
