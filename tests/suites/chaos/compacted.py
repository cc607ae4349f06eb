"""A compacted topic under load. Its writer knows the value that each key must have at the end."""

from __future__ import annotations

import contextlib
import itertools
import random
import threading
from typing import TYPE_CHECKING

from confluent_kafka import KafkaError, KafkaException, Message, Producer
from confluent_kafka.admin import NewTopic

from tests.harness.waits import holds_within
from tests.suites.chaos.histories import wire
from tests.suites.chaos.segments import Record

if TYPE_CHECKING:
    from tests.suites.chaos.cluster_view import Cluster

TOPIC = "table"
PARTITIONS = 4
CONFIG = {
    "cleanup.policy": "compact",
    "segment.ms": "1000",
    "min.cleanable.dirty.ratio": "0.01",
    "file.delete.delay.ms": "1000",
}
ROUND_SECONDS = 0.2
END_SECONDS = 120


class CompactedTopic:
    """Keeps overwriting a few keys, and writes others that stay for good or get a tombstone much later."""

    def __init__(self, cluster: Cluster, seed: int, cleans_tombstones: bool, is_broker_unsynced: bool) -> None:
        self.cluster = cluster
        self.acked = 0
        self.problems: list[str] = []
        self._tables: list[dict[bytes, bytes]] = [{} for _ in range(PARTITIONS)]
        self._dice = random.Random(f"{seed}-{TOPIC}")
        self._stopped, self._abandoned = threading.Event(), threading.Event()
        config = {**CONFIG, "min.insync.replicas": str(min(2, cluster.replicas))}
        if cleans_tombstones:
            config["delete.retention.ms"] = "1000"
        if is_broker_unsynced:
            # The check allows no loss, not even in a power cut of all nodes.
            config["flush.messages"] = "1"
        topic = NewTopic(TOPIC, PARTITIONS, cluster.replicas, config=config)
        cluster.admin.create_topics([topic], request_timeout=30)[TOPIC].result()
        self._writer = threading.Thread(target=self._write, daemon=True)
        self._writer.start()

    def stop(self) -> None:
        """Waits until every write is acknowledged."""
        self._stopped.set()
        if not holds_within(lambda: not self._writer.is_alive(), END_SECONDS):
            self.problems.append(f"the last writes to {TOPIC} are not acknowledged")

    def close(self) -> None:
        self._stopped.set()
        self._abandoned.set()
        self._writer.join()

    def check(self, cluster: Cluster) -> tuple[int, list[str]]:
        """Reads the topic from its leaders. Returns the number of records, and the differences from what was written."""
        count, problems = 0, []
        for index, expected in enumerate(self._tables):
            if (records := _read(cluster, index)) is None:
                problems.append(f"{TOPIC}-{index} cannot be read to its end")
                continue
            count += len(records)
            found = {key: value for key, value in {r.key: r.value for r in records}.items() if key and value}
            for what, keys in {
                "has deleted keys": found.keys() - expected.keys(),
                "lacks keys": expected.keys() - found.keys(),
                "has old values of keys": {key for key in found.keys() & expected if found[key] != expected[key]},
            }.items():
                if keys:
                    problems.append(f"{TOPIC}-{index} {what}: {len(keys)}, such as {sorted(keys)[:3]}")
        return count, problems

    def _write(self) -> None:
        def delivered(error: KafkaError | None, _: Message) -> None:
            if error:
                self.problems.append(f"a write to {TOPIC} failed: {error}")
            else:
                self.acked += 1

        # Without a timeout, every write is acknowledged in the end, and in order.
        producer = Producer({**self.cluster.producer_config, "message.timeout.ms": 0})
        try:
            for number in itertools.count():
                index = number % PARTITIONS
                for key, value in self._changes(self._tables[index], number):
                    producer.produce(TOPIC, value, key, partition=index, on_delivery=delivered)
                while producer.flush(1) and not self._abandoned.is_set():
                    pass
                if self._stopped.wait(ROUND_SECONDS):
                    break
        except KafkaException as error:
            self.problems.append(f"the writer of {TOPIC} gave up: {error}")
        producer.purge()

    def _changes(self, table: dict[bytes, bytes], number: int) -> list[wire.Pair]:
        value = (b"%d:" % number).ljust(200, b".")
        written = {key: value for key in (b"hot-%d" % self._dice.randrange(5), b"a-%d" % number, b"b-%d" % number)}
        deleted = [self._dice.choice(sorted(table))] if table else []
        for key in deleted:
            del table[key]
        table.update(written)
        return [*((key, None) for key in deleted), *written.items()]


def _read(cluster: Cluster, index: int) -> list[Record] | None:
    records: list[Record] = []
    position = 0

    def reaches_end() -> bool:
        nonlocal position
        with contextlib.suppress(OSError, KeyError, wire.Refused):
            if (leader := cluster.states()[TOPIC, index].leader) > 0:
                fetched = wire.fetch(leader, (TOPIC, index), position)
                records.extend(fetched.records)
                position = fetched.next
                return position >= max(fetched.high_watermark, wire.log_end(leader, (TOPIC, index)))
        return False

    return records if holds_within(reaches_end, END_SECONDS, pause=0.02) else None
