"""Compares `logbus lag GROUP` and `logbus health` with Apache Kafka's `kafka-consumer-groups --describe`, on Apache Kafka.

    benches/run lag        about four minutes

One group commits every five seconds. Then 200 groups on 2,400 partitions join it, of which 20 hang, 10 stop and 10 fall
behind. Each command also runs as a principal that may not read `__consumer_offsets`. Each figure is the median of the
rounds, from process start to exit. The figures are JSON on stdout. The exit code is 1 if `lag` takes more than a fifth of
the time of Kafka's tool, or `health` more than half of it, or more than two seconds during the incident.
"""

import argparse
import json
import os
import statistics
import subprocess
import threading
import time
from collections.abc import Callable
from typing import Any

from confluent_kafka import Consumer, Producer, TopicPartition

from benches.compare.support import brokers
from tests.harness import Cluster

PARTITIONS, COMMIT_SECONDS = 12, 5
GROUPS, HUNG, STOPPED, SLOW = 200, range(1, 21), range(21, 31), range(31, 41)
MAX_LAG_SHARE, MAX_HEALTH_SHARE, MAX_INCIDENT_SECONDS = 0.2, 0.5, 2


def assign_paused(consumer: Consumer, partitions: list[TopicPartition]) -> None:
    consumer.assign(partitions)
    consumer.pause(partitions)


class Traffic:
    """Produces a record a second to each partition of topic `gN`, and commits it for the member of group `gN`."""

    def __init__(self, config: dict[str, Any]) -> None:
        self._config, self._producer = config, Producer(config)
        self._consumers: dict[int, Consumer] = {}
        self._offsets: dict[int, list[int]] = {}
        self._lock, self._has_incident = threading.Lock(), False
        threading.Thread(target=self._run, daemon=True).start()

    def add(self, number: int) -> None:
        consumer = Consumer(self._config | {"group.id": f"g{number}", "enable.auto.commit": False})
        consumer.subscribe([f"g{number}"], on_assign=assign_paused)
        with self._lock:
            self._consumers[number], self._offsets[number] = consumer, [0, 0]

    def start_incident(self) -> None:
        with self._lock:
            self._has_incident = True
            stopped = [self._consumers.pop(number) for number in STOPPED]
        for consumer in stopped:
            consumer.close()

    def _run(self) -> None:
        second = 0
        while True:
            time.sleep(1 - time.time() % 1)
            second += 1
            with self._lock:
                for number in self._offsets:
                    self._step(number, second)
            self._producer.flush(10)

    def _step(self, number: int, second: int) -> None:
        offsets, consumer = self._offsets[number], self._consumers.get(number)
        if consumer is not None:
            consumer.poll(0)
            is_due = (second + number) % COMMIT_SECONDS == 0 and not (self._has_incident and number in HUNG)
            if is_due and consumer.assignment():
                offsets[1] = offsets[1] + 2 if self._has_incident and number in SLOW else offsets[0]
                consumer.commit(offsets=[TopicPartition(f"g{number}", p, offsets[1]) for p in range(PARTITIONS)])
        for partition in range(PARTITIONS):
            self._producer.produce(f"g{number}", b"x", partition=partition)
        offsets[0] += 1


def timed(commands: dict[str, Callable[[], object]], rounds: int) -> dict[str, float]:
    def seconds(command: Callable[[], object]) -> float:
        # The commands meet every phase of the commit interval.
        time.sleep(0.3)
        started = time.monotonic()
        command()
        return time.monotonic() - started

    # The first round warms up the broker and the page cache.
    results = [{name: seconds(command) for name, command in commands.items()} for _ in range(rounds + 1)][1:]
    return {name: round(statistics.median(result[name] for result in results), 3) for name in commands}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--logbus", default=brokers.RELEASE_BINARY, type=os.path.abspath, metavar="BIN")
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    with Cluster(nodes=1, users=["monitor"], cheap=False, configs={"offsets.topic.num.partitions": "50"}) as cluster:

        def logbus(*words: str, user: str = "admin", codes: tuple[int, ...] = (0,)) -> str:
            connection = ["-b", cluster.bootstrap, "--command-config", str(cluster.client_file(user))]
            done = subprocess.run([options.logbus, *words, *connection], capture_output=True, text=True, check=False)
            if done.returncode not in codes:
                raise RuntimeError(f"{words} exited with {done.returncode}: {done.stdout}{done.stderr}")
            return done.stdout

        def commands(group: str, codes: tuple[int, ...]) -> dict[str, Callable[[], object]]:
            health = ["health", "--p99", "10s", "--disk", "100"]
            return {
                "kafka": lambda: cluster.tool("kafka-consumer-groups", "--describe", "--group", group),
                "lag": lambda: logbus("lag", group),
                "health": lambda: logbus(*health, codes=codes),
                "lag without the ACL": lambda: logbus("lag", group, user="monitor"),
                "health without the ACL": lambda: logbus(*health, user="monitor", codes=(0, *codes)),
            }

        for resource in (["--cluster"], ["--topic", "*"], ["--group", "*"], ["--transactional-id", "*"]):
            logbus("acls", "add", "--allow", "User:monitor", *resource)
        logbus("acls", "add", "--deny", "User:monitor", "--operation", "read", "--topic", "__consumer_offsets")
        traffic = Traffic(cluster.librdkafka_config() | {"log_level": 0})
        logbus("topics", "create", "g0", "-p", str(PARTITIONS))
        traffic.add(0)
        time.sleep(5 * COMMIT_SECONDS)
        healthy = timed(commands("g0", (0,)), options.rounds)
        logbus("topics", "create", *(f"g{n}" for n in range(1, GROUPS)), "-p", str(PARTITIONS), "--timeout", "2m")
        for number in range(1, GROUPS):
            traffic.add(number)
        time.sleep(9 * COMMIT_SECONDS)
        traffic.start_incident()
        time.sleep(8 * COMMIT_SECONDS)
        incident = timed(commands(f"g{HUNG[0]}", (5,)), options.rounds)
        conditions = [row["condition"] for row in json.loads(logbus("lag", "-o", "json"))["data"]]
    counts = {name: conditions.count(name) for name in sorted(set(conditions))}
    print(json.dumps({"one healthy group": healthy, "incident": incident, "conditions": counts}, indent=2))
    is_quick = healthy["lag"] <= MAX_LAG_SHARE * healthy["kafka"] and healthy["health"] <= MAX_HEALTH_SHARE * healthy["kafka"]
    return int(not is_quick or incident["health"] > MAX_INCIDENT_SECONDS)
