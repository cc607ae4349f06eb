"""A cluster of one or three nodes on loopback, which runs logbus or Apache Kafka on the same log directories."""

import os
import signal
import socket

from programs import JARS, SMALL_JVM

# isort: split
import brokers
import clusters

import wire

CONFIG = {
    "broker.session.timeout.ms": "6000",
    "broker.heartbeat.interval.ms": "1000",
    "group.initial.rebalance.delay.ms": "0",
    "log.cleaner.dedupe.buffer.size": "8388608",
    "offsets.topic.num.partitions": "3",
    "transaction.state.log.num.partitions": "3",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000",
}


class Node(clusters.LogbusNode):
    is_kafka = False

    def java(self, main_class: str) -> list[str]:
        return self.tools.java("-Xmx400m", *SMALL_JVM, "-Dlog4j2.level=WARN") + [main_class]

    def storage(self) -> list[str]:
        return self.java("kafka.tools.StorageTool") if self.is_kafka else super().storage()

    def command(self) -> list[str]:
        return [*self.java("kafka.Kafka"), self.properties] if self.is_kafka else super().command()

    def ready(self, sock: socket.socket) -> bool:
        return wire.has_brokers(sock, int(self.settings["default.replication.factor"]))


class Cluster(clusters.LogbusCluster):
    node = Node
    nodes: list[Node]

    def __init__(self, logbus: str, directory: str, size: int, is_kafka: bool, config: dict[str, str]) -> None:
        replicated = ("default", "offsets.topic", "transaction.state.log", "share.coordinator.state.topic")
        min_isr = ("min.insync.replicas", "transaction.state.log.min.isr", "share.coordinator.state.topic.min.isr")
        replication = {f"{prefix}.replication.factor": str(size) for prefix in replicated}
        replication |= dict.fromkeys(min_isr, str(min(size, 2)))
        super().__init__(brokers.Tools(logbus, JARS, "", ""), directory, CONFIG | config | replication)
        for unused in self.nodes[size:]:
            os.rmdir(unused.directory)
        self.nodes = self.nodes[:size]
        self.bootstrap = ",".join(node.address for node in self.nodes)
        for node in self.nodes:
            node.is_kafka = is_kafka

    def restart_as(self, is_kafka: bool) -> None:
        """Shuts all nodes down cleanly, and starts Apache Kafka or logbus on their directories."""
        for node in self.nodes:
            node.process.send_signal(signal.SIGTERM)
        for node in self.nodes:
            node.stop()
            node.is_kafka = is_kafka
        self.start(120)

    def crashes(self) -> list[str]:
        """Reports the nodes that have exited or panicked."""
        problems = []
        for number, node in enumerate(self.nodes, 1):
            if node.process is not None and node.process.poll() is not None:
                problems.append(f"node {number} exited with {node.process.returncode}: {node.log_tail()}")
            with open(f"{node.directory}/broker.log", errors="replace") as log:
                problems += [f"node {number}: {line.strip()}" for line in log if "panicked at" in line]
        return problems
