"""Compares the cost of TLS on one node of logbus and of Apache Kafka, which are loaded alternately.

    benches/run tls [--pairs 6] [--seconds 4] [--idle 5000]

Both get the same librdkafka client, certificate, cipher suite and batches. Run `make setup release` first.
Handshakes and three nodes with TLS are rows of `pairs`.
"""

import argparse
import json
import statistics
import sys
import tempfile
import time

from benches.compare.support import brokers, handshakes
from benches.compare.support.deployments import CA_FILE, TlsKafka, TlsLogbus
from benches.compare.support.paired import interval
from tests.harness.paths import KAFKA_JARS

VALUE = b"x" * 1_000
Figures = dict[str, float]
Node = brokers.Broker


def client(node: Node) -> dict[str, str]:
    return {"bootstrap.servers": node.client_address, "security.protocol": "ssl", "ssl.ca.location": CA_FILE}


def produce(node: Node, topic: str, seconds: float) -> tuple[int, Figures]:
    """Writes as fast as it goes; how many records, and what a GB of them cost the broker."""
    from confluent_kafka import Producer

    producer = Producer(client(node) | {"acks": "1", "linger.ms": "5", "batch.size": "1000000"})
    before, began, sent = node.cpu(), time.monotonic(), 0
    while time.monotonic() - began < seconds:
        for _ in range(200):
            try:
                producer.produce(topic, VALUE, partition=0)
                sent += 1
            except BufferError:
                producer.poll(0.002)
        producer.poll(0)
    producer.flush()
    took, cpu, size = time.monotonic() - began, node.cpu() - before, sent * len(VALUE)
    return sent, {"in: CPU s/GB": cpu / size * 1e9, "in: MB/s": size / took / 1e6}


def consume(node: Node, topic: str, records: int) -> Figures:
    """Reads them all."""
    from confluent_kafka import Consumer, TopicPartition

    consumer = Consumer(client(node) | {"group.id": "bench", "queued.min.messages": "1000000"})
    before, began, seen = node.cpu(), time.monotonic(), 0
    consumer.assign([TopicPartition(topic, 0, 0)])
    while seen < records:
        seen += sum(1 for message in consumer.consume(10_000, 1.0) if message.error() is None)
    took, cpu, size = time.monotonic() - began, node.cpu() - before, seen * len(VALUE)
    consumer.close()
    return {"out: CPU s/GB": cpu / size * 1e9, "out: MB/s": size / took / 1e6}


def idle(node: Node, count: int) -> float:
    """KiB of the broker's memory that a connection takes while it does nothing."""
    context = handshakes.context()
    warm = [handshakes.connect(context, node.client_address) for _ in range(50)]
    before = node.rss()
    held = [handshakes.connect(context, node.client_address) for _ in range(count)]
    time.sleep(1)
    each = (node.rss() - before) / count / 1024
    for stream in warm + held:
        stream.close()
    return each


def turn(node: Node, number: int, seconds: float) -> Figures:
    topic = f"load{number}"
    node.create(topic)
    records, figures = produce(node, topic, seconds)
    figures |= consume(node, topic, records)
    node.delete(topic)
    return figures


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--pairs", type=int, default=6)
    parser.add_argument("--seconds", type=float, default=4, help="how long a load lasts")
    parser.add_argument("--idle", type=int, default=5_000, help="idle connections to hold")
    parser.add_argument("--logbus", default=brokers.RELEASE_BINARY, help="the binary")
    parser.add_argument("--jars", default=KAFKA_JARS, help="Apache Kafka's")
    given = parser.parse_args()
    tools = brokers.Tools(given.logbus, given.jars)
    with (
        tempfile.TemporaryDirectory(prefix="tls-") as a,
        tempfile.TemporaryDirectory(prefix="tls-") as b,
        TlsLogbus(tools, a) as logbus,
        TlsKafka(tools, b) as kafka,
    ):
        nodes: list[Node] = [logbus, kafka]
        memory = {node.name: round(idle(node, given.idle), 1) for node in nodes}
        read: dict[str, list[Figures]] = {node.name: [] for node in nodes}
        for pair in range(given.pairs + 1):
            for node in nodes if pair % 2 == 0 else nodes[::-1]:
                figures = turn(node, pair, given.seconds)
                # The first pair warms both up.
                if pair > 0:
                    read[node.name].append(figures)
                    print(node.name, json.dumps({k: round(v, 3) for k, v in figures.items()}), file=sys.stderr)
    print("| figure | logbus | Kafka | logbus ÷ Kafka | 95 % |\n|---|---|---|---|---|")
    for name in read["logbus"][0]:
        ours, theirs = ([figures[name] for figures in read[side]] for side in ("logbus", "kafka"))
        ratios = [a / b for a, b in zip(ours, theirs, strict=True)]
        low, high = interval(ratios)
        middles = f"{statistics.median(ours):.3g} | {statistics.median(theirs):.3g} | {statistics.median(ratios):.2f}"
        print(f"| {name} | {middles} | {low:.2f}–{high:.2f} |")
    print(f"| idle connection, KiB | {memory['logbus']} | {memory['kafka']} | | |")
    return 0
