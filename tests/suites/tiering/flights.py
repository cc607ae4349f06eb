"""Tiers the flights into SeaweedFS on three logbus nodes, with aborted transactions among them, and reads them back.

    flights.py --logbus BIN                        all 336,776 flights
    flights.py --logbus BIN --rows 10000           a short run

The Java client and librdkafka must return exactly the acknowledged records, with both isolation levels: from the
beginning, after a reset to a time, after a leader was killed, and from replicas that started from the bucket.
"""

import argparse
import bisect
import itertools
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path

from tests.harness import LogbusCluster, Node, SeaweedFS, WaitError
from tests.harness.flights import flight_records
from tests.suites.tiering.raw_client import (
    EARLIEST,
    EARLIEST_LOCAL,
    LATEST,
    Client,
    Failed,
    Partition,
    error_name,
    wait_until,
)
from tests.suites.tiering.readers import COMMITTED, NEW_GROUP, READERS, UNCOMMITTED, Record
from tests.suites.tiering.writer import Writer, now_ms

TOPIC, PREFIX = "flights", "tiered/"
REPLICAS = ([1, 2, 3], [2, 3, 1], [3, 1, 2])
ALL_ROWS, MIN_ROWS = 336_776, 1000
SEGMENT_BYTES = 1 << 20
ROUNDS, ROWS_PER_TRANSACTION = 4, 2000
MIN_REMOTE_SHARE = 0.95
TIERING_TIMEOUT_S = 600
BROKER_CONFIGS = {
    "remote.log.manager.task.interval.ms": "500",
    "log.retention.check.interval.ms": "500",
    "log.initial.task.delay.ms": "500",
    "auto.leader.rebalance.enable": "false",
    "rlmm.config.remote.log.metadata.topic.num.partitions": "5",
    "rlmm.config.remote.log.metadata.topic.replication.factor": "3",
}
TOPIC_CONFIGS = {
    "remote.storage.enable": "true",
    "segment.bytes": str(SEGMENT_BYTES),
    "local.retention.bytes": "1",
    "min.insync.replicas": "2",
    "file.delete.delay.ms": "100",
}

Row = tuple[str, str]


def log(text: str) -> None:
    print(f"{time.strftime('%H:%M:%S')} {text}", flush=True)


def local_bases(node: Node, partition: int) -> list[int]:
    """Returns the base offsets of the segments on a node's disk."""
    return sorted(int(path.stem) for path in (node.data_dir / f"{TOPIC}-{partition}").glob("*.log"))


class Suite:
    def __init__(self, cluster: LogbusCluster, store: SeaweedFS) -> None:
        self.cluster, self.store, self.client = cluster, store, Client(cluster)
        if code := self.client.create_topic(TOPIC, REPLICAS, TOPIC_CONFIGS):
            raise Failed(f"cannot create {TOPIC}: {error_name(code)}")
        self.partitions = [Partition(self.client, TOPIC, index) for index in range(len(REPLICAS))]
        # The first writer commits the flights, and the second one aborts everything.
        self.writer, self.aborter = (Writer(cluster, TOPIC, len(REPLICAS), name) for name in ("writer", "aborter"))
        self.reset_time = 0

    def write(self, rows: Sequence[Row]) -> None:
        """Commits the rows while long transactions are open, which abort more than a segment after they began."""
        size = -(-len(rows) // ROUNDS)
        for number in range(ROUNDS):
            self.aborter.pad(0)
            self.commit(rows[number * size : (number + 1) * size])
            if number == 1:
                self.choose_reset_time()
            self.aborter.pad(SEGMENT_BYTES)
            self.aborter.abort()

    def commit(self, rows: Sequence[Row]) -> None:
        """Precedes each transaction with an aborted attempt of the same producer."""
        for start in range(0, len(rows), ROWS_PER_TRANSACTION):
            for key, value in rows[start : start + 20]:
                self.writer.send(key, value)
            self.writer.abort()
            for key, value in rows[start : start + ROWS_PER_TRANSACTION]:
                self.writer.send(key, value)
            self.writer.commit()

    def choose_reset_time(self) -> None:
        """Chooses a time inside two open transactions, so that the next offsets are records and not markers."""
        self.writer.pad(0)
        time.sleep(0.01)
        self.reset_time = now_ms()
        self.writer.pad(0)
        self.writer.abort()

    def expected(self, level: str) -> list[Record]:
        aborted = itertools.chain(*self.writer.aborted, *self.aborter.aborted) if level == UNCOMMITTED else ()
        return sorted([*self.writer.committed, *aborted])

    def wait_until_tiered(self) -> None:
        for partition in self.partitions:
            wait_until(
                f"all transactions in partition {partition.index} have ended",
                lambda p=partition: p.list_offset(LATEST, committed=True).offset == p.offset(LATEST),  # type: ignore[misc]
            )
        replicas = list(itertools.product(self.cluster.running_nodes(), range(len(REPLICAS))))
        wait_until(
            "every replica has only its active segment",
            lambda: all(len(local_bases(*replica)) == 1 for replica in replicas),
            seconds=TIERING_TIMEOUT_S,
        )

    def check_placement(self) -> None:
        """Verifies that the reads will come from the bucket, and that the aborted transactions span segments."""
        local_starts = [partition.offset(EARLIEST_LOCAL) for partition in self.partitions]
        flights = self.writer.committed
        share = sum(record.offset < local_starts[record.partition] for record in flights) / len(flights)
        segments = {key: size for key, size in self.store.objects(PREFIX).items() if key.endswith(".log")}
        log(
            f"{share:.1%} of the flights are only in the bucket: {len(segments)} segments, {sum(segments.values()):,} B"
        )
        if share < MIN_REMOTE_SHARE or any(partition.offset(EARLIEST) for partition in self.partitions):
            raise Failed(f"the logs must start at 0, with {MIN_REMOTE_SHARE:.0%} of the flights below {local_starts}")
        for index, local_start in enumerate(local_starts):
            names = [key.split("/")[-1] for key in segments if key.split("/")[-2] == str(index)]
            bases = sorted({local_start, *(int(name[:20]) for name in names)})
            for transaction in self.aborter.aborted:
                offsets = [record.offset for record in transaction if record.partition == index]
                if bisect.bisect(bases, min(offsets)) == bisect.bisect(bases, max(offsets)):
                    raise Failed(f"the aborted transaction at offset {min(offsets)} is in one segment of {bases}")

    def check_reads(self, when: str, group: str = NEW_GROUP, starts: Sequence[int] = (0,) * len(REPLICAS)) -> None:
        for client, read in READERS.items():
            delivered = read(self.cluster, TOPIC, group)
            for level, records in delivered.items():
                expected = [record for record in self.expected(level) if record.offset >= starts[record.partition]]
                # The sort is stable, so it keeps the order of delivery within a partition.
                actual = sorted(records, key=lambda record: record.partition)
                if actual != expected:
                    pair = next(pair for pair in itertools.zip_longest(expected, actual) if pair[0] != pair[1])
                    raise Failed(
                        f"{when}, {client} returns {len(actual):,} records with {level}, of {len(expected):,} expected."
                        f" The first difference:\n  expected {pair[0]!s:.200}\n  returned {pair[1]!s:.200}"
                    )
            counts = f"{len(delivered[COMMITTED]):,} committed records, {len(delivered[UNCOMMITTED]):,} in all"
            log(f"{when}: {client} returns exactly {counts}")

    def reset_to_time(self) -> None:
        later = [record for record in self.expected(UNCOMMITTED) if record.timestamp >= self.reset_time]
        starts = [min(record.offset for record in later if record.partition == p.index) for p in self.partitions]
        moment = datetime.fromtimestamp(self.reset_time // 1000, UTC)
        text = f"{moment:%Y-%m-%dT%H:%M:%S}.{self.reset_time % 1000:03}Z"
        reset = ["--reset-offsets", "--topic", TOPIC, "--to-datetime", text, "--execute", "--group"]
        self.cluster.tool("kafka-consumer-groups", *reset, "by-kafka")
        self.check_reads("after a reset by Kafka's tool", "by-kafka", starts)
        ours = [self.cluster.logbus, "kafka-consumer-groups", *self.cluster.connection(), *reset, "by-logbus"]
        subprocess.run(ours, stdout=subprocess.DEVNULL, check=True)
        self.check_reads("after a reset by logbus", "by-logbus", starts)

    def kill_leader(self, node: Node) -> None:
        self.lead_all(node)
        node.kill()
        wait_until(
            "the other nodes lead all partitions",
            lambda: all(p.state().leader_id not in (-1, node.id) for p in self.partitions),
        )
        self.check_reads(f"after the leader {node.name} was killed")
        node.start()
        self.cluster.wait_until_ready()
        self.client.wait_until_in_sync(TOPIC)

    def wipe(self, node: Node, from_last_tiered: bool, rows: Sequence[Row]) -> None:
        """Replaces a node's disk, makes it the leader, and writes `rows` and further segments through it."""
        node.stop()
        local_starts = [partition.offset(EARLIEST_LOCAL) for partition in self.partitions]
        node.configs["follower.fetch.last.tiered.offset.enable"] = str(from_last_tiered).lower()
        # Without local retention, the node keeps every segment that it fetches, which shows where it started.
        self.set_local_retention("-2")
        self.cluster.start_empty(node)
        self.cluster.wait_until_ready()
        self.client.wait_until_in_sync(TOPIC)
        bases = [local_bases(node, partition.index)[0] for partition in self.partitions]
        if bases != local_starts:
            raise Failed(f"the logs of the wiped {node.name} start at {bases} instead of {local_starts}")
        self.set_local_retention("1")
        self.lead_all(node)
        self.aborter.pad(0)
        self.commit(rows)
        self.aborter.pad(SEGMENT_BYTES)
        self.aborter.abort()
        self.wait_until_tiered()
        self.check_reads(f"from {node.name}, which started from the bucket at {bases}")

    def set_local_retention(self, size: str) -> None:
        if code := self.client.alter(TOPIC, {"local.retention.bytes": size}):
            raise Failed(f"cannot set local.retention.bytes={size}: {error_name(code)}")

    def lead_all(self, node: Node) -> None:
        for partition in self.partitions:
            partition.assign([node.id, *(other for other in self.cluster.nodes if other != node.id)])

    def delete(self) -> None:
        if code := self.client.delete_topic(TOPIC):
            raise Failed(f"cannot delete {TOPIC}: {error_name(code)}")
        wait_until("the bucket is empty", lambda: not self.store.objects() and not self.store.unfinished_uploads())
        log("the topic is deleted, and the bucket is empty")

    def run(self, rows: Sequence[Row]) -> None:
        # Three hundredths of the rows are written later: one stays local, and one follows each wipe.
        share = len(rows) // 100
        self.write(rows[: -3 * share])
        self.commit(rows[-3 * share : -2 * share])
        self.wait_until_tiered()
        self.check_placement()
        self.check_reads("from the beginning")
        self.reset_to_time()
        self.kill_leader(self.cluster.nodes[1])
        self.wipe(self.cluster.nodes[2], False, rows[-2 * share : -share])
        self.wipe(self.cluster.nodes[3], True, rows[-share:])
        if sorted((record.key, record.value) for record in self.writer.committed) != sorted(rows):
            raise Failed("the committed records are not the flights")
        self.delete()
        for node in self.cluster.nodes.values():
            node.check_alive()
            if "panicked at" in node.log_file.read_text(errors="replace"):
                raise Failed(f"{node.name} has panicked")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--logbus", type=os.path.abspath, required=True, metavar="BIN")
    parser.add_argument("--rows", type=int, default=ALL_ROWS, help="number of flights (default: all)")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="leave data and logs in this new directory")
    options = parser.parse_args()
    if not MIN_ROWS <= options.rows <= ALL_ROWS:
        parser.error(f"--rows must be between {MIN_ROWS} and {ALL_ROWS}")
    with tempfile.TemporaryDirectory(prefix="logbus-tiering-") as scratch:
        home = options.keep or Path(scratch)
        home.mkdir(parents=True, exist_ok=True)
        rows = flight_records(options.rows)
        with (
            SeaweedFS(home) as store,
            LogbusCluster(options.logbus, configs=BROKER_CONFIGS | store.broker_configs(PREFIX), home=home) as cluster,
        ):
            try:
                Suite(cluster, store).run(rows)
            except (Failed, WaitError) as error:
                for node in cluster.nodes.values():
                    print(f"The log of {node.name} ends:\n{node.log_tail()}\n")
                log(f"FAILED: {error}")
                return 1
    log(f"passed with {len(rows):,} flights")
    return 0


if __name__ == "__main__":
    sys.exit(main())
