"""The Kafka-named tools that produce and consume."""

import json
import shlex

from tests.harness import SUPER_USER

from ..check import Check
from ..daemon import environment
from ..features import SHARE_GROUPS
from ..table import Access, row
from ..world import ORDERS_PER_PARTITION
from .kafka_admin_tools import profile

SCHEMAS = {
    "avro": '{"type": "record", "name": "Flight", "fields": [{"name": "origin", "type": "string"}]}',
    "json-schema": '{"type": "object", "properties": {"origin": {"type": "string"}}}',
    "protobuf": 'syntax = "proto3"; message Flight { string origin = 1; }',
}


@row("kafka-console-producer", access=Access.WRITE)
def kafka_console_producer(c: Check) -> None:
    topic = c.new_topic()
    c.run(f"kafka-console-producer --topic {topic}", stdin="a\nb\n")
    c.equal(c.oracle.values(topic), ["a", "b"])


@row("kafka-console-consumer", access=Access.WRITE)
def kafka_console_consumer(c: Check) -> None:
    consume = f"kafka-console-consumer --topic app-flights --group {c.new_name()} --from-beginning"
    output = c.run(f"{consume} --max-messages {len(c.world.flights)}").out
    c.equal(sorted(output.splitlines()), sorted(flight.value for flight in c.world.flights))


@row("kafka-console-producer", "kafka-console-consumer", access=Access.WRITE)
def flags_of_older_releases(c: Check) -> None:
    topic = c.new_topic()
    producer = f"--broker-list {c.bootstrap} --producer.config {c.config_file}"
    c.run(f"kafka-console-producer {producer} --topic {topic}", stdin="a\n", connect=False, warns=True)
    consumer = f"--bootstrap-server {c.bootstrap} --consumer.config {c.config_file} --group {topic} --from-beginning"
    consumer += " --formatter kafka.tools.DefaultMessageFormatter --property print.offset=true"
    output = c.run(f"kafka-console-consumer {consumer} --whitelist {topic} --max-messages 1", connect=False, warns=True)
    c.matches(output.out, "(?m)^Offset:0\ta$")


@row(*(f"kafka-{kind}-console-{side}" for kind in SCHEMAS for side in ("producer", "consumer")), access=Access.WRITE)
def console_tools_with_schemas(c: Check) -> None:
    """The daemon serves the Schema Registry, and stores the schemas in this cluster."""
    registry = f"--property schema.registry.url={c.world.daemon.url} --property basic.auth.credentials.source=USER_INFO"
    registry += f" --property basic.auth.user.info={SUPER_USER}:{SUPER_USER}"
    for kind, schema in SCHEMAS.items():
        topic = c.new_topic()
        produce = f"kafka-{kind}-console-producer --topic {topic} {registry}"
        c.run(f"{produce} --property value.schema={shlex.quote(schema)}", stdin='{"origin": "JFK"}\n')
        c.matches(c.oracle.values(topic)[0], "(?s)^\0.*JFK")
        consume = f"kafka-{kind}-console-consumer --topic {topic} --partition 0 --offset 0 --max-messages 1 {registry}"
        c.equal(c.run(consume).json_lines(), [{"origin": "JFK"}])


@row("kafka-producer-perf-test", access=Access.WRITE)
def kafka_producer_perf_test(c: Check) -> None:
    topic = c.new_topic()
    output = c.run(f"kafka-producer-perf-test --topic {topic} --num-records 50 --record-size 10 --throughput -1").out
    c.matches(output, "50 records sent")
    c.equal([len(value) for value in c.oracle.values(topic)], [10] * 50)


@row("kafka-consumer-perf-test", access=Access.WRITE)
def kafka_consumer_perf_test(c: Check) -> None:
    records = 2 * ORDERS_PER_PARTITION
    consume = f"kafka-consumer-perf-test --topic app-orders --group {c.new_name()} --num-records {records}"
    c.equal(c.json(consume)["records"], records)


@row("kafka-e2e-latency", access=Access.WRITE)
def kafka_e2e_latency(c: Check) -> None:
    topic = c.new_topic()
    c.equal(
        c.json(f"kafka-e2e-latency --topic {topic} --num-records 5 --producer-acks all --record-size 10")["records"], 5
    )
    c.equal(c.oracle.end_offsets(topic), [5])


@row("kafka-verifiable-producer", "kafka-verifiable-consumer", access=Access.WRITE)
def kafka_verifiable_clients(c: Check) -> None:
    topic, group = c.new_topic(), c.new_name()
    events = c.run(f"kafka-verifiable-producer --topic {topic} --max-messages 3").json_lines()
    c.equal([event["offset"] for event in events if event["name"] == "producer_send_success"], [0, 1, 2])
    c.equal(c.oracle.values(topic), ["0", "1", "2"])
    events = c.run(
        f"kafka-verifiable-consumer --topic {topic} --group-id {group} --max-messages 3 --verbose"
    ).json_lines()
    c.equal([event["value"] for event in events if event["name"] == "record_data"], ["0", "1", "2"])
    c.equal(c.oracle.committed(group, topic), [3])


@row("kafka-replica-verification")
def kafka_replica_verification(c: Check) -> None:
    """The tool runs until it is stopped. It fetches as a debugging consumer, which needs only Read on the topic."""
    words = ["kafka-replica-verification", "--broker-list", c.bootstrap, "--topics-include", "app-orders"]
    words += ["--report-interval-ms", "200", "--max-wait-ms", "100"]
    log = c.home / "verification.log"
    tool = c.cluster.processes.start([str(c.world.logbus), *words], log, environment(c.home) | profile(c))
    c.cleanup.callback(tool.kill)

    def check() -> None:
        c.calls.append((shlex.join(words), log.read_text()))
        c.matches(log.read_text(), "max lag is 0 for partition app-orders-. at offset 10 among 2 partitions")

    c.retry(check)


def share_group(c: Check) -> str:
    """Returns the name of a topic with two records, and of a share group that starts at the first."""
    name = c.new_topic(["a", "b"])
    if c.has(SHARE_GROUPS):
        c.oracle.set_config("group", name, "share.auto.offset.reset", "earliest")
        c.wait_for_brokers()
    return name


@row("kafka-console-share-consumer", access=Access.WRITE)
def kafka_console_share_consumer(c: Check) -> None:
    name = share_group(c)
    output = c.run(f"kafka-console-share-consumer --topic {name} --group {name} --max-messages 2", needs=SHARE_GROUPS)
    c.equal(output.out, "a\nb\n")
    c.holds(name in c.run("kafka-share-groups --list").out.split(), "the group to be listed")
    c.retry(
        lambda: c.matches(c.run(f"kafka-share-groups --describe --group {name}").out, rf"{name} +{name} +0 +\d+ +0\b")
    )


@row("kafka-share-consumer-perf-test", access=Access.WRITE)
def kafka_share_consumer_perf_test(c: Check) -> None:
    name = share_group(c)
    consume = f"kafka-share-consumer-perf-test --topic {name} --group {name} --num-records 2 --timeout 30000"
    c.equal(c.json(consume, needs=SHARE_GROUPS)["records"], 2)


@row("kafka-verifiable-share-consumer", access=Access.WRITE)
def kafka_verifiable_share_consumer(c: Check) -> None:
    name = share_group(c)
    consume = f"kafka-verifiable-share-consumer --topic {name} --group-id {name} --max-messages 2 --verbose"
    events = [json.loads(line) for line in c.run(consume, needs=SHARE_GROUPS).out.splitlines()]
    c.equal([event["value"] for event in events if event["name"] == "record_data"], ["a", "b"])
