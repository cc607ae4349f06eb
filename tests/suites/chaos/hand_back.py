"""The last check of a run: Apache Kafka starts on copies of the data directories and serves the same data."""

from __future__ import annotations

import glob
import os
import re
import shutil
import signal
import subprocess
from typing import TYPE_CHECKING

from confluent_kafka import ConsumerGroupTopicPartitions, KafkaException

from tests.harness.isolated.network import namespace
from tests.harness.waits import holds_within
from tests.suites.chaos.cluster_view import Cluster

if TYPE_CHECKING:
    from tests.harness.isolated.nodes import Node
    from tests.suites.chaos.compacted import CompactedTopic

START_SECONDS = 180
READ_SECONDS = 180

Partition = tuple[str, int]
# The log start offset and every (offset, value), by partition.
Records = dict[Partition, tuple[int, list[tuple[int, int]]]]
Offsets = dict[tuple[str, str, int], int]


class Kafka:
    """Apache Kafka on a copy of one node's directories, at that node's address."""

    def __init__(self, node: Node, class_path: str) -> None:
        self.id = node.id
        home = os.path.join(node.home, "kafka")
        copies = {disk: os.path.join(home, os.path.basename(disk.path)) for disk in node.disks}
        for disk, copy in copies.items():
            shutil.copytree(os.path.join(disk.path, "data"), copy, ignore_dangling_symlinks=True)
        config = os.path.join(home, "server.properties")
        shutil.copy(node.config, config)
        with open(config, "a") as file:
            # Later lines win. A JVM that is starting needs longer timeouts than a short run uses.
            file.write(f"log.dirs={','.join(copies[disk] for disk in node.log_disks)}\n")
            file.write(f"metadata.log.dir={copies[node.disks[0]]}\n")
            file.write("broker.session.timeout.ms=30000\nreplica.lag.time.max.ms=30000\n")
            file.write("log.cleaner.dedupe.buffer.size=8388608\n")
        self.log_path = os.path.join(home, "kafka.log")
        java = ["java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", class_path]
        with open(self.log_path, "wb") as log:
            command = ["nsenter", f"--net={namespace(node.id)}", *java, "kafka.Kafka", config]
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def failure(self) -> str | None:
        """Describes the exit of a process that is no longer running."""
        if self.process.poll() is None:
            return None
        with open(self.log_path, errors="replace") as log:
            errors = [line.strip() for line in log if "ERROR" in line or "Exception" in line]
        return f"Apache Kafka exited with {self.process.returncode} on node {self.id}: {' | '.join(errors[:3])}"


def committed_offsets(cluster: Cluster) -> Offsets:
    """Returns the committed offset of every group and partition."""
    listed = cluster.admin.list_consumer_groups(request_timeout=30).result()
    if listed.errors:
        raise KafkaException(listed.errors[0])
    offsets: Offsets = {}
    for group in listed.valid:
        futures = cluster.admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group.group_id)])
        for partition in futures[group.group_id].result().topic_partitions:
            offsets[group.group_id, partition.topic, partition.partition] = partition.offset
    return offsets


def has_snapshot(node: Node) -> bool:
    """Returns whether the node has a metadata snapshot other than the bootstrap checkpoint."""
    paths = glob.glob(os.path.join(node.disks[0].path, "data", "__cluster_metadata-0", "*.checkpoint"))
    return any(int(os.path.basename(path).split("-")[0]) > 0 for path in paths)


def kraft_version(node: Node) -> str:
    """Returns the finalized kraft.version that the server at the node's address reports."""
    command = [node.binary, "kafka-features", "--bootstrap-server", node.bootstrap, "describe"]
    output = subprocess.run(command, capture_output=True, text=True, check=False)
    found = re.search(r"kraft\.version.*FinalizedVersionLevel: (\d+)", output.stdout)
    return found.group(1) if found else f"unknown ({output.stderr.strip()})"


def compare(kafka: Cluster, records: Records, offsets: Offsets) -> list[str]:
    """Returns the differences between what Kafka serves and what logbus served."""
    problems = []
    read, unfinished = kafka.read_everything(READ_SECONDS)
    different = [key for key in records if key in unfinished or read[key][1] != records[key][1]]
    if different:
        problems.append(f"Apache Kafka serves other records in {len(different)} partitions, such as {different[:3]}")

    def has_offsets() -> bool:
        try:
            return committed_offsets(kafka) == offsets
        except KafkaException:
            # The coordinators are still loading.
            return False

    if not holds_within(has_offsets, 60, pause=1):
        problems.append("Apache Kafka does not return the same committed offsets")
    expected = "1" if kafka.nodes[0].has_dynamic_quorum else "0"
    if (version := kraft_version(kafka.nodes[0])) != expected:
        problems.append(f"Apache Kafka reports kraft.version {version} instead of {expected}")
    return problems


def hand_back(logbus: Cluster, records: Records, compacted: CompactedTopic, class_path: str) -> list[str]:
    """Stops logbus, starts Apache Kafka in its place, and returns every problem."""
    offsets = committed_offsets(logbus)
    if not holds_within(lambda: all(has_snapshot(node) for node in logbus.nodes), 30):
        return ["a node has written no metadata snapshot"]
    for node in logbus.nodes:
        node.signal(signal.SIGTERM)
    for node in logbus.nodes:
        node.stop()
    servers: list[Kafka] = []
    try:
        servers.extend(Kafka(node, class_path) for node in logbus.nodes)
        kafka = Cluster(logbus.nodes, logbus.topics)

        def failures() -> list[str]:
            return [failure for server in servers if (failure := server.failure())]

        def is_serving() -> bool:
            try:
                return bool(kafka.is_in_sync() and kafka.ends(seconds=10))
            except KafkaException:
                return False

        if not holds_within(lambda: failures() or is_serving(), START_SECONDS, pause=1):
            return [f"Apache Kafka does not bring every partition in sync: see {servers[0].log_path}"]
        if failures():
            return failures()
        problems = compare(kafka, records, offsets)
        return problems + [f"on Apache Kafka, {problem}" for problem in compacted.check(kafka)[1]] + failures()
    finally:
        for server in servers:
            server.process.kill()
            server.process.wait()
