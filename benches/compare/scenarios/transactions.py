"""What transactions cost, on logbus and on Apache Kafka: both stand side by side and are loaded in turn.

    benches/run transactions [--rounds 5] [--seconds 10] [--baseline OLD]

A round writes records of 1 KB as fast as it goes, without transactions and in transactions of 100 ms, to each broker;
idempotent, acks=all, by librdkafka. Commits are timed at a rate that both can keep, 20 MB/s, and after their records are
acknowledged: it is the coordinator's work and the markers'. Prints every round's figures and their medians as JSON. Nothing else should run meanwhile. `make setup release` has what it needs.
"""

import argparse
import json
import os
import statistics
import sys
import tempfile
import time

from benches.compare.support import brokers
from tests.harness.paths import KAFKA_JARS

VALUE = b"x" * 1_000
TRANSACTION_SECONDS = 0.1
# Records of a transaction whose commit is timed.
PACED = 2_000
# Loads of each kind whose rates are compared.
PAIRS = 5


def load(address: str, topic: str, seconds: float, transactional: bool, most: int = sys.maxsize) -> dict[str, float]:
    """Writes as fast as it goes, but no more than `most` a tenth of a second; the rate, and how long the commits took."""
    from confluent_kafka import Producer

    settings = {"bootstrap.servers": address, "enable.idempotence": True, "linger.ms": 5, "batch.size": 1_000_000}
    if transactional:
        settings["transactional.id"] = f"load-{topic}"
    producer = Producer(settings)
    if transactional:
        producer.init_transactions()
    began, sent = time.monotonic(), 0
    commits: list[float] = []
    while (now := time.monotonic()) - began < seconds:
        if transactional:
            producer.begin_transaction()
        full = sent + most
        while time.monotonic() - now < TRANSACTION_SECONDS:
            for _ in range(min(100, full - sent)):
                try:
                    producer.produce(topic, VALUE)
                except BufferError:
                    producer.poll(0.001)
                else:
                    sent += 1
            producer.poll(0.001 if sent == full else 0)
        if transactional:
            producer.flush()
            asked = time.monotonic()
            producer.commit_transaction()
            commits.append((time.monotonic() - asked) * 1_000)
    producer.flush()
    figures = {"records/s": sent / (time.monotonic() - began)}
    if commits:
        commits.sort()
        figures |= {"commit p50, ms": statistics.median(commits), "commit p99, ms": commits[len(commits) * 99 // 100]}
    return {name: round(value, 2) for name, value in figures.items()}


def short_transactions(address: str, topic: str, seconds: float) -> float:
    """Returns the rate at which one producer commits transactions of one record."""
    from confluent_kafka import Producer

    settings = {"bootstrap.servers": address, "transactional.id": f"short-{topic}", "linger.ms": 0}
    producer = Producer(settings | {"retry.backoff.ms": 1})
    producer.init_transactions()
    producer.list_topics(topic)

    began = time.monotonic()
    committed = 0
    while time.monotonic() - began < seconds:
        producer.begin_transaction()
        producer.produce(topic, VALUE)
        producer.commit_transaction()
        committed += 1
    return committed / (time.monotonic() - began)


def share_of_plain(node: brokers.Broker, topic: str, seconds: float) -> tuple[float, float]:
    """The rate in transactions, and its share of the rate without, from loads that follow each other at once."""
    rates, shares = [], []
    for pair in range(PAIRS):
        read = {kind: load(node.address, topic, seconds, kind)["records/s"] for kind in (pair % 2 == 0, pair % 2 == 1)}
        rates.append(read[True])
        shares.append(read[True] / read[False])
    return statistics.median(rates), statistics.median(shares)


def one_round(nodes: list[brokers.Broker], number: int, seconds: float) -> dict[str, float]:
    """Each broker's figures, and logbus' commits beside its peer's."""
    read: dict[str, dict[str, float]] = {}
    for node in nodes[number % 2 :] + nodes[: number % 2]:
        topic = f"load{number}"
        node.create(topic, 6)
        rate, share = share_of_plain(node, topic, seconds / PAIRS)
        read[node.name] = load(node.address, topic, seconds, True, PACED)
        read[node.name] |= {"records/s": rate, "of the plain rate": share}
        read[node.name]["short transactions/s"] = short_transactions(node.address, topic, seconds / PAIRS)
        node.delete(topic)
    figures = {f"{node}: {name}": round(value, 3) for node, told in read.items() for name, value in told.items()}
    peer = nodes[1].name
    for name in ("records/s", "short transactions/s", "commit p50, ms", "commit p99, ms"):
        figures[f"{name.split(',')[0]}, logbus / {peer}"] = round(read["logbus"][name] / read[peer][name], 3)
    return figures


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=10, help="how long each kind of load lasts")
    parser.add_argument("--logbus", default=brokers.RELEASE_BINARY, help="the binary")
    parser.add_argument("--jars", default=KAFKA_JARS, help="Apache Kafka's")
    parser.add_argument("--baseline", help="another logbus binary, which takes the place of Apache Kafka")
    given = parser.parse_args()
    tools = brokers.Tools(given.logbus, given.jars)
    peer_kind = brokers.Logbus if given.baseline else brokers.Kafka
    peer_tools = brokers.Tools(given.baseline or given.logbus, given.jars)
    with (
        tempfile.TemporaryDirectory(prefix="transactions-") as directory,
        brokers.Logbus(tools, os.path.join(directory, "logbus")) as logbus,
        peer_kind(peer_tools, os.path.join(directory, "peer")) as peer,
    ):
        if given.baseline:
            peer.name = "baseline"
        nodes: list[brokers.Broker] = [logbus, peer]
        for node in nodes:
            node.create("warm", 6)
            load(node.address, "warm", given.seconds, True)
        rounds = []
        for number in range(given.rounds):
            rounds.append(one_round(nodes, number, given.seconds))
            print(rounds[-1], file=sys.stderr, flush=True)
    medians = {name: statistics.median(one[name] for one in rounds) for name in rounds[0]}
    print(json.dumps({"rounds": rounds, "medians": medians}, indent=2))
    return 0
