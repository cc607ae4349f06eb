"""The rows for three nodes. Unless they say otherwise: 1 KB records, replication factor 3 and acks=all."""

import functools
import os
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from benches.compare.support import brokers, machine, synced_floor
from benches.compare.support.deployments import Deployment
from benches.compare.support.paired import Readings
from benches.compare.workloads.one_node import latency
from benches.compare.workloads.row import Clients, Measure, Row, Run, on_the_wire, readings, settle

SIZE = 1000
REPLICAS = 3
# One for each broker to lead.
PARTITIONS = 3
RECORDS = 400_000
DEFAULTS_RECORDS = 200_000
# A Java producer has this much in flight to each broker by default: five requests with one batch each.
IN_FLIGHT_BYTES = 5 * 16 * SIZE
# Enough for the disk to fall behind: the three replicas together are more than Linux lets become dirty on 24 GiB.
SATURATING_RECORDS = 2_500_000
LATENCY_SECONDS = 10
SUSTAINED_SECONDS = 300
DISK_PROBE_SECONDS = 30
SEGMENT_BYTES = 512 << 20
# Retention deletes a segment every few seconds, but none before the kernel would have written it.
SUSTAINED_TOPIC: dict[str, object] = {"segment_bytes": SEGMENT_BYTES, "retention_bytes": 3 * SEGMENT_BYTES}


def java_produce(by: Clients, cluster: brokers.Broker, topic: str) -> Readings:
    records = by.scaled(RECORDS)
    settle(REPLICAS * SIZE * records)
    before = cluster.cpu()
    seconds = by.java.produce(cluster, topic, SIZE, records)
    gigabytes = SIZE * records / 1e9
    return {"MB/s": gigabytes * 1e3 / seconds, "CPU s/GB": (cluster.cpu() - before) / gigabytes}


def with_defaults(size: int, count: int) -> Measure:
    """Returns a load from a Java producer that has no config."""

    def measure(by: Clients, cluster: brokers.Broker, topic: str) -> Readings:
        records = by.scaled(count)
        settle(REPLICAS * size * records)
        before = cluster.cpu()
        seconds = by.java.produce_with_defaults(cluster, topic, size, records)
        gigabytes = size * records / 1e9
        return {
            "records/s": records / seconds,
            "MB/s": gigabytes * 1e3 / seconds,
            "CPU s/GB": (cluster.cpu() - before) / gigabytes,
        }

    return measure


def defaults_or_floor(by: Clients, cluster: brokers.Broker, topic: str) -> Readings:
    """The Java producer's defaults. In the floor, each sync of each replica covers all requests in flight."""
    if not isinstance(cluster, brokers.Floor):
        return with_defaults(SIZE, DEFAULTS_RECORDS)(by, cluster, topic)

    size = SIZE * by.scaled(DEFAULTS_RECORDS)
    settle(REPLICAS * size)
    replica = synced_floor.Writer(cluster.directory, IN_FLIGHT_BYTES, appends=size // PARTITIONS // IN_FLIGHT_BYTES)
    cost = synced_floor.concurrently(replica, PARTITIONS * REPLICAS)
    return {"MB/s": size / 1e6 / cost.seconds, "CPU s/GB": cost.cpu_seconds / (size / 1e9)}


def floor(by: Clients, directory: str, size: int) -> Readings:
    """The kernel's share: every replica receives and writes the bytes, and the leader sends them to each follower."""
    inward, outward = by.light.floor(REPLICAS * size, directory)
    return {"CPU s/GB": REPLICAS * inward.cpu_per_gb + (REPLICAS - 1) * outward.cpu_per_gb}


def light_produce(batch_records: int | None = None) -> Measure:
    def measure(by: Clients, cluster: brokers.Broker, topic: str) -> Readings:
        records = by.scaled(RECORDS)
        settle(REPLICAS * SIZE * records)
        if isinstance(cluster, brokers.Floor):
            return floor(by, cluster.directory, SIZE * records)
        return on_the_wire(by.light.produce(cluster, topic, records, SIZE, batch_records, acks="all"))

    return measure


def librdkafka_produce(by: Clients, cluster: brokers.Broker, topic: str) -> Readings:
    # The client's queue takes as much memory as a replica.
    settle((REPLICAS + 1) * SIZE * by.scaled(RECORDS))
    return readings(by.librdkafka.produce(cluster, topic, by.scaled(RECORDS), SIZE, acks=-1, partition=-1))


def at_rate(megabytes_per_second: Callable[[], float], seconds: float, label: str = "") -> Measure:
    """Returns a load at a fixed rate, which a consumer reads."""

    def measure(by: Clients, cluster: brokers.Broker, topic: str) -> Readings:
        rate = megabytes_per_second()
        settle(0)
        busy, before = machine.Busy(), cluster.cpu()
        report = by.java.latency(cluster, topic, SIZE, rate * 1e6 / SIZE, seconds)
        read = {
            "MB/s": rate,
            "CPU s/GB": (cluster.cpu() - before) / (rate * seconds / 1e3),
            "produce p99 ms": report["ack"]["p99_ms"],
            "end-to-end p50 ms": report["end_to_end"]["p50_ms"],
            "end-to-end p99 ms": report["end_to_end"]["p99_ms"],
            "worst ms": max(report["ack"]["max_ms"], report["end_to_end"]["max_ms"]),
            "machine idle %": busy.idle_percent(),
        }
        return {f"{label}{figure}": value for figure, value in read.items()}

    return measure


def a_third_idle(clusters: list[brokers.Broker], run: Run) -> Measure:
    """Returns a load at a rate that leaves the machine a third idle with every cluster."""
    rate = min(run(each, java_produce)["MB/s"] for each in clusters) / 2
    load = at_rate(lambda: rate, LATENCY_SECONDS)
    # The first run compiles the consumer and the broker's path to it.
    while any(max(run(each, load)["machine idle %"] for _ in range(2)) < 100 / 3 for each in clusters):
        rate *= 0.8
    return load


def disk_rate() -> float:
    """Returns the MB/s at which the disk takes segment files that are synced and deleted again.

    Deleting is a large part of the work on a file system that discards freed blocks.
    """
    chunk, written = os.urandom(1 << 20), 0
    settle(0)
    started = time.monotonic()
    while time.monotonic() - started < DISK_PROBE_SECONDS:
        with tempfile.TemporaryFile(buffering=0) as file:
            written += sum(file.write(chunk) for _ in range(SEGMENT_BYTES // len(chunk)))
            os.fdatasync(file)
    return written / 1e6 / (time.monotonic() - started)


@functools.cache
def sustained_rate() -> float:
    """Returns the MB/s at which all replicas together write 70% of the disk's rate."""
    return 0.7 * disk_rate() / REPLICAS


def worst_sync_seconds(directory: str, is_done: Callable[[], bool]) -> float:
    """Returns the longest time that the disk takes to sync a small append, which any metadata change has to wait for."""
    worst = 0.0
    with tempfile.TemporaryFile(dir=directory, buffering=0) as file:
        while not is_done():
            started = time.monotonic()
            file.write(bytes(100))
            os.fdatasync(file)
            worst = max(worst, time.monotonic() - started)
            time.sleep(1)
    return worst


def saturated(by: Clients, cluster: brokers.Broker, topic: str) -> Readings:
    """Produces faster than the disk writes, and creates a topic every second meanwhile."""
    settle(0)
    creations: list[float] = []
    with ThreadPoolExecutor(2) as pool:
        producing = pool.submit(by.light.produce, cluster, topic, by.scaled(SATURATING_RECORDS), SIZE, acks="all")
        syncing = pool.submit(worst_sync_seconds, cluster.directory, producing.done)
        while not producing.done():
            started = time.monotonic()
            cluster.tool("topics", "create", f"created-{topic}-{len(creations)}")
            creations.append(time.monotonic() - started)
            time.sleep(1)
    load = producing.result()
    return readings(load) | {
        "produce p99 ms": load.latency["p99_ms"],
        "worst produce ms": load.latency["max_ms"],
        "worst topic creation ms": max(creations) * 1e3,
        "worst plain fdatasync ms": syncing.result() * 1e3,
    }


def row(name: str, title: str, measure: Measure, deployment: Deployment) -> Row:
    return Row(name, title, measure, partitions=PARTITIONS, deployment=deployment)


PLAINTEXT, SASL_SSL = Deployment.THREE_NODES, Deployment.THREE_NODES_SASL_SSL
REPLICATED_ROWS = [
    row("replicated-java", "three nodes, Java client", java_produce, PLAINTEXT),
    row("replicated-defaults", "three nodes, the Java producer's defaults", defaults_or_floor, PLAINTEXT),
    Row(
        "replicated-defaults-300",
        "three nodes, those defaults, 300 partitions",
        with_defaults(SIZE, DEFAULTS_RECORDS),
        partitions=300,
        deployment=PLAINTEXT,
    ),
    row("replicated-100", "three nodes, those defaults and 100 B", with_defaults(100, 1_000_000), PLAINTEXT),
    row("replicated-light", "three nodes, `logbus bench`", light_produce(), PLAINTEXT),
    row("replicated-128k", "three nodes, batches of 128 KB", light_produce(128), PLAINTEXT),
    row("replicated-16k", "three nodes, batches of 16 KB", light_produce(16), PLAINTEXT),
    # Kafka keeps up with this rate of single records on two cores.
    row("replicated-latency", "three nodes, 500 records/s", latency(500, acks="all"), PLAINTEXT),
    row("replicated-latency-acks-1", "three nodes, 500 records/s, acks=1", latency(500), PLAINTEXT),
    row("replicated-librdkafka", "three nodes, librdkafka", librdkafka_produce, PLAINTEXT),
    Row(
        "sustained",
        "three nodes at 70% of the disk's rate",
        at_rate(sustained_rate, LATENCY_SECONDS),
        partitions=PARTITIONS,
        configs=SUSTAINED_TOPIC,
        deployment=PLAINTEXT,
        long_run=at_rate(sustained_rate, SUSTAINED_SECONDS, "five minutes, "),
    ),
    row("replicated-saturated", "three nodes on a saturated disk", saturated, PLAINTEXT),
    row("secured-java", "three nodes, SASL_SSL, Java client", java_produce, SASL_SSL),
    row("secured-librdkafka", "three nodes, SASL_SSL, librdkafka", librdkafka_produce, SASL_SSL),
    Row(
        "secured-latency",
        "three nodes, SASL_SSL, a third idle",
        java_produce,
        partitions=PARTITIONS,
        deployment=SASL_SSL,
        calibrate=a_third_idle,
    ),
]
