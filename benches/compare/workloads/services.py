"""The rows for many small services on three nodes. Each service has a topic and a consumer group."""

import math
from dataclasses import replace

from benches.compare.support import brokers, machine
from benches.compare.support.deployments import Deployment
from benches.compare.support.paired import Readings
from benches.compare.workloads.row import Clients, Row

SERVICES = 20
SIZE = 500
RATE = 600
SECONDS = 5
MAX_P99_MS = 50
# The search for the highest rate ends when it knows the rate to within this factor.
PRECISION = 1.1


def topics(first: str) -> list[str]:
    """The row's own topic belongs to the first service."""
    return [first, *(f"{first}.{service}" for service in range(1, SERVICES))]


def stop(by: Clients, cluster: brokers.Broker, topic: str) -> None:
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


def highest_rate(by: Clients, cluster: brokers.Broker, topic: str) -> Readings:
    """Raises the rate until the p99 is too high, and then bisects."""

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


def row(name: str, title: str, partitions: int) -> Row:
    def start(by: Clients, cluster: brokers.Broker, topic: str) -> None:
        for other in topics(topic)[1:]:
            cluster.create(other, partitions // SERVICES)
        by.java.start_services(cluster, topics(topic))

    each = partitions // SERVICES
    return Row(name, title, at_fixed_rate, start, each, deployment=Deployment.THREE_NODES, finish=stop)


SERVICES_ROWS = [
    replace(row("services", "20 services, 600 partitions", 600), long_run=highest_rate),
    row("services-6000", "20 services, 6,000 partitions", 6000),
]
