"""The rows of bench/pairs.py for three nodes: 1 KB records, replication factor 3 and acks=all."""

import os
import statistics
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import brokers
from deployments import Deployment
from rows import Clients, Measure, Readings, Row, readings, settle

SIZE = 1000
REPLICAS = 3
# One for each broker to lead.
PARTITIONS = 3
RECORDS = 400_000
# Enough for the disk to fall behind: the three replicas together are more than Linux lets become dirty on 24 GiB.
SATURATING_RECORDS = 2_500_000
LATENCY_SECONDS = 60
# The client's JIT compiler takes half a core for about this long.
LATENCY_WARM_UP_SECONDS = 20


def java_produce(by: Clients, cluster: brokers.Process, topic: str) -> Readings:
    settle(REPLICAS * SIZE * RECORDS)
    before = cluster.cpu()
    seconds = by.java.produce(cluster, topic, SIZE, RECORDS)
    gigabytes = SIZE * RECORDS / 1e9
    return {"MB/s": gigabytes * 1e3 / seconds, "CPU s/GB": (cluster.cpu() - before) / gigabytes}


def librdkafka_produce(by: Clients, cluster: brokers.Process, topic: str) -> Readings:
    # The client's queue takes as much memory as a replica.
    settle((REPLICAS + 1) * SIZE * RECORDS)
    return readings(by.librdkafka.produce(cluster, topic, RECORDS, SIZE, acks=-1, partition=-1))


def at_half_rate(by: Clients, clusters: list[brokers.Process], topic: str) -> Measure:
    """Warms up every cluster, and returns a load at half of the first one's top rate."""
    top_rates = [statistics.median(java_produce(by, each, topic)["MB/s"] for _ in range(3)) for each in clusters]
    rate = top_rates[0] / 2 * 1e6 / SIZE
    for each in clusters:
        by.java.latency(each, topic, SIZE, rate, LATENCY_WARM_UP_SECONDS)

    def measure(by: Clients, cluster: brokers.Process, topic: str) -> Readings:
        settle(0)
        report = by.java.latency(cluster, topic, SIZE, rate, LATENCY_SECONDS)
        return {
            "MB/s": rate * SIZE / 1e6,
            "produce p99 ms": report["ack"]["p99_ms"],
            "end-to-end p50 ms": report["end_to_end"]["p50_ms"],
            "end-to-end p99 ms": report["end_to_end"]["p99_ms"],
            "worst ms": max(report["ack"]["max_ms"], report["end_to_end"]["max_ms"]),
        }

    return measure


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


def saturated(by: Clients, cluster: brokers.Process, topic: str) -> Readings:
    """Produces faster than the disk writes, and creates a topic every second meanwhile."""
    settle(0)
    creations: list[float] = []
    with ThreadPoolExecutor(2) as pool:
        producing = pool.submit(by.light.produce, cluster, topic, SATURATING_RECORDS, SIZE, acks="all")
        syncing = pool.submit(worst_sync_seconds, cluster.directory, producing.done)
        while not producing.done():
            started = time.monotonic()
            name = f"created-{topic}-{len(creations)}"
            brokers.run([cluster.tools.logbus, "topics", "create", name, "-b", cluster.address])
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
    row("replicated-librdkafka", "three nodes, librdkafka", librdkafka_produce, PLAINTEXT),
    row("replicated-saturated", "three nodes on a saturated disk", saturated, PLAINTEXT),
    row("secured-java", "three nodes, SASL_SSL, Java client", java_produce, SASL_SSL),
    row("secured-librdkafka", "three nodes, SASL_SSL, librdkafka", librdkafka_produce, SASL_SSL),
    Row(
        "secured-latency",
        "three nodes, SASL_SSL, half of the top rate",
        java_produce,
        partitions=PARTITIONS,
        deployment=SASL_SSL,
        calibrate=at_half_rate,
    ),
]
