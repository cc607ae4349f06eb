"""Fails a disk under a leader and under a follower, and measures how long writes with acks=all pause.

Three nodes run with default timeouts, once for each layout of log directories. A case fails if an acknowledged record
is lost, an offline replica is in an ISR, a broker exits or keeps running when it should not, or the pause is too long.

It needs root and an idle machine. The exit code is 0 if all cases pass, 1 if one fails, and 77 if it cannot run here.
"""

import argparse
import contextlib
import itertools
import os
import shutil
import signal
import sys
import tempfile
import threading
import time
from collections.abc import Iterator

from confluent_kafka import KafkaError, Message, Producer
from confluent_kafka.admin import NewTopic

from tests.harness.isolated import shell
from tests.harness.isolated.disks import DetachableDisk, Disk
from tests.harness.isolated.network import Network
from tests.harness.isolated.nodes import LAYOUTS, Node, start_all
from tests.harness.waits import holds_within
from tests.suites.chaos.cluster_view import Cluster
from tests.suites.chaos.failed_disks import expect_exit
from tests.suites.chaos.moves import reassign
from tests.suites.chaos.probe_requests import Partition
from tests.suites.chaos.progress import expect_out_of_isr
from tests.suites.chaos.red import Red
from tests.suites.chaos.run import isolate

# A `controller` is a leader whose node is also the active controller.
ROLES = ("leader", "follower", "controller")
ERRORS = ("file-system", "device", "read")
PARTITIONS = 4
DISK_MIB = 512
TIMEOUT_SECONDS = 90
SEND_INTERVAL_SECONDS = 0.02
QUIET_SECONDS = 3
# Enough data for the broker to start its writeback, which is when it notices a failed device.
RECORD_BYTES = 4096


class Writer:
    """An idempotent producer that writes to the busy partitions all the time, and to others on request."""

    def __init__(self, cluster: Cluster, busy: list[Partition]) -> None:
        self.acked: set[tuple[Partition, int | None, int]] = set()
        self.errors: list[str] = []
        # The longest time from a send to its acknowledgement.
        self.longest_pause = 0.0
        self._producer = Producer(cluster.producer_config)
        self._busy = busy
        self._values = itertools.count()

    def send(self, key: Partition) -> None:
        value, sent_at = next(self._values), time.monotonic()

        def delivered(error: KafkaError | None, message: Message) -> None:
            self.longest_pause = max(self.longest_pause, time.monotonic() - sent_at)
            if error:
                self.errors.append(f"{key}: {error}")
            else:
                self.acked.add((key, message.offset(), value))

        self._producer.produce(key[0], f"{value}:".encode().ljust(RECORD_BYTES), partition=key[1], on_delivery=delivered)

    def flush(self) -> None:
        if (unsent := self._producer.flush(TIMEOUT_SECONDS)) or self.errors:
            raise Red(f"{unsent + len(self.errors)} records were not acknowledged: {self.errors[:3]}")

    @contextlib.contextmanager
    def load(self) -> Iterator[None]:
        stopped = threading.Event()

        def write() -> None:
            while not stopped.wait(SEND_INTERVAL_SECONDS):
                self._producer.poll(0)
                for key in self._busy:
                    self.send(key)

        thread = threading.Thread(target=write)
        thread.start()
        try:
            yield
        finally:
            stopped.set()
            thread.join()
        self.flush()


def wait_until_in_sync(cluster: Cluster) -> None:
    if not holds_within(cluster.is_in_sync, TIMEOUT_SECONDS):
        raise Red(f"partitions stay out of sync: {cluster.out_of_sync()}")


def start(*nodes: Node) -> None:
    if not start_all(nodes):
        raise Red("a node did not get ready\n" + "\n".join(node.log_tail() for node in nodes))


def expect_records(cluster: Cluster, writer: Writer, when: str) -> None:
    partitions, _ = cluster.read_everything(TIMEOUT_SECONDS)
    read = {(key, offset, value) for key, (_, records) in partitions.items() for offset, value in records}
    if read != writer.acked:
        lost, extra = len(writer.acked - read), len(read - writer.acked)
        raise Red(f"{when}, {lost} acknowledged records are missing, and {extra} others are present")


@contextlib.contextmanager
def running_cluster(logbus: str, home: str, layout: str) -> Iterator[Cluster]:
    images = os.path.join(home, "images")
    os.makedirs(images)
    shell.run(["mount", "-t", "tmpfs", "tmpfs", images])
    nodes = [
        Node(number, 3, os.path.join(home, f"node-{number}"), images, logbus, {}, DISK_MIB, layout, DetachableDisk)
        for number in (1, 2, 3)
    ]
    try:
        cluster_id = shell.run([logbus, "storage", "random-uuid"]).strip()
        for node in nodes:
            node.format(cluster_id)
        start(*nodes)
        yield Cluster(nodes, {"busy": PARTITIONS, "quiet": PARTITIONS})
    finally:
        for node in nodes:
            if node.runs():
                node.kill()
            for disk in node.disks:
                disk.close()
        shell.run(["umount", "-l", images])


def fail_before_replication(disk: Disk, followers: list[Node]) -> None:
    """Fails a leader's disk while the producer waits for the followers, so that only their fetches get the error."""
    for follower in followers:
        follower.signal(signal.SIGSTOP)
    time.sleep(10 * SEND_INTERVAL_SECONDS)
    disk.fail()
    for follower in followers:
        follower.signal(signal.SIGCONT)


def run_case(cluster: Cluster, role: str, error: str) -> tuple[float, int]:
    """Returns the longest pause and the number of acknowledged records."""
    if (controller := cluster.controller()) is None:
        raise Red("the cluster has no active controller")
    node = next(node for node in cluster.nodes if (node is controller) == (role == "controller"))
    others = [other.id for other in cluster.nodes if other is not node]
    replicas = [*others, node.id] if role == "follower" else [node.id, *others]
    for topic in cluster.topics:
        wanted = NewTopic(topic, PARTITIONS, replica_assignment=[replicas] * PARTITIONS)
        cluster.admin.create_topics([wanted])[topic].result()
    wait_until_in_sync(cluster)
    busy, quiet = ([(topic, index) for index in range(PARTITIONS)] for topic in cluster.topics)
    writer = Writer(cluster, busy)
    for key in (busy + quiet) * 10:
        writer.send(key)
    writer.flush()
    disk = node.log_disks[-1]
    offline = disk.partitions()
    if {topic for topic, _ in offline} != set(cluster.topics):
        raise Red(f"the disk needs a busy and a quiet partition, but has {offline}")

    writer.longest_pause = 0
    with writer.load():
        time.sleep(1)
        if error == "device":
            disk.detach()
        elif error == "read":
            fail_before_replication(disk, [other for other in cluster.nodes if other is not node])
        else:
            disk.fail()
        # Writes to a failed device succeed until the next writeback or sync.
        holds_within(lambda: not node.runs() or "offline" in node.log_since(0), TIMEOUT_SECONDS)
        if not node.survives_without(disk):
            expect_exit(node)
        expect_out_of_isr(cluster, node.id, offline, QUIET_SECONDS)
        for key in quiet:
            writer.send(key)
    pause = writer.longest_pause
    expect_records(cluster, writer, "while the disk is offline")
    if node.survives_without(disk) and not node.runs():
        raise Red(f"node {node.id} exited although it has another log directory\n{node.log_tail()}")

    with writer.load():
        node.stop()
        disk.mount_again()
        start(node)
        wait_until_in_sync(cluster)
    # Consumers read from the leader, so this verifies the replicas that lost their unsynced data.
    placement = {key: [node.id, *others] for key in busy + quiet}
    reassign(cluster, placement, wait=True)
    cluster.elect_preferred(placement)
    expect_records(cluster, writer, "after the disk returned")
    if panics := [line for node in cluster.nodes for line in node.panics()]:
        raise Red(panics[0])
    return pause, len(writer.acked)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--logbus", required=True, help="the binary")
    parser.add_argument("--layout", nargs="+", choices=LAYOUTS, default=LAYOUTS, help="the nodes' log directories")
    parser.add_argument("--role", nargs="+", choices=ROLES, default=ROLES, help="the node whose disk fails")
    parser.add_argument("--error", nargs="+", choices=ERRORS, default=ERRORS, help="how the disk fails")
    parser.add_argument("--max-pause", type=float, default=2, metavar="SECONDS", help="default: %(default)s")
    options = parser.parse_args()
    cases = itertools.product(options.layout, options.role, options.error)
    if not (selected := [(layout, role, error) for layout, role, error in cases if error != "read" or role == "leader"]):
        parser.error("--error read needs --role leader")
    isolate()
    Network(3)
    home = tempfile.mkdtemp(prefix="logbus-disk-failure-")
    problems, pauses = [], []
    print("| layout | role | error | acknowledged and read | longest pause |\n|---|---|---|---:|---:|", flush=True)
    for layout, role, error in selected:
        case = f"{layout}.{role}.{error}"
        try:
            with running_cluster(options.logbus, os.path.join(home, case), layout) as cluster:
                pause, records = run_case(cluster, role, error)
        except Red as problem:
            problems.append(f"{case}: {problem}")
            print(f"| {layout} | {role} | {error} | failed | |", flush=True)
            continue
        print(f"| {layout} | {role} | {error} | {records:,} | {pause:.2f} s |", flush=True)
        pauses.append(pause)
        if pause > options.max_pause:
            problems.append(f"{case}: writes paused for {pause:.2f} s, and the bound is {options.max_pause:g} s")
    if problems:
        print(*(f"\nRED: {problem}" for problem in problems), f"\n\ndisk failure: red; logs in {home}")
        return 1
    shutil.rmtree(home)
    print(f"\ndisk failure: green; the longest pause is {max(pauses):.2f} s, and the bound is {options.max_pause:g} s")
    return 0


if __name__ == "__main__":
    sys.exit(main())
