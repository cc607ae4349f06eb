"""Starts logbus and any Apache Kafka release for the suites and the benchmarks. Imports only the standard library.

    from tests.harness import Cluster, LogbusCluster, create_topic

    with LogbusCluster("target/quick/logbus", nodes=3) as cluster:
        create_topic(cluster.logbus, cluster.nodes[1].address, "orders", 6)

    with Cluster("3.9.1", nodes=3, users=["app"], configs={"min.insync.replicas": "2"}) as cluster:
        cluster.tool("kafka-topics", "--create", "--topic", "orders")
        subprocess.run(["logbus", "topics", "list", *cluster.connection("app")])
        cluster.nodes[2].stop()                          # or kill()
        cluster.nodes[2].start(release="4.4.0")          # or start(logbus=BINARY), on the same directories
        cluster.wait_until_ready()

Servers listen on loopback. No process outlives the `with` block or the Python process, even if that is killed. Only
Apache Kafka needs Java and Maven. To try things by hand: `scripts/python -m tests.harness 3.6.2 --secured`.

    cluster, configs, node    clusters of logbus or Apache Kafka
    standalone                a logbus broker or admin daemon that runs without a config file
    isolated/                 nodes in network namespaces, with delay, DNS, a firewall and disks that fail; needs root
    connect, seaweedfs        a Kafka Connect worker and an S3 store
    bastion                   the programs of an SSH server and a SOCKS proxy
    fault_proxy               a TCP proxy that delays, refuses, resets or hangs connections
    link                      such a proxy for each broker, as a slow link for logbus's tools
    small_disk                a file system in memory that has a size; needs root
    power                     power cuts of a cluster on loopback; needs root
    distant_cluster           a listener behind such proxies, which counts a command's round trips
    managed                   proxies that make a cluster look like Azure Event Hubs or MSK Serverless
    busy_groups               200 healthy groups that fill `__consumer_offsets`
    topic_policy              makes Apache Kafka refuse some topic configs
    clients/                  programs for third-party clients; `programs` and `schema_clients` have their commands
    wire, rest                small Kafka and HTTP clients
    waits, commands, topics, flights, skips
"""

from .cluster import Cluster, LogbusCluster
from .commands import isolate, run
from .configs import SUPER_USER
from .errors import LaunchError
from .fault_proxy import Failure, FaultProxy
from .jars import TIERED_STORAGE_JARS, Release
from .node import Node, Server
from .paths import CACHE, ROOT, TLS
from .processes import Processes, free_address, free_port
from .seaweedfs import SeaweedFS
from .standalone import AdminDaemon, StandaloneBroker
from .topics import create_topic
from .waits import WaitError, holds_within, wait_until

__all__ = [
    "CACHE",
    "ROOT",
    "SUPER_USER",
    "TIERED_STORAGE_JARS",
    "TLS",
    "AdminDaemon",
    "Cluster",
    "Failure",
    "FaultProxy",
    "LaunchError",
    "LogbusCluster",
    "Node",
    "Processes",
    "Release",
    "SeaweedFS",
    "Server",
    "StandaloneBroker",
    "WaitError",
    "create_topic",
    "free_address",
    "free_port",
    "holds_within",
    "isolate",
    "run",
    "wait_until",
]
