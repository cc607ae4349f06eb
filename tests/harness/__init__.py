"""Runs any Apache Kafka release on loopback, for tests. Needs only Python's standard library, Java and Maven.

    sys.path.append(str(ROOT / "tests/launcher"))
    from kafka_launcher import Cluster

    with Cluster("3.9.1", nodes=3, users=["app"], configs={"min.insync.replicas": "2"}) as cluster:
        cluster.tool("kafka-topics", "--create", "--topic", "orders")
        subprocess.run(["logbus", "topics", "list", *cluster.connection("app")])
        cluster.nodes[2].stop()                          # or kill()
        cluster.nodes[2].start(release="4.4.0")          # or start(logbus=BINARY), on the same directories
        cluster.wait_until_ready()

A release before 3.9 runs with ZooKeeper, unless you pass `zookeeper=False`. `users` turns on SASL PLAIN and an
authorizer: `admin` is the super user, the others have no ACLs, and each password is the user's name. No process
outlives the `with` block or the Python process, even if that is killed.

To try things by hand: `PYTHONPATH=tests/launcher python3 -m kafka_launcher 3.6.2 --secured`.
"""

from .cluster import SUPER_USER, Cluster
from .errors import LaunchError
from .fault_proxy import Failure, FaultProxy
from .jars import TIERED_STORAGE_JARS, Release
from .logbus import LogbusCluster
from .node import Node
from .processes import Processes, free_port
from .seaweedfs import SeaweedFS

__all__ = [
    "SUPER_USER",
    "TIERED_STORAGE_JARS",
    "Cluster",
    "Failure",
    "FaultProxy",
    "LaunchError",
    "LogbusCluster",
    "Node",
    "Processes",
    "Release",
    "SeaweedFS",
    "free_port",
]
