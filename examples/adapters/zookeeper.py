"""ZooKeeper. Set CLASSPATH to its jars, as in CLASSPATH='/opt/zookeeper/lib/*'."""

from pathlib import Path

protocol = "zookeeper"
ports = ["quorum", "election"]


def start(node):
    lines = [f"dataDir={node.data}", "tickTime=500", "initLimit=10", "syncLimit=4"]
    lines += [f"clientPortAddress={node.host}", f"clientPort={node.port}", "admin.enableServer=false"]
    for name, quorum in node.ports_of["quorum"].items():
        election = node.ports_of["election"][name].rpartition(":")[2]
        own = f"{node.host}:{node.ports['quorum']}:{node.ports['election']}"
        lines.append(f"server.{name[1:]}=" + (own if name == node.name else f"{quorum}:{election}"))
    Path(node.data, "zoo.cfg").write_text("\n".join(lines))
    Path(node.data, "myid").write_text(str(node.id))
    return "java -Xmx128m org.apache.zookeeper.server.quorum.QuorumPeerMain {data}/zoo.cfg"
