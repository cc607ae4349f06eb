"""Under skewed producers: adds a broker, rebalances, and decommissions two, with a kill of the command in between.

The input of a broker is measured from the bytes that the producer sent to each partition, and the final assignment.
"""

import argparse
import json
import subprocess
import sys
import threading
import time
from collections import Counter
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, KafkaError, Message, Producer

from tests.harness import Cluster, isolate, wait_until

# The partitions of each topic, and the records per second of its busiest. The rates fall as 1 / sqrt(rank).
TOPICS = {"clicks": (18, 80), "orders": (12, 25), "audit": (6, 4)}
RECORD, DISK_SIZE, DISK_LIMIT = b"x" * 1000, 400_000_000, 0.85
CONFIGS = {"offsets.topic.replication.factor": "2", "min.insync.replicas": "1", "broker.heartbeat.interval.ms": "500"}


class Clients:
    """A producer and a consumer that run until the end."""

    def __init__(self, bootstrap: str) -> None:
        self.acknowledged: Counter[tuple[str, int]] = Counter()
        self.consumed: set[tuple[str | None, int | None, int | None]] = set()
        self.errors: list[KafkaError] = []
        self.is_producing = self.is_consuming = True
        self.started = time.monotonic()
        self.threads = [
            threading.Thread(target=run, args=[bootstrap], daemon=True) for run in (self._produce, self._consume)
        ]
        for thread in self.threads:
            thread.start()

    def _delivered(self, error: KafkaError | None, message: Message) -> None:
        if error:
            self.errors.append(error)
        else:
            self.acknowledged[message.topic() or "", message.partition() or 0] += 1

    def _produce(self, bootstrap: str) -> None:
        producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, "linger.ms": 100})
        rates = {(topic, n): top / (n + 1) ** 0.5 for topic, (count, top) in TOPICS.items() for n in range(count)}
        sent: Counter[tuple[str, int]] = Counter()
        while self.is_producing:
            for (topic, n), rate in rates.items():
                while sent[topic, n] < rate * (time.monotonic() - self.started):
                    producer.produce(topic, RECORD, partition=n, on_delivery=self._delivered)
                    sent[topic, n] += 1
            producer.poll(0)
            time.sleep(0.1)
        producer.flush()

    def _consume(self, bootstrap: str) -> None:
        consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "reader", "auto.offset.reset": "earliest"})
        consumer.subscribe(list(TOPICS))
        while self.is_consuming:
            for message in consumer.consume(1000, 0.2):
                if error := message.error():
                    self.errors.append(error)
                else:
                    self.consumed.add((message.topic(), message.partition(), message.offset()))
        consumer.close()

    def stop(self) -> None:
        self.is_producing = False
        self.threads[0].join()
        wait_until("every record is consumed", lambda: len(self.consumed) == self.acknowledged.total())
        self.is_consuming = False
        self.threads[1].join()


class Scenario:
    def __init__(self, cluster: Cluster, logbus: str) -> None:
        self.cluster, self.logbus = cluster, logbus
        self.problems: list[str] = []
        self.fullest = 0

    def command(self, words: str) -> list[str]:
        return [self.logbus, *words.split(), "-b", self.cluster.nodes[1].address]

    def run(self, words: str, *codes: int) -> str:
        done = subprocess.run(self.command(words), capture_output=True, text=True, check=False, timeout=600)
        if done.returncode not in (codes or (0,)):
            sys.exit(f"{words}: exit code {done.returncode}\n{done.stdout}{done.stderr}")
        return done.stdout

    def data(self, words: str, *codes: int) -> Any:
        return json.loads(self.run(f"{words} -o json", *codes))["data"]

    def check_balance(self, step: str, brokers: list[int], clients: Clients) -> None:
        topics, seconds = self.cluster.metadata().topics, time.monotonic() - clients.started
        rates = {at: count * len(RECORD) / seconds for at, count in clients.acknowledged.copy().items()}
        inputs = [sum(rate for (t, n), rate in rates.items() if broker in topics[t][n].replicas) for broker in brokers]
        worst = max(abs(rate * len(inputs) / sum(inputs) - 1) for rate in inputs)
        print(f"{step}: input {[round(rate / 1000) for rate in inputs]} kB/s, at most {worst:.0%} from the mean")
        self.problems += [f"unbalanced {step}"] * (worst > 0.15)
        for node in self.cluster.brokers:
            self.fullest = max(self.fullest, sum(file.stat().st_size for file in node.data_dir.glob("*[0-9]/*.log")))

    def report_estimate_error(self) -> None:
        """Compares the estimated traffic from producers with the counters of logbus brokers."""
        path = self.cluster.home / "snapshot.json"
        self.run(f"partitions reassign plan --balance --save-snapshot {path}", 0, 5)
        estimated: dict[int, float] = dict.fromkeys(self.cluster.nodes, 0.0)
        for partition in json.loads(path.read_text())["partitions"]:
            estimated[partition["leader"]] += partition["bytes_in_per_second"]
        loads = [load for load in self.data("brokers load")["brokers"] if not load["is_estimated"]]
        errors = [f"{estimated[load['broker_id']] / load['bytes_in_per_second'] - 1:+.1%}" for load in loads]
        print(f"error of the estimated input against each broker's counter: {errors or 'no counters'}")

    def play(self) -> None:
        for topic, (count, _) in TOPICS.items():
            assignment = ",".join(f"{n % 4 + 1}:{(n + 1 + n // 4 % 3) % 4 + 1}" for n in range(count))
            self.run(f"topics create {topic} --assignment {assignment}")
        clients, limits = Clients(self.cluster.nodes[1].address), f"--disk-size {DISK_SIZE} --execute"
        time.sleep(25)
        self.cluster.nodes[5].start()
        self.cluster.wait_until_ready()
        self.run(f"brokers rebalance --leaders --replicas {limits}")
        self.check_balance("after the rebalance", [1, 2, 3, 4, 5], clients)
        time.sleep(12)
        self.report_estimate_error()
        slow = self.command(f"brokers decommission 3 4 {limits} --throttle 200kB --moves-per-broker 1")
        with subprocess.Popen(slow, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as killed:
            wait_until("a move runs", lambda: self.data("partitions reassign status --keep-throttle")["partitions"])
            killed.kill()
        self.run(f"brokers decommission 3 4 {limits} --throttle 20MB", 5)
        self.check_balance("after the decommission", [1, 2, 5], clients)
        wait_until("no throttle is left", lambda: not any(self.data("brokers throttle").values()))
        for broker in (3, 4):
            self.cluster.nodes[broker].stop()
        wait_until("the brokers are fenced", lambda: len(self.cluster.metadata().brokers) == 3)
        self.run("brokers decommission 3 4 --execute")
        clients.stop()
        print(f"{clients.acknowledged.total()} records acknowledged and consumed, {len(clients.errors)} client errors")
        print(f"the fullest disk held {self.fullest / DISK_SIZE:.0%}")
        self.problems += [str(error) for error in clients.errors[:5]] + ["a full disk"] * (
            self.fullest > DISK_SIZE * DISK_LIMIT
        )


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--logbus", type=lambda path: str(Path(path).resolve()), required=True, help="the binary to test"
    )
    parser.add_argument("--kafka", metavar="RELEASE", help="run the cluster with this release of Apache Kafka")
    options = parser.parse_args()
    software = {"release": options.kafka} if options.kafka else {"logbus": options.logbus}
    with Cluster(nodes=5, controllers=1, configs=CONFIGS, **software) as cluster:
        isolate(cluster.home)
        cluster.nodes[5].stop()
        scenario = Scenario(cluster, options.logbus)
        wait_until("broker 5 is fenced", lambda: len(cluster.metadata().brokers) == 4)
        scenario.run("brokers decommission 5 --execute")
        scenario.play()
    print(f"FAILED: {scenario.problems}" if scenario.problems else "passed")
    return int(bool(scenario.problems))


if __name__ == "__main__":
    sys.exit(main())
