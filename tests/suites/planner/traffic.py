"""Compares the planner's estimate of each topic's traffic with the counters of logbus brokers.

Each kind of topic is alone on a broker of its own, because a broker counts the bytes of all its topics together.
"""

import argparse
import json
import subprocess
import sys
import threading
import time
from pathlib import Path

from confluent_kafka import Producer

from tests.harness import LogbusCluster, isolate, run

MAX_ERROR = 0.25
RECORDS_PER_SECOND, RECORD, KEYS = 200, b"x" * 1000, 20
SEGMENTS = ["segment.ms=2000"]
TOPICS = {
    "plain": [],
    "compacted": ["cleanup.policy=compact", "min.cleanable.dirty.ratio=0.01", *SEGMENTS],
    "transactional": [],
    "tiered": ["remote.storage.enable=true", "local.retention.ms=1000", *SEGMENTS],
}
CONFIGS = {
    "log.cleaner.backoff.ms": "500",
    "log.retention.check.interval.ms": "500",
    "log.initial.task.delay.ms": "0",
    "remote.log.storage.system.enable": "true",
    "remote.log.manager.task.interval.ms": "500",
}


def produce(bootstrap: str, topic: str, stop: threading.Event) -> None:
    """Writes at a steady rate. A transaction has only two records, so that a third of the offsets are markers."""
    is_transactional = topic == "transactional"
    producer = Producer({"bootstrap.servers": bootstrap} | ({"transactional.id": topic} if is_transactional else {}))
    if is_transactional:
        producer.init_transactions()
    started, sent = time.monotonic(), 0
    while not stop.wait(max(0, started + sent / (20 if is_transactional else RECORDS_PER_SECOND) - time.monotonic())):
        if is_transactional:
            producer.begin_transaction()
        for number in (sent, sent + 1):
            producer.produce(topic, RECORD * (10 if is_transactional else 1), str(number % KEYS).encode())
        sent += 2
        if is_transactional:
            producer.commit_transaction()
    producer.flush()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--logbus", type=lambda path: str(Path(path).resolve()), required=True, help="the binary to test"
    )
    logbus, stop = parser.parse_args().logbus, threading.Event()
    cluster = LogbusCluster(logbus, nodes=len(TOPICS), controllers=1, configs=CONFIGS)
    (cluster.home / "bucket").mkdir()
    for node in cluster.brokers:
        node.configs["logbus.remote.storage.url"] = (cluster.home / "bucket").as_uri()
    with cluster:
        isolate(cluster.home)
        connection, snapshot = ["-b", cluster.bootstrap], cluster.home / "snapshot.json"
        for broker, (topic, configs) in enumerate(TOPICS.items(), 1):
            options = [f"--config={config}" for config in configs]
            run(logbus, "topics", "create", topic, "--assignment", f"{broker},{broker}", *options, *connection)
        threads = [threading.Thread(target=produce, args=[cluster.bootstrap, topic, stop]) for topic in TOPICS]
        for thread in threads:
            thread.start()
        try:
            time.sleep(40)
            loads = json.loads(run(logbus, "brokers", "load", "-o", "json", *connection))["data"]["brokers"]
            plan = ["partitions", "reassign", "plan", "--balance"]
            subprocess.run([logbus, *plan, "--save-snapshot", snapshot, *connection], capture_output=True, check=False)
        finally:
            stop.set()
            for thread in threads:
                thread.join()
        partitions, errors = json.loads(snapshot.read_text())["partitions"], []
    for topic, load in zip(TOPICS, loads, strict=True):
        own = [partition for partition in partitions if partition["topic"] == topic]
        estimate, counted = sum(partition["bytes_in_per_second"] for partition in own), load["bytes_in_per_second"]
        errors.append(estimate / counted - 1)
        stored = sum(partition["replicas"][0]["bytes"] for partition in own)
        print(
            f"{topic}: {estimate / 1000:.0f} kB/s estimated, {counted / 1000:.0f} counted ({errors[-1]:+.0%}),", end=" "
        )
        print(f"{stored / 1e6:.1f} MB on the broker's disk")
    return int(max(map(abs, errors)) > MAX_ERROR)


if __name__ == "__main__":
    sys.exit(main())
