"""The rows for throughput and latency on one node."""

import json
from collections.abc import Callable

from benches.compare.support import brokers, handshakes, machine
from benches.compare.support.deployments import Deployment
from benches.compare.support.paired import Readings
from benches.compare.workloads.row import Clients, Measure, Row, cached, on_the_wire, readings, settle
from tests.harness import run

# Every record is on the disk before its answer.
SYNCED: dict[str, object] = {"flush_messages": 1}
# More than a consumer reads from a disk in a turn.
COLD_RECORDS = 10_700_000
# Topics of the loads that a row holds its own against.
BESIDE, FEW = "beside", "few"


def produce(size: int, records: int, batch_records: int | None = None) -> Measure:
    def measure(by: Clients, broker: brokers.Broker, topic: str) -> Readings:
        count = by.scaled(records)
        settle(size * count)
        if isinstance(broker, brokers.Floor):
            return on_the_wire(by.light.floor(size * count, broker.directory)[0])
        return on_the_wire(by.light.produce(broker, topic, count, size, batch_records))

    return measure


def written(size: int, records: int) -> Callable[[Clients, brokers.Broker, str], None]:
    def prepare(by: Clients, broker: brokers.Broker, topic: str) -> None:
        if not isinstance(broker, brokers.Floor):
            by.light.produce(broker, topic, by.scaled(records), size)

    return prepare


def consume(size: int, records: int) -> Measure:
    def measure(by: Clients, broker: brokers.Broker, topic: str) -> Readings:
        if isinstance(broker, brokers.Floor):
            return on_the_wire(by.light.floor(size * by.scaled(records), broker.directory)[1])
        cached(broker, topic)
        return on_the_wire(by.light.consume(broker, topic, by.scaled(records)))

    return measure


def librdkafka_produce(size: int, records: int) -> Measure:
    def measure(by: Clients, broker: brokers.Broker, topic: str) -> Readings:
        # The client's queue takes as much again.
        settle(2 * size * by.scaled(records))
        return readings(by.librdkafka.produce(broker, topic, by.scaled(records), size))

    return measure


def librdkafka_consume(size: int, records: int, *, jemalloc: bool = False) -> Measure:
    def measure(by: Clients, broker: brokers.Broker, topic: str) -> Readings:
        cached(broker, topic)
        return readings(by.librdkafka.consume(broker, topic, by.scaled(records), size, jemalloc))

    return measure


def latency(rate: int, until: str = "ack", acks: str = "1") -> Measure:
    """Returns a load at a fixed rate, which measures the time until `ack` or `end_to_end`."""

    def measure(by: Clients, broker: brokers.Broker, topic: str) -> Readings:
        by.light.latency(broker, topic, rate, 1, acks=acks, ack_only=True)
        report = by.light.latency(broker, topic, rate, 2, acks=acks, ack_only=until == "ack")[until]
        return {"p50 ms": report["p50_ms"], "p99 ms": report["p99_ms"], "p99.9 ms": report["p999_ms"]}

    return measure


def fan_out(consumers: int) -> Measure:
    """100 MB/s in, and so many times as much out."""

    def measure(by: Clients, broker: brokers.Broker, topic: str) -> Readings:
        settle(400_000_000)
        told, cpu = by.light.fan_out(broker, topic, consumers, 100_000, 3)
        return {"end-to-end p99 ms": told["end_to_end"]["p99_ms"], "CPU s/GB in": cpu / (told["sent"] / 1e6)}

    return measure


def catch_up(by: Clients, broker: brokers.Broker, topic: str) -> Readings:
    """The time of a request while a consumer has old records read from the disk."""
    machine.drop_from_cache(broker.data)
    without = by.light.latency(broker, BESIDE, 1_000, 2, ack_only=True)["ack"]["p99_ms"]
    before = machine.bytes_read(broker.pid)
    with by.light.consuming(broker, topic, COLD_RECORDS) as consumer:
        during = by.light.latency(broker, BESIDE, 1_000, 2, ack_only=True)["ack"]["p99_ms"]
        if consumer.poll() is not None:
            raise RuntimeError("the consumer ended before the turn did: this disk needs more than COLD_RECORDS")
    read = machine.bytes_read(broker.pid) - before
    return {"p99 ms": during, "p99 ÷ that without": during / without, "MB/s read": read / 2e6}


def cold(by: Clients, broker: brokers.Broker, topic: str) -> None:
    broker.create(BESIDE)
    by.light.produce(broker, topic, COLD_RECORDS, 1000)


def synced(producers: int) -> Measure:
    """One record a request and under way."""

    def measure(by: Clients, broker: brokers.Broker, topic: str) -> Readings:
        settle(100_000_000)
        if isinstance(broker, brokers.Floor):
            told = run(broker.tools.group_commit, broker.directory, str(producers), "1")
            return {"records/s": json.loads(told)["commits_per_second"]}
        count = 400 * producers
        load = by.light.produce(broker, topic, count, 1000, batch_records=1, in_flight=1, connections=producers)
        cpu = load.broker_cpu / load.records * 1e6
        return {"records/s": load.rate, "p99 ms": load.latency["p99_ms"], "CPU µs/record": cpu}

    return measure


def first_records(partitions: int) -> Measure:
    """Every partition gets its first batch."""

    def measure(by: Clients, broker: brokers.Broker, topic: str) -> Readings:
        settle(partitions * 32_000)
        return {"seconds": by.light.produce(broker, topic, partitions * 16, 1000, batch_records=16).seconds}

    return measure


def passed(partitions: int) -> Callable[[Clients, brokers.Broker, str], None]:
    """The files of every partition are there."""
    return lambda by, broker, topic: by.light.produce(broker, topic, partitions * 16, 1000, batch_records=16)


def many_and_few(by: Clients, broker: brokers.Broker, topic: str) -> None:
    broker.create(FEW, 16)
    passed(10_000)(by, broker, topic)


def beside_few(by: Clients, broker: brokers.Broker, topic: str) -> Readings:
    """The same batches to many partitions and to sixteen."""
    few, many = (produce(1000, 500_000, 16)(by, broker, name) for name in (FEW, topic))
    return many | {"rate ÷ that of 16": many["MB/s"] / few["MB/s"]}


def handshake_row(name: str, group: str) -> Row:
    def measure(by: Clients, broker: brokers.Broker, topic: str) -> Readings:
        seconds, before = 2, broker.cpu()
        count = handshakes.count(broker.client_address, group, seconds)
        return {"handshakes/s": count / seconds, "CPU ms": (broker.cpu() - before) / count * 1e3}

    return Row(name, f"TLS handshakes with {group}", measure, deployment=Deployment.ONE_NODE_TLS)


ONE_NODE_ROWS = [
    Row("produce-1k", "produce 1 KB", produce(1000, 1_000_000)),
    Row("produce-100", "produce 100 B", produce(100, 9_000_000)),
    Row("consume-1k", "consume 1 KB", consume(1000, 2_000_000), written(1000, 2_000_000)),
    Row("consume-100", "consume 100 B", consume(100, 12_000_000), written(100, 12_000_000)),
    Row("latency-1k", "produce 1,000/s", latency(1_000)),
    Row("latency-20k", "produce 20,000/s", latency(20_000)),
    Row("end-to-end-1k", "1,000/s to a consumer", latency(1_000, "end_to_end")),
    Row("librdkafka-produce-1k", "librdkafka produces 1 KB", librdkafka_produce(1000, 600_000)),
    Row("librdkafka-produce-100", "librdkafka produces 100 B", librdkafka_produce(100, 3_000_000)),
    Row(
        "librdkafka-consume-1k",
        "librdkafka consumes 1 KB",
        librdkafka_consume(1000, 2_000_000),
        written(1000, 2_000_000),
    ),
    Row(
        "librdkafka-consume-100",
        "librdkafka consumes 100 B",
        librdkafka_consume(100, 4_000_000),
        written(100, 4_000_000),
    ),
    Row(
        "librdkafka-consume-100-jemalloc",
        "librdkafka with jemalloc consumes 100 B",
        librdkafka_consume(100, 4_000_000, jemalloc=True),
        written(100, 4_000_000),
    ),
    Row("active-16", "16 partitions in turn", produce(1000, 1_000_000, 16), passed(16), 16),
    Row("active-2000", "2,000 partitions in turn", produce(1000, 1_000_000, 16), passed(2000), 2000),
    Row("active-10000", "10,000 partitions in turn", beside_few, many_and_few, 10_000),
    Row("first-2000", "first records to 2,000 partitions", first_records(2000), partitions=2000),
    Row("first-10000", "first records to 10,000 partitions", first_records(10_000), partitions=10_000),
    Row("synced-1", "a producer, synced before the answer", synced(1), configs=SYNCED),
    Row("synced-16", "16 producers, synced before the answer", synced(16), configs=SYNCED),
    Row("synced-100", "100 producers, synced before the answer", synced(100), configs=SYNCED),
    Row("fan-out-1", "100 MB/s to a consumer", fan_out(1)),
    Row("fan-out-3", "100 MB/s to 3 consumers", fan_out(3)),
    Row("fan-out-10", "100 MB/s to 10 consumers", fan_out(10)),
    Row("catch-up", "produce 1,000/s beside a cold read", catch_up, cold),
    handshake_row("handshakes", "X25519"),
    handshake_row("handshakes-p384", "secp384r1"),
]
