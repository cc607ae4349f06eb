"""The brokers and clusters that are measured: their configs, and what they cost. `tests.harness` starts them."""

import contextlib
import os
import shutil
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Self

from benches.compare.support import machine
from tests.harness import CACHE, ROOT, Cluster, Server, StandaloneBroker, create_topic, run, topics, wire
from tests.harness.node import wait_for_servers
from tests.harness.paths import KAFKA_JARS
from tests.harness.standalone import Standalone

RELEASE_BINARY = str(ROOT / "target/release/logbus")
RDKAFKA_PERFORMANCE = str(CACHE / "librdkafka/rdkafka_performance")
# bin/kafka-run-class.sh gives these to every JVM; the heap is that of bin/kafka-server-start.sh.
KAFKA_JVM = [
    "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent", "-XX:MaxInlineLevel=15", "-Djava.awt.headless=true",
]  # fmt: skip
KAFKA_HEAP = ["-Xms1g", "-Xmx1g"]
# From config/server.properties of the release.
KAFKA_SHIPPED = {
    "num.network.threads": "3",
    "num.io.threads": "8",
    "socket.send.buffer.bytes": "102400",
    "socket.receive.buffer.bytes": "102400",
    "socket.request.max.bytes": "104857600",
    "num.partitions": "1",
    "num.recovery.threads.per.data.dir": "2",
    "log.retention.hours": "168",
    "log.segment.bytes": "1073741824",
    "log.retention.check.interval.ms": "300000",
}
# For two cores: as many threads as cores, and socket buffers that the kernel sizes.
KAFKA_TUNED = KAFKA_SHIPPED | {
    "num.network.threads": "2",
    "num.io.threads": "2",
    "socket.send.buffer.bytes": "-1",
    "socket.receive.buffer.bytes": "-1",
}
REPLICATED = {"default.replication.factor": "3", "min.insync.replicas": "2"}
# Leaves the log's pages in the page cache, so that a read does not depend on the disk.
UNBOUNDED_CACHE = {"log.cache.bytes": "0"}


class Tools:
    """Where the programs are."""

    def __init__(
        self, logbus: str, jars: str | Path = KAFKA_JARS, rdkafka: str = RDKAFKA_PERFORMANCE, group_commit: str = ""
    ) -> None:
        self.logbus, self.jars, self.rdkafka = (os.path.abspath(path) for path in (logbus, jars, rdkafka))
        self.group_commit = group_commit

    def java(self, *options: str) -> list[str]:
        return ["java", *options, "-cp", f"{self.jars}/*"]


class Broker:
    """One node or several, whose costs are added up. Entering it starts it, and leaving it kills it."""

    name = title = ""
    is_jvm = False

    def __init__(self, tools: Tools, directory: str | Path, configs: Mapping[str, str] | None = None) -> None:
        self.tools, self.directory, self.configs = tools, str(directory), dict(configs or {})
        self.nodes: list[Server] = []
        # The plaintext listener of the first node.
        self.address = ""
        # Where real clients connect, and the security configs that each needs there.
        self.client_address = ""
        self.java_security: dict[str, str] = {}
        self.librdkafka_security: dict[str, str] = {}
        self.start_seconds = 0.0
        self._cleanup = contextlib.ExitStack()

    def __enter__(self) -> Self:
        with contextlib.ExitStack() as stack:
            self.client_address = ""
            self.nodes = self.prepare(stack)
            self.address = self.nodes[0].address
            self.client_address = self.client_address or self.address
            self.start()
            self._cleanup = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._cleanup.close()

    def prepare(self, cleanup: contextlib.ExitStack) -> list[Server]:
        """Returns the nodes, ready to start."""
        raise NotImplementedError

    def start(self) -> float:
        """Returns the seconds until every node lists all brokers."""

        def check() -> None:
            for node in self.nodes:
                with wire.connect(node.address, timeout=5) as connection:
                    if len(wire.metadata(connection, []).brokers) < len(self.nodes):
                        raise ConnectionError(f"{node.name} does not list all brokers")

        started = time.monotonic()
        for node in self.nodes:
            node.start()
        wait_for_servers(f"{self.title} to be ready", check, self.nodes, pause=0.002)
        self.start_seconds = time.monotonic() - started
        return self.start_seconds

    def stop(self) -> None:
        """Shuts a single node down cleanly."""
        (node,) = self.nodes
        node.stop()

    def kill(self) -> None:
        for node in self.nodes:
            node.kill()

    def remove_files(self) -> None:
        for node in self.nodes:
            shutil.rmtree(node.home)

    @property
    def pid(self) -> int:
        return self.nodes[0].pid

    @property
    def data(self) -> str:
        """The log directory of the first node."""
        return str(self.nodes[0].data_dir)

    def cpu(self) -> float:
        return sum(machine.cpu_seconds(node.pid) for node in self.nodes)

    def rss(self) -> int:
        return sum(machine.memory_bytes(node.pid)[0] for node in self.nodes)

    def peak_rss(self) -> int:
        return sum(machine.memory_bytes(node.pid)[1] for node in self.nodes)

    def tool(self, *words: object, timeout: float = 600) -> str:
        """Runs a logbus command against the broker, and returns its stdout."""
        return run(self.tools.logbus, *map(str, words), "--bootstrap-server", self.address, timeout=timeout)

    def create(self, topic: str, partitions: int = 1, **configs: object) -> None:
        """Creates a topic. The config `flush_messages` is `flush.messages`."""
        dotted = {name.replace("_", "."): value for name, value in configs.items()}
        create_topic(self.tools.logbus, self.address, topic, partitions, dotted)

    def wait_for_leaders(self, topic: str) -> None:
        topics.wait_for_leaders(self.tools.logbus, self.address, topic)

    def delete(self, topic: str) -> None:
        self.tool("topics", "delete", topic, "--yes", "--timeout", "110s")


class Logbus(Broker):
    """One node with its defaults."""

    name = title = "logbus"
    has_admin_listener = False
    listeners: tuple[str, ...] = ()

    def prepare(self, cleanup: contextlib.ExitStack) -> list[Server]:
        self.server = StandaloneBroker(
            self.tools.logbus, self.directory, self.configs, listeners=self.listeners, admin=self.has_admin_listener
        )
        return [cleanup.push(self.server)]


class NullBroker(Broker):
    """Acknowledges every request, and stores nothing."""

    name, title = "null", "null broker"
    partitions = 1

    def prepare(self, cleanup: contextlib.ExitStack) -> list[Server]:
        self.server = cleanup.push(Standalone("null", self.directory))
        return [self.server]

    def start(self) -> float:
        options = ["--listener", self.address, "--partitions", str(self.partitions)]
        self.server.command = [self.tools.logbus, "bench", "null-broker", *options]
        return super().start()

    def create(self, topic: str, partitions: int = 1, **configs: object) -> None:
        """Every topic exists already, with the partitions that the process was started with."""
        if partitions != self.partitions:
            self.stop()
            self.partitions = partitions
            self.start()

    def delete(self, topic: str) -> None:
        pass


class Floor(Broker):
    """Stands in for a broker in the rows that are compared with raw I/O."""

    name = title = "floor"

    def __enter__(self) -> Self:
        return self

    def create(self, topic: str, partitions: int = 1, **configs: object) -> None:
        pass

    def delete(self, topic: str) -> None:
        pass


class Formatted(Broker):
    """Nodes that are brokers and controllers, with a properties file that suits both products."""

    node_count = 1
    defaults: Mapping[str, str] = {}

    def prepare(self, cleanup: contextlib.ExitStack) -> list[Server]:
        self.cluster = Cluster(
            nodes=self.node_count,
            logbus=None if self.is_jvm else self.tools.logbus,
            dynamic_quorum=self.node_count == 1,
            listener="PLAINTEXT",
            cheap=False,
            configs={**self.defaults, **self.configs},
            jvm=self.tools.java(*KAFKA_HEAP, *KAFKA_JVM),
            home=self.directory,
        )
        cleanup.push(self.cluster)
        self.add_listeners()
        self.cluster.format()
        return list(self.cluster.brokers)

    def add_listeners(self) -> None:
        pass


class Kafka(Formatted):
    name, title, is_jvm, defaults = "kafka", "Kafka as shipped", True, KAFKA_SHIPPED


class KafkaTuned(Kafka):
    name, title, defaults = "kafka-tuned", "Kafka tuned", KAFKA_TUNED


class LogbusCluster(Formatted):
    name, title, node_count, defaults = "logbus", "logbus, three nodes", 3, REPLICATED


class KafkaCluster(KafkaTuned):
    title, node_count, defaults = "Kafka tuned, three nodes", 3, KAFKA_TUNED | REPLICATED
