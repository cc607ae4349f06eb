"""Measures tiered topics on SeaweedFS: remote reads, their effect on producers, and the start of a new replica.

    benches/run tiering --logbus target/release/logbus                      about five minutes, 15 GB of disk
    benches/run tiering --logbus target/quick/logbus --megabytes 40 --replica-megabytes 40 --segment-megabytes 4

read      `logbus bench consume` on a partition that is in the bucket, from a broker that has just started. It is
          compared with plain GET requests for the same objects, one after another. A third figure shows what the
          store delivers in ranges of 4 MiB, as the broker requests them.
latency   The p99 of a producer at a fixed rate on a topic without tiering: on an idle broker, and during remote reads
          and uploads. A third figure, during plain GET requests, shows what sharing the machine with the store costs.
replica   The time from a reassignment until the new replica is in the ISR, with and without tiering.

The figures are JSON on stdout; those of `read` and `latency` are medians of the rounds. The exit code is 1 if reads
reach less than 70 % of the plain rate, the broker needs 150 MB, the p99 more than doubles, or tiering makes the new
replica less than ten times as fast.
"""

import argparse
import glob
import json
import os
import statistics
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from benches.compare.support import brokers
from tests.harness import SeaweedFS, wait_until, wire

MIN_READ_RATIO, MAX_RSS_MB, MAX_P99_RATIO, MIN_REPLICA_SPEEDUP = 0.7, 150, 2, 10
RECORD_BYTES = 1000
# The records of a batch are identical, so a compressed batch has only one. It shrinks to about 60 %.
COMPRESSED_RECORD_BYTES = 500_000
TIMEOUT_S = 1800
BROKER_CONFIGS = {
    "remote.log.manager.task.interval.ms": "200",
    "log.retention.check.interval.ms": "500",
    "log.initial.task.delay.ms": "500",
    "rlmm.config.remote.log.metadata.topic.num.partitions": "5",
    "rlmm.config.remote.log.metadata.topic.replication.factor": "1",
}

Figures = dict[str, float]


class Testbed:
    """A broker or a cluster, and its store. Every topic has one partition, on the first node."""

    def __init__(self, broker: brokers.Broker, store: SeaweedFS, options: argparse.Namespace) -> None:
        self.broker, self.data, self.store = broker, broker.data, store
        self.segment_megabytes: int = options.segment_megabytes
        self.record_bytes = COMPRESSED_RECORD_BYTES if options.compressed else RECORD_BYTES
        self.batching = ["--compression", "zstd", "--batch-records", "1"] if options.compressed else []

    def tool(self, *words: str) -> str:
        return self.broker.tool(*words, timeout=TIMEOUT_S)

    def bench(self, *words: str) -> Any:
        return json.loads(self.tool("bench", *words, "-o", "json"))["data"]

    def fill(self, topic: str, megabytes: int) -> None:
        configs = ["--config", f"segment.bytes={self.segment_megabytes << 20}", "--config", "file.delete.delay.ms=0"]
        self.tool("kafka-topics", "--create", "--topic", topic, "--replica-assignment", "1", *configs)
        self.broker.wait_for_leaders(topic)
        records = ["-n", str(megabytes * 1_000_000 // self.record_bytes), "-s", str(self.record_bytes)]
        self.bench("produce", topic, *records, *self.batching)
        os.sync()

    def start_tiering(self, topic: str, local_retention: str) -> None:
        changes = f"remote.storage.enable=true,{local_retention}"
        self.tool("kafka-configs", "--alter", "--topic", topic, "--add-config", changes)

    def tier(self, topic: str, keep_active: bool) -> None:
        """Moves all closed segments to the bucket, and unless `keep_active` also the active one."""
        self.start_tiering(topic, "local.retention.bytes=1" if keep_active else "local.retention.ms=1")

        def is_tiered() -> bool:
            paths = glob.glob(f"{self.data}/{topic}-0/*.log")
            try:
                return len(paths) == 1 and (keep_active or os.path.getsize(paths[0]) == 0)
            except FileNotFoundError:
                return False

        wait_until(f"{topic} is tiered", is_tiered, TIMEOUT_S)
        os.sync()

    def segments(self, topic: str) -> dict[str, int]:
        return {key: size for key, size in self.store.objects(f"bench/{topic}-").items() if key.endswith(".log")}

    def delete(self, topic: str) -> None:
        self.broker.delete(topic)
        wait_until(f"the objects of {topic} are deleted", lambda: not self.segments(topic), TIMEOUT_S)

    def download(self, topic: str, request_bytes: int = 1 << 31) -> float:
        """Returns the rate of plain GET requests for a topic's segments, in MB/s."""
        segments, buffer, received = self.segments(topic), bytearray(1 << 20), 0
        started = time.monotonic()
        for key, total in segments.items():
            for first in range(0, total, request_bytes):
                part = f"{first}-{first + request_bytes - 1}" if request_bytes < total else ""
                with self.store.request("GET", key, part=part) as response:
                    while size := response.readinto(buffer):
                        received += size
        if received != sum(segments.values()):
            raise RuntimeError(f"the store returned {received} of {sum(segments.values())} bytes")
        return received / 1e6 / (time.monotonic() - started)

    def consume(self, topic: str, megabytes: int) -> float:
        """Returns the rate of a consumer that reads the whole topic, in MB/s."""
        report = self.bench("consume", topic)
        if report["records"] != megabytes * 1_000_000 // self.record_bytes:
            raise RuntimeError(f"the consumer read {report['records']} records of {topic}, which has {megabytes} MB")
        return float(report["wire_bytes"] / 1e6 / report["seconds"])

    def p99_ms(self, seconds: int, background: Callable[[], object] | None = None) -> float:
        """Returns a producer's p99 while `background` is repeated."""
        done = threading.Event()

        def repeat() -> None:
            while background and not done.is_set():
                background()

        with ThreadPoolExecutor(1) as pool:
            repeating = pool.submit(repeat)
            try:
                load = ["--rate", "5000", "--batch-records", "5", "-s", str(RECORD_BYTES)]
                report = self.bench("produce", "plain", "--duration", f"{seconds}s", *load)
            finally:
                done.set()
            repeating.result()
        return float(report["latency"]["p99_ms"])


def read_round(bed: Testbed, options: argparse.Namespace) -> Figures:
    # A restart empties the read cache, and resets the peak memory.
    bed.broker.stop()
    bed.broker.start()
    bed.broker.wait_for_leaders("old")
    plain, remote = bed.download("old"), bed.consume("old", options.megabytes)
    return {
        "read: plain GET, MB/s": plain,
        "read: plain GET of 4 MiB ranges, MB/s": bed.download("old", 4 << 20),
        "read: through the broker, MB/s": remote,
        "read: ratio": remote / plain,
        "read: peak RSS, MB": bed.broker.peak_rss() / 1e6,
    }


def latency_round(bed: Testbed, options: argparse.Namespace) -> Figures:
    bed.fill("backlog", options.megabytes)
    idle = bed.p99_ms(options.seconds)
    beside = bed.p99_ms(options.seconds, lambda: bed.download("old"))
    bed.start_tiering("backlog", "local.retention.bytes=1")
    busy = bed.p99_ms(options.seconds, lambda: bed.consume("old", options.megabytes))
    if not (uploaded := sum(bed.segments("backlog").values())):
        raise RuntimeError("no segment was uploaded during the measurement: raise --seconds")
    figures = {
        "latency: p99 idle, ms": idle,
        "latency: p99 during plain GETs, ms": beside,
        "latency: p99 during remote reads and uploads, ms": busy,
        "latency: ratio": busy / idle,
        "latency: uploaded, MB": uploaded / 1e6,
        "latency: peak RSS, MB": bed.broker.peak_rss() / 1e6,
    }
    bed.delete("backlog")
    return figures


def is_replicated(address: str, topic: str) -> bool:
    """Returns whether the ISR of a topic's only partition has the brokers 1 and 2."""
    with wire.connect(address) as connection:
        return sorted(wire.metadata(connection, [topic]).topics[topic][0].isr) == [1, 2]


def seconds_until_in_sync(bed: Testbed, topic: str, directory: Path) -> float:
    plan = directory / "reassignment.json"
    plan.write_text(json.dumps({"version": 1, "partitions": [{"topic": topic, "partition": 0, "replicas": [1, 2]}]}))
    started = time.monotonic()
    bed.tool("kafka-reassign-partitions", "--execute", "--reassignment-json-file", str(plan))
    what = f"the new replica of {topic} is in sync"
    wait_until(what, lambda: is_replicated(bed.broker.address, topic), TIMEOUT_S, pause=0.01)
    return time.monotonic() - started


def new_replica(bed: Testbed, options: argparse.Namespace, directory: Path) -> Figures:
    seconds = {}
    for topic in ("local", "tiered"):
        bed.fill(topic, options.replica_megabytes)
        if topic == "tiered":
            bed.tier(topic, keep_active=True)
        local_bytes = sum(map(os.path.getsize, glob.glob(f"{bed.data}/{topic}-0/*.log")))
        seconds[topic] = seconds_until_in_sync(bed, topic, directory)
        bed.delete(topic)
    return {
        "replica: without tiering, s": seconds["local"],
        "replica: with tiering, s": seconds["tiered"],
        "replica: on the tiered leader's disk, MB": local_bytes / 1e6,
        "replica: speedup": seconds["local"] / seconds["tiered"],
    }


def summarize(rounds: list[Figures]) -> Figures:
    return {name: (max if "peak" in name else statistics.median)([each[name] for each in rounds]) for name in rounds[0]}


def measure(options: argparse.Namespace, directory: Path, store: SeaweedFS) -> Figures:
    tools, parts = brokers.Tools(options.logbus), options.only or ["read", "latency", "replica"]
    configs = BROKER_CONFIGS | store.broker_configs("bench/")
    figures: Figures = {}
    if "read" in parts or "latency" in parts:
        with brokers.Logbus(tools, str(directory), configs) as broker:
            bed = Testbed(broker, store, options)
            broker.create("plain")
            bed.fill("old", options.megabytes)
            bed.tier("old", keep_active=False)
            # The store's first read of an object is slower than later ones.
            bed.download("old")
            for part, run_round in (("read", read_round), ("latency", latency_round)):
                if part in parts:
                    figures |= summarize([run_round(bed, options) for _ in range(options.rounds)])
            bed.delete("old")
    if "replica" in parts:
        with brokers.LogbusCluster(tools, str(directory), configs) as cluster:
            bed = Testbed(cluster, store, options)
            figures |= new_replica(bed, options, directory)
    return figures


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--logbus", default=brokers.RELEASE_BINARY, metavar="BIN")
    parser.add_argument("--only", action="append", choices=["read", "latency", "replica"], help="may be repeated")
    parser.add_argument("--megabytes", type=int, default=1000, help="size of the topics that are read and uploaded")
    parser.add_argument("--replica-megabytes", type=int, default=5000, help="size of the partition that gets a replica")
    parser.add_argument("--segment-megabytes", type=int, default=128, help="segment.bytes, in MiB")
    parser.add_argument("--compressed", action="store_true", help="use zstd batches, which SeaweedFS does not gzip")
    parser.add_argument("--seconds", type=int, default=5, help="duration of each latency measurement")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="logbus-tiering-") as directory, SeaweedFS(Path(directory)) as store:
        figures = measure(options, Path(directory), store)
    print(json.dumps({name: round(value, 2) for name, value in figures.items()}, indent=2))
    targets: dict[str, Callable[[float], bool]] = {
        "read: ratio": lambda ratio: ratio >= MIN_READ_RATIO,
        "read: peak RSS, MB": lambda rss: rss < MAX_RSS_MB,
        "latency: ratio": lambda ratio: ratio <= MAX_P99_RATIO,
        "latency: peak RSS, MB": lambda rss: rss < MAX_RSS_MB,
        "replica: speedup": lambda speedup: speedup >= MIN_REPLICA_SPEEDUP,
    }
    missed = [name for name, is_met in targets.items() if name in figures and not is_met(figures[name])]
    for name in missed:
        print(f"missed the target: {name}", file=sys.stderr)
    return 1 if missed else 0
