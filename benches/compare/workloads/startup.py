"""The rows that need a new node for each run: startup, recovery, and the cost of idle partitions and connections."""

import math
import time

from benches.compare.support import brokers, machine
from benches.compare.support.deployments import Deployment
from benches.compare.support.paired import Readings
from benches.compare.workloads.row import Clients, Measure, Row, settle
from tests.harness.topics import MAX_PARTITIONS_PER_REQUEST

GIB = 1 << 30
# With so many partitions, 20 GiB fill no segment, so that all records are in active segments.
RECOVERED_PARTITIONS = 31
# Kafka maps two files for each partition, and a process may map 65,530.
MAX_KAFKA_PARTITIONS = 30_000


def restart_ms(broker: brokers.Broker, topic: str) -> tuple[float, float]:
    """Starts a stopped broker. Returns the time to its first response, and until it serves every partition."""
    started = time.monotonic()
    ready = broker.start()
    broker.wait_for_leaders(topic)
    return ready * 1e3, (time.monotonic() - started) * 1e3


def start(by: Clients, broker: brokers.Broker, topic: str) -> Readings:
    read = {"empty directory, ms": broker.start_seconds * 1e3, "idle RSS MB": broker.rss() / 1e6}
    broker.create(topic, by.scaled(5000))
    broker.stop()
    return read | {"5,000 partitions, ms": restart_ms(broker, topic)[1]}


def recovery(gib: int) -> Measure:
    def measure(by: Clients, broker: brokers.Broker, topic: str) -> Readings:
        size = by.scaled(gib * GIB)
        broker.create(topic, RECOVERED_PARTITIONS)
        settle(size)
        by.light.produce(broker, topic, size // 1010, 1000, connections=2)
        broker.kill()
        started = time.monotonic()
        ready, _ = restart_ms(broker, topic)
        by.light.consume(broker, topic, 1)
        return {"ready, ms": ready, "first record read, ms": (time.monotonic() - started) * 1e3, "CPU s": broker.cpu()}

    return measure


def idle_partitions(partitions: int) -> Measure:
    def measure(by: Clients, broker: brokers.Broker, topic: str) -> Readings:
        if broker.is_jvm and partitions > MAX_KAFKA_PARTITIONS:
            return {}
        count, seconds = by.scaled(partitions), by.scaled(20)
        rss, files = broker.rss(), machine.open_files(broker.pid)
        created = by.light.partitions(broker, count, math.ceil(count / MAX_PARTITIONS_PER_REQUEST), f"{topic}-")[
            "seconds"
        ]
        time.sleep(seconds / 2)
        before = broker.cpu()
        time.sleep(seconds)
        return {
            "created, s": created,
            "CPU, % of a core": (broker.cpu() - before) / seconds * 100,
            "RSS MB": broker.rss() / 1e6,
            "RSS of each, KiB": (broker.rss() - rss) / count / 1024,
            "more open files": max(0, machine.open_files(broker.pid) - files),
        }

    return measure


def idle_connections(by: Clients, broker: brokers.Broker, topic: str) -> Readings:
    seconds = by.scaled(10)
    report = by.light.connections(broker, by.scaled(5000), seconds)
    held = report["broker"]
    return {
        "RSS of each, KiB": (held["rss_after_bytes"] - held["rss_before_bytes"]) / report["connections"] / 1024,
        "CPU, % of a core": held["cpu_seconds"] / seconds * 100,
    }


def row(name: str, title: str, measure: Measure) -> Row:
    return Row(name, title, measure, deployment=Deployment.NEW_NODE, warms_up=False)


STARTUP_ROWS = [
    row("start", "start", start),
    *(row(f"recovery-{gib}g", f"start after a kill, with {gib} GiB", recovery(gib)) for gib in (1, 13, 20)),
    *(row(f"idle-{n}", f"{n:,} idle partitions", idle_partitions(n)) for n in (5000, 100_000)),
    row("idle-connections", "5,000 idle connections", idle_connections),
]
