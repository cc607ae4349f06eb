"""Measures what three nodes with very many replicated partitions take to serve, stop and rejoin.

    benches/run partitions target/release/logbus                      about ten minutes
    benches/run partitions OLD NEW --partitions 100000                two binaries, one after the other
    benches/run partitions kafka --partitions 10000                   Apache Kafka, with heaps of 4 GB

Each topic has 100 partitions, and each partition three replicas and one record. Every figure is one run on a new
cluster. Nothing else should run meanwhile.
"""

import argparse
import os
import signal
import subprocess
import time
from collections import defaultdict
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from benches.compare.support import brokers, machine, paired
from benches.compare.support.cost import cost_of
from benches.compare.support.progress import say
from benches.compare.support.wide_cluster import produce_to
from tests.harness import Cluster, wait_until, wire
from tests.harness.node import Node

PARTITIONS_PER_TOPIC = 100
# Kafka's controller refuses a request that results in more than 10,000 records.
TOPICS_PER_REQUEST = 50
KAFKA_HEAP = ["-Xmx4g", "-Xms4g"]
# The CPU time at rest is measured at the end of the wait, from two minutes after the last write.
REST_SECONDS, REST_SAMPLE_SECONDS = 150, 30
POLL_SECONDS = 0.2
MAX_WAIT_SECONDS = 900

Partitions = dict[int, wire.PartitionState]


class Drill:
    """A cluster with its topics. Node 1 always runs, and node 3 is the one that stops."""

    def __init__(self, cluster: Cluster, tool: str, partitions: int) -> None:
        self.cluster, self.tool, self.victim = cluster, tool, cluster.nodes[3]
        self.topics = [f"wide-{number}" for number in range(partitions // PARTITIONS_PER_TOPIC)]
        self.readings: paired.Readings = {}

    def note(self, row: str, value: float) -> None:
        self.readings[row] = value
        say(f"{row}: {paired.rounded(value)}")

    def time(self, row: str, step: Callable[[], object]) -> None:
        began = time.monotonic()
        step()
        self.note(f"{row}, s", time.monotonic() - began)

    def states(self, topics: list[str]) -> dict[str, Partitions]:
        try:
            return self.cluster.metadata(self.cluster.nodes[1], topics).topics
        except OSError:
            return {}

    def wait_for_all(self, what: str, condition: Callable[[wire.PartitionState], bool]) -> None:
        """Polls a few topics at a time, because the metadata of all of them would slow the cluster down."""

        def holds(topics: list[str]) -> bool:
            found = [state for topic in self.states(topics).values() for state in topic.values()]
            return len(found) == len(topics) * PARTITIONS_PER_TOPIC and all(map(condition, found))

        for first in range(0, len(self.topics), TOPICS_PER_REQUEST):
            topics = self.topics[first : first + TOPICS_PER_REQUEST]
            wait_until(what, partial(holds, topics), MAX_WAIT_SECONDS, POLL_SECONDS)

    def create_topics(self) -> None:
        options = ["-p", str(PARTITIONS_PER_TOPIC), "--timeout", "5m", "-b", self.cluster.bootstrap]
        for first in range(0, len(self.topics), TOPICS_PER_REQUEST):
            command = [self.tool, "topics", "create", *self.topics[first : first + TOPICS_PER_REQUEST], *options]
            created = subprocess.run(command, capture_output=True, text=True, check=False)
            # Kafka's brokers take longer to learn the topics than the command waits, which then exits with 4.
            if created.returncode not in (0, 4):
                raise RuntimeError(f"cannot create the topics: {created.stderr}")
        self.wait_until_in_sync()

    def write_to(self, topic: str) -> None:
        unwritten = set(range(PARTITIONS_PER_TOPIC))

        def write_the_rest() -> bool:
            by_leader: dict[int, list[int]] = defaultdict(list)
            for index, state in self.states([topic]).get(topic, {}).items():
                if index in unwritten and state.leader >= 0:
                    by_leader[state.leader].append(index)
            for leader, partitions in by_leader.items():
                unwritten.difference_update(produce_to(self.cluster.nodes[leader].address, topic, partitions))
            return not unwritten

        wait_until(f"{topic} is writable", write_the_rest, MAX_WAIT_SECONDS, POLL_SECONDS)

    def write_to_all(self) -> None:
        with ThreadPoolExecutor(6) as pool:
            list(pool.map(self.write_to, self.topics))

    def wait_until_in_sync(self) -> None:
        self.wait_for_all("all replicas are in sync", lambda state: len(state.isr) == 3)

    def rest(self, seconds: float) -> None:
        def cpu_seconds() -> float:
            return float(sum(machine.cpu_seconds(node.pid) for node in self.cluster.brokers))

        sample = min(seconds, REST_SAMPLE_SECONDS)
        time.sleep(seconds - sample)
        before = cpu_seconds()
        time.sleep(sample)
        self.note("CPU of all nodes at rest, % of a core", (cpu_seconds() - before) / sample * 100)
        self.note("Memory of a node, MB", machine.memory_bytes(self.cluster.nodes[1].pid)[0] / 1e6)

    def command(self, *words: str) -> None:
        command = [self.tool, *words, "--timeout", "5m", "-b", self.cluster.bootstrap]
        self.note(f"`{' '.join(words)}`, s", cost_of(command).seconds)

    def kill(self) -> None:
        self.victim.kill()
        self.wait_for_all("the node has left the ISR", lambda state: 3 not in state.isr and state.leader >= 0)

    def rejoin(self) -> None:
        self.victim.start()
        self.wait_until_in_sync()

    def run(self, rest_seconds: float) -> paired.Readings:
        self.time("Create the topics", self.create_topics)
        self.time("First write to every partition", self.write_to_all)
        self.rest(rest_seconds)
        for words in ("health", "topics list", "top --once"):
            self.command(*words.split())
        self.time("New leaders after a kill", self.kill)
        self.time("In sync after the kill", self.rejoin)
        self.time("Clean stop of a node", partial(stop, self.victim))
        self.time("In sync after the stop", self.rejoin)
        return self.readings


def stop(node: Node) -> None:
    """Waits longer than `Node.stop` does."""
    node.send_signal(signal.SIGTERM)
    assert node.process
    node.process.wait(MAX_WAIT_SECONDS)
    node.stop()


def measure(broker: str, tool: str, partitions: int, rest_seconds: float) -> paired.Readings:
    say(f"{broker}: {partitions:,} partitions")
    if broker == "kafka":
        jvm = brokers.Tools(tool).java(*KAFKA_HEAP, *brokers.KAFKA_JVM)
        cluster = Cluster(cheap=False, configs=brokers.KAFKA_TUNED | brokers.REPLICATED, jvm=jvm)
    else:
        tool = os.path.abspath(broker)
        cluster = Cluster(logbus=tool, cheap=False, configs=brokers.REPLICATED)
    # Otherwise the run would compete with the writeback of the one before.
    os.sync()
    with cluster:
        return Drill(cluster, tool, partitions).run(rest_seconds)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("brokers", nargs="+", metavar="BINARY", help="a logbus binary, or `kafka`")
    parser.add_argument("--partitions", type=int, nargs="+", default=[10_000, 100_000], help="(default: %(default)s)")
    parser.add_argument("--rest-seconds", type=float, default=REST_SECONDS, help="(default: %(default)s)")
    parser.add_argument("--tool", default=str(brokers.RELEASE_BINARY), help="the binary whose commands query Kafka")
    given = parser.parse_args()
    columns = {
        f"{broker}, {partitions:,}": measure(broker, given.tool, partitions, given.rest_seconds)
        for broker in given.brokers
        for partitions in given.partitions
    }
    print(f"| Step | {' | '.join(columns)} |\n|---|{'---:|' * len(columns)}")
    for row in next(iter(columns.values())):
        print(f"| {row} | {' | '.join(paired.rounded(readings[row]) for readings in columns.values())} |")
    return 0
