"""Writes transactions with librdkafka, and remembers what the brokers acknowledged."""

import time
import zlib

from confluent_kafka import KafkaError, Message, Producer

from tests.harness import Cluster
from tests.suites.tiering.raw_client import TIMEOUT_S, Failed
from tests.suites.tiering.readers import Record

BATCH_BYTES = 100_000
PADDING = "-" * 10_000


def now_ms() -> int:
    return time.time_ns() // 1_000_000


class Writer:
    """A transactional producer. `committed` has records, and `aborted` has the records of each aborted transaction."""

    def __init__(self, cluster: Cluster, topic: str, partitions: int, name: str) -> None:
        self.topic, self.partitions = topic, partitions
        self.committed: list[Record] = []
        self.aborted: list[list[Record]] = []
        self._acknowledged: list[Record] = []
        self._errors: list[KafkaError] = []
        self._is_open = False
        configs = {"transactional.id": name, "transaction.timeout.ms": 900_000, "batch.size": BATCH_BYTES}
        self._producer = Producer({**cluster.librdkafka_config(), **configs, "log_level": 0})
        self._producer.init_transactions(TIMEOUT_S)

    def send(self, key: str, value: str, partition: int | None = None) -> None:
        if not self._is_open:
            self._producer.begin_transaction()
            self._is_open = True
        chosen, timestamp = zlib.crc32(key.encode()) % self.partitions if partition is None else partition, now_ms()

        def delivered(error: KafkaError | None, message: Message) -> None:
            if error:
                self._errors.append(error)
            else:
                self._acknowledged.append(Record(chosen, message.offset() or 0, timestamp, key, value))

        self._producer.produce(self.topic, value, key, partition=chosen, timestamp=timestamp, on_delivery=delivered)

    def pad(self, size: int) -> None:
        """Writes at least `size` bytes to every partition, and waits until they are acknowledged."""
        for partition in range(self.partitions):
            for _ in range(size // len(PADDING) + 1):
                self.send("padding", PADDING, partition)
        self.flush()

    def flush(self) -> None:
        if (unsent := self._producer.flush(TIMEOUT_S)) or self._errors:
            raise Failed(f"{unsent} records are not acknowledged, and {len(self._errors)} failed: {self._errors[:1]}")

    def commit(self) -> None:
        self.flush()
        self._producer.commit_transaction(TIMEOUT_S)
        self.committed += self._end()

    def abort(self) -> None:
        self.flush()
        self._producer.abort_transaction(TIMEOUT_S)
        self.aborted.append(self._end())

    def _end(self) -> list[Record]:
        records, self._acknowledged, self._is_open = self._acknowledged, [], False
        return records
