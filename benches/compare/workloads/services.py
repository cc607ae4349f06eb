"""The rows for many small services on three nodes. Each service has a topic and a consumer group."""

import math
import time
from dataclasses import replace

from benches.compare.support import brokers, machine, synced_floor
from benches.compare.support.deployments import Deployment
from benches.compare.support.paired import Readings
from benches.compare.workloads.row import Clients, Row

SERVICES = 20
PARTITIONS = 600
REPLICAS = 3
SIZE = 500
RATE = 600
SECONDS = 5
MAX_P99_MS = 50
# The search for the highest rate ends when it knows the rate to within this factor.
PRECISION = 1.1
# Records of 1 KB that a consumer catches up on. They must last for a run.
BACKLOG, BACKLOG_RECORDS, BACKLOG_SECONDS = "backlog", 6_000_000, 3


def topics(first: str) -> list[str]:
    """The row's own topic belongs to the first service."""
    return [first, *(f"{first}.{service}" for service in range(1, SERVICES))]


def stop(by: Clients, cluster: brokers.Broker, topic: str) -> None:
    if isinstance(cluster, brokers.Floor):
        return

    by.java.stop_services(cluster)
    for other in topics(topic)[1:]:
        cluster.delete(other)


def at_fixed_rate(by: Clients, cluster: brokers.Broker, topic: str) -> Readings:
    busy, before = machine.Busy(), cluster.cpu()
    latency = by.java.run_services(cluster, SIZE, RATE, SECONDS)
    return {
        "CPU µs/record": (cluster.cpu() - before) / (RATE * SECONDS) * 1e6,
        "end-to-end p50 ms": latency["p50_ms"],
        "end-to-end p99 ms": latency["p99_ms"],
        "machine idle %": busy.idle_percent(),
        "RSS MB": cluster.rss() / 1e6,
    }


def fixed_rate_or_floor(by: Clients, cluster: brokers.Broker, topic: str) -> Readings:
    """The fixed rate. In the floor, each replica has a file for each partition, and syncs each record."""
    if not isinstance(cluster, brokers.Floor):
        return at_fixed_rate(by, cluster, topic)

    records = RATE * SECONDS
    replica = synced_floor.Writer(cluster.directory, SIZE, records, files=PARTITIONS, interval_seconds=1 / RATE)
    return {"CPU µs/record": synced_floor.concurrently(replica, REPLICAS).cpu_seconds / records * 1e6}


def highest_rate(by: Clients, cluster: brokers.Broker, topic: str) -> Readings:
    """Raises the rate until the p99 is too high, and then bisects."""
    if isinstance(cluster, brokers.Floor):
        return {}

    def keeps_up(rate: float) -> bool:
        # One pause of a JVM, which may be the client's, must not end the search.
        return any(by.java.run_services(cluster, SIZE, rate, SECONDS)["p99_ms"] < MAX_P99_MS for _ in range(2))

    low = float(RATE)
    while not keeps_up(low):
        low /= 2
        if low < SERVICES:
            raise RuntimeError(f"{cluster.title} has a p99 of more than {MAX_P99_MS} ms at any rate")
    high = low * 4
    while keeps_up(high):
        low, high = high, high * 4
    while high / low > PRECISION:
        middle = math.sqrt(low * high)
        low, high = (middle, high) if keeps_up(middle) else (low, middle)
    return {f"records/s with a p99 under {MAX_P99_MS} ms": low}


def beside_backlog(by: Clients, cluster: brokers.Broker, topic: str) -> Readings:
    """The services' latency while another consumer reads from disk as fast as it can."""
    for node in cluster.nodes:
        for directory in node.data_dir.glob(f"{BACKLOG}-*"):
            machine.drop_from_cache(directory)

    def read_from_disk() -> int:
        return sum(machine.bytes_read(node.pid) for node in cluster.nodes)

    without = by.java.run_services(cluster, SIZE, RATE, BACKLOG_SECONDS)["p99_ms"]
    before, started = read_from_disk(), time.monotonic()
    with by.light.consuming(cluster, BACKLOG, BACKLOG_RECORDS) as consumer:
        during = by.java.run_services(cluster, SIZE, RATE, BACKLOG_SECONDS)["p99_ms"]
        if consumer.poll() is not None:
            raise RuntimeError("the consumer ended before the run did: this disk needs more than BACKLOG_RECORDS")
    rate = (read_from_disk() - before) / (time.monotonic() - started) / 1e6
    return {"end-to-end p99 ms": during, "p99 ÷ that without": during / without, "MB/s read": rate}


def with_backlog(services: Row) -> Row:
    def start(by: Clients, cluster: brokers.Broker, topic: str) -> None:
        cluster.tool("topics", "create", BACKLOG, "--partitions", 1, "--replication-factor", 1)
        cluster.wait_for_leaders(BACKLOG)
        by.light.produce(cluster, BACKLOG, BACKLOG_RECORDS, 1000)
        assert services.prepare
        services.prepare(by, cluster, topic)

    def finish(by: Clients, cluster: brokers.Broker, topic: str) -> None:
        stop(by, cluster, topic)
        cluster.delete(BACKLOG)

    return replace(services, measure=beside_backlog, prepare=start, finish=finish)


def row(name: str, title: str, partitions: int) -> Row:
    def start(by: Clients, cluster: brokers.Broker, topic: str) -> None:
        if isinstance(cluster, brokers.Floor):
            return

        for other in topics(topic)[1:]:
            cluster.create(other, partitions // SERVICES)
        by.java.start_services(cluster, topics(topic))

    each = partitions // SERVICES
    return Row(name, title, fixed_rate_or_floor, start, each, deployment=Deployment.THREE_NODES, finish=stop)


SERVICES_ROWS = [
    replace(row("services", "20 services, 600 partitions", PARTITIONS), long_run=highest_rate),
    row("services-6000", "20 services, 6,000 partitions", 6000),
    with_backlog(row("services-catch-up", "20 services beside a cold read", PARTITIONS)),
]
