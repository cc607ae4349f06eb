"""The rows for what a codec, a request, a client or a command costs on one node."""

from benches.compare.support import brokers, clients, machine, wide_cluster
from benches.compare.support.cost import Cost, cost_of, median
from benches.compare.support.paired import Readings
from benches.compare.workloads.one_node import written
from benches.compare.workloads.row import Clients, Measure, Row, cached, on_the_wire, readings, settle

CODECS = ("lz4", "snappy", "zstd", "gzip")
# The words of a native command, the same in Kafka's words, and the class of Kafka's tool.
COMMANDS = {
    "topics": ("topics list", "kafka-topics --list", "TopicCommand"),
    "groups": (
        "groups describe readers",
        "kafka-consumer-groups --describe --group readers",
        "consumer.group.ConsumerGroupCommand",
    ),
    "configs": (
        "configs describe --topic {topic}",
        "kafka-configs --describe --entity-type topics --entity-name {topic} --all",
        "ConfigCommand",
    ),
}


def compressed(codec: str) -> Measure:
    def measure(by: Clients, broker: brokers.Broker, topic: str) -> Readings:
        records = by.scaled(3_000_000)
        settle(3 * 110 * records)
        plain = by.light.produce(broker, topic, records, 100)
        load = by.light.produce(broker, topic, records, 100, codec=codec)
        # Small requests cost more per byte, so the cost per byte is measured with requests of the uncompressed size.
        factor = plain.wire_bytes / load.wire_bytes
        batch_records = int(clients.BATCH_BYTES // 120 * factor)
        large = by.light.produce(broker, topic, int(records * factor), 100, batch_records, codec)
        return {
            "CPU s/million records": load.cpu_per_million,
            "CPU s/GB on the wire": large.cpu_per_gb,
            "that ÷ uncompressed": large.cpu_per_gb / plain.cpu_per_gb,
        }

    return measure


def single_records(connections: int) -> Measure:
    """Returns a load in which each connection has one request with one record in flight."""

    def measure(by: Clients, broker: brokers.Broker, topic: str) -> Readings:
        records = by.scaled(100_000)
        settle(1000 * records)
        load = by.light.produce(broker, topic, records, 1000, batch_records=1, in_flight=1, connections=connections)
        return {"requests/s": load.rate, "CPU µs/request": load.broker_cpu / load.records * 1e6}

    return measure


def java_produce(size: int, records: int) -> Measure:
    def measure(by: Clients, broker: brokers.Broker, topic: str) -> Readings:
        settle(size * by.scaled(records))
        return readings(by.perf_tools.produce(broker, topic, by.scaled(records), size))

    return measure


def java_consume(size: int, records: int) -> Measure:
    def measure(by: Clients, broker: brokers.Broker, topic: str) -> Readings:
        cached(broker, topic)
        return readings(by.perf_tools.consume(broker, topic, by.scaled(records), size))

    return measure


def beside_light_client(client: str) -> Measure:
    """Returns a check that `logbus bench` costs a broker as much as a real client does at the same rate."""

    def measure(by: Clients, broker: brokers.Broker, topic: str) -> Readings:
        records = by.scaled(1_000_000)
        settle(3 * 1000 * records)
        real = getattr(by, client).produce(broker, topic, records, 1000)
        light = by.light.produce(broker, topic, records, 1000, rate=int(real.rate))
        return {"CPU s/GB": real.cpu_per_gb, "`logbus bench` ÷ that": light.cpu_per_gb / real.cpu_per_gb}

    return measure


def long_write(by: Clients, broker: brokers.Broker, topic: str) -> Readings:
    """Writes 10 GB, and reads some of it back. It shows the effect of `log.cache.bytes`."""
    records = by.scaled(10_000_000)
    settle(1000 * records)
    load = by.light.produce(broker, topic, records, 1000)
    return on_the_wire(load) | {
        "RSS MB": broker.rss() / 1e6,
        "bytes on disk per byte sent": machine.disk_bytes(broker.data, [topic]) / load.wire_bytes,
        "CPU s/GB read back": by.light.consume(broker, topic, records // 20).cpu_per_gb,
    }


def commit_an_offset(by: Clients, broker: brokers.Broker, topic: str) -> None:
    wide_cluster.create_offsets_topic(broker, topic, "readers")


def command_row(name: str) -> Row:
    """Returns a row in which each product runs its own tool, from start to exit."""
    native, kafka_named, tool_class = COMMANDS[name]

    def measure(by: Clients, broker: brokers.Broker, topic: str) -> Readings:
        def cost(program: list[str], words: str) -> Cost:
            command = [*program, *words.format(topic=topic).split(), "--bootstrap-server", broker.address]
            return median(cost_of(command) for _ in range(1 if broker.is_jvm else 5))

        if broker.is_jvm:
            # The heap is that of bin/kafka-run-class.sh.
            java = [*broker.tools.java("-Xmx256m"), f"org.apache.kafka.tools.{tool_class}"]
            own = named = cost(java, kafka_named.partition(" ")[2])
        else:
            own, named = cost([broker.tools.logbus], native), cost([broker.tools.logbus], kafka_named)
        return {"ms": own.seconds * 1e3, "CPU ms": own.cpu_seconds * 1e3, "by Kafka's name, ms": named.seconds * 1e3}

    title = f"`{' '.join(native.split()[:2])}`"
    return Row(f"command-{name}", title, measure, commit_an_offset, warms_up=False)


COST_ROWS = [
    *(Row(f"codec-{codec}", f"produce 100 B with {codec}", compressed(codec)) for codec in CODECS),
    *(Row(f"requests-{n}", f"one record per request, connections: {n}", single_records(n)) for n in (1, 10, 100)),
    Row("java-produce-1k", "Java produces 1 KB", java_produce(1000, 2_000_000)),
    Row("java-produce-100", "Java produces 100 B", java_produce(100, 8_000_000)),
    Row("java-consume-1k", "Java consumes 1 KB", java_consume(1000, 2_000_000), written(1000, 2_000_000)),
    Row("java-consume-100", "Java consumes 100 B", java_consume(100, 12_000_000), written(100, 12_000_000)),
    Row("light-beside-librdkafka", "librdkafka beside `logbus bench`", beside_light_client("librdkafka")),
    Row("light-beside-java", "Java beside `logbus bench`", beside_light_client("perf_tools")),
    Row("produce-10g", "produce 10 GB", long_write),
    *map(command_row, COMMANDS),
]
