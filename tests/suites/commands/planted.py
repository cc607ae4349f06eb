"""Plants topics with awkward records, and reads topics and groups back with librdkafka."""

import json
import re
import time
from collections.abc import Iterable, Sequence
from contextlib import suppress
from enum import Enum, Flag, auto
from itertools import count
from random import Random
from typing import Any, NamedTuple

import confluent_kafka as ck

from tests.harness import Cluster
from tests.suites.versions.oracle import TIMEOUT_S, Oracle, results, retried, wait_until

PARTITIONS = 3
HOUR_MS = 3_600_000
DAY_MS = 24 * HOUR_MS
# Each value has a name that is unique in the run, and that every output format shows unchanged.
NAME = re.compile(rb"rec\d{7}x")
KEYS = [f"key-{number}" for number in range(12)]
COLORS = ("red", "blue")
# No record is deleted while the run lasts, and the open transaction stays open.
CONFIGS = {
    "transaction.max.timeout.ms": "86400000",
    "log.retention.check.interval.ms": "86400000",
    "log.initial.task.delay.ms": "86400000",
}


class Trait(Flag):
    ABORTED = auto()
    OPEN = auto()
    SHUFFLED = auto()
    OLD = auto()
    TRIMMED = auto()
    # Larger than a fetch and the buffers of a command, so that a held pipe stops the command halfway.
    BULK = auto()


SOURCES = {
    "plain": Trait(0),
    "aborted": Trait.ABORTED,
    "open": Trait.OPEN,
    "shuffled": Trait.SHUFFLED,
    "old": Trait.OLD,
    "trimmed": Trait.TRIMMED,
    "mixed": Trait.ABORTED | Trait.SHUFFLED | Trait.TRIMMED,
    "bulk": Trait.BULK,
}


class Fate(Enum):
    COMMITTED = auto()
    # Committed, but behind an open transaction.
    HELD_BACK = auto()
    ABORTED = auto()
    OPEN = auto()
    DELETED = auto()


class Entry(NamedTuple):
    name: str
    key: str | None
    value: str | None
    timestamp_ms: int
    partition: int = -1
    offset: int = -1
    amount: int = 0
    color: str = ""
    fate: Fate = Fate.COMMITTED


class Source(NamedTuple):
    topic: str
    traits: Trait
    entries: list[Entry]


def names_in(output: bytes) -> list[str]:
    """Returns the records that an output shows. A line without its end does not count."""
    return [name.decode() for name in NAME.findall(output[: output.rfind(b"\n") + 1])]


def now_ms() -> int:
    return time.time_ns() // 10**6


class Witness:
    """The independent client. A planted record has the offset that the broker has acknowledged."""

    def __init__(self, cluster: Cluster, seed: int) -> None:
        self.oracle, self._seed, self._numbers = Oracle(cluster), seed, count()
        self._sources: dict[str, Source] = {}
        self._open: list[ck.Producer] = []
        config = self.oracle.config() | {"allow.auto.create.topics": False}
        self._producer = ck.Producer(config | {"enable.idempotence": True})
        reading = {"group.id": "witness", "enable.auto.commit": False, "enable.partition.eof": True}
        self._consumer = ck.Consumer(config | reading | {"fetch.wait.max.ms": 10, "isolation.level": "read_committed"})

    def close(self) -> None:
        self._consumer.close()
        for producer in self._open:
            with suppress(ck.KafkaException):
                producer.abort_transaction(TIMEOUT_S)

    def invent(self, amount: int, rng: Random, *, age_ms: int = 0, padding: int = 0) -> list[Entry]:
        """Returns new records, whose timestamps are whole seconds and rise through six hours."""
        entries, first_s = [], (now_ms() - age_ms - 7 * HOUR_MS) // 1000
        for index in range(amount):
            name, price = f"rec{next(self._numbers):07}x", rng.randrange(100)
            value = json.dumps({"id": name, "amount": price, "pad": "p" * padding}, separators=(",", ":"))
            timestamp_ms = (first_s + index * 6 * 3600 // amount) * 1000
            entries.append(Entry(name, rng.choice(KEYS), value, timestamp_ms, amount=price, color=rng.choice(COLORS)))
        return entries

    def source(self, topic: str) -> Source:
        """Returns one of `SOURCES`, which it plants on first use."""
        if topic not in self._sources:
            self._sources[topic] = Source(topic, SOURCES[topic], self._plant(topic, SOURCES[topic]))
        return self._sources[topic]

    def create(self, topic: str, configs: dict[str, str] | None = None) -> None:
        self.oracle.create_topic(topic, [[1]] * PARTITIONS, configs)

    def write(self, topic: str, entries: Sequence[Entry], producer: ck.Producer | None = None) -> list[Entry]:
        """Returns the records with their positions. librdkafka's partitioner places those without a partition."""
        producer = self._producer if producer is None else producer
        producer.list_topics(topic, TIMEOUT_S)
        reports: dict[bytes | None, Any] = {}
        for entry in entries:
            producer.produce(
                topic,
                entry.value,
                entry.key,
                entry.partition,
                on_delivery=lambda _, message: reports.update({message.value(): message}),
                timestamp=entry.timestamp_ms,
                headers=[("color", entry.color)],
            )
        if producer.flush(TIMEOUT_S) or any(report.error() for report in reports.values()):
            raise RuntimeError(f"cannot produce to {topic}")

        placed = ((entry, reports[str(entry.value).encode()]) for entry in entries)
        return [entry._replace(partition=at.partition(), offset=at.offset()) for entry, at in placed]

    def exists(self, topic: str) -> bool:
        return topic in self.oracle.topics()

    def has_records(self, topic: str) -> bool:
        return self.exists(topic) and any(self.oracle.end_offsets(topic))

    def read(self, topic: str) -> list[Entry]:
        """Returns the committed records of a topic, which need not exist."""
        ends = self.oracle.end_offsets(topic) if self.exists(topic) else []
        pending = {partition for partition, end in enumerate(ends) if end}
        if not pending:
            return []

        found = []
        self._consumer.list_topics(topic, TIMEOUT_S)
        self._consumer.assign([ck.TopicPartition(topic, partition, 0) for partition in pending])
        while pending:
            message: Any = self._consumer.poll(TIMEOUT_S)
            if message is None:
                raise TimeoutError(f"cannot read {topic} to its end")
            if message.error() is None:
                found.append(entry_of(message))
            elif message.error().code() == ck.KafkaError._PARTITION_EOF:
                pending.discard(message.partition())
            else:
                raise ck.KafkaException(message.error())
        self._consumer.unassign()
        return found

    def expired(self, topic: str, entries: Iterable[Entry]) -> list[Entry]:
        """Returns the records that the topic's next retention check may delete."""
        retention_ms = int(self.oracle.config_value("topic", topic, "retention.ms") or -1)
        return [entry for entry in entries if 0 <= retention_ms < now_ms() - entry.timestamp_ms]

    def committed(self, group: str, topic: str) -> dict[int, int]:
        request = [ck.ConsumerGroupTopicPartitions(group)]
        (response,) = retried(lambda: results(self.oracle.admin.list_consumer_group_offsets(request)))
        return {at.partition: at.offset for at in response.topic_partitions if at.topic == topic and at.offset >= 0}

    def members(self, group: str) -> int:
        if group not in self.oracle.groups():
            return 0
        (description,) = retried(lambda: results(self.oracle.admin.describe_consumer_groups([group])))
        return len(description.members)

    def _plant(self, topic: str, traits: Trait) -> list[Entry]:
        rng = Random(f"{self._seed} {topic}")
        amount, padding = (4500, 1000) if Trait.BULK in traits else (90, 0)
        entries = self.invent(amount, rng, age_ms=9 * DAY_MS * (Trait.OLD in traits), padding=padding)
        if Trait.SHUFFLED in traits:
            rng.shuffle(entries)
        entries = [entry._replace(partition=index % PARTITIONS) for index, entry in enumerate(entries)]
        head, middle, tail = (entries[part * amount // 3 : (part + 1) * amount // 3] for part in range(3))

        self.create(topic, {"retention.ms": "-1"})
        head = self.write(topic, head)
        if traits & (Trait.ABORTED | Trait.OPEN):
            middle = self._write_in_transaction(topic, middle, Fate.OPEN if Trait.OPEN in traits else Fate.ABORTED)
        else:
            middle = self.write(topic, middle)
        tail = self.write(topic, tail)

        if Trait.OPEN in traits:
            tail = [entry._replace(fate=Fate.HELD_BACK) for entry in tail]
        if Trait.TRIMMED in traits:
            start = len(head) // PARTITIONS
            results(self.oracle.admin.delete_records([ck.TopicPartition(topic, n, start) for n in range(PARTITIONS)]))
            head = [entry._replace(fate=Fate.DELETED) for entry in head]
        return head + middle + tail

    def _write_in_transaction(self, topic: str, entries: Sequence[Entry], fate: Fate) -> list[Entry]:
        producer = self.oracle.open_transaction(f"writer-of-{topic}", topic, [])
        written = [entry._replace(fate=fate) for entry in self.write(topic, entries, producer)]
        if fate is Fate.OPEN:
            self._open.append(producer)
            return written

        # The markers are written after the abort has returned.
        producer.abort_transaction(TIMEOUT_S)
        wait_until("the abort ends", lambda: self.oracle.stable_offsets(topic) == self.oracle.end_offsets(topic))
        return written


def entry_of(message: Any) -> Entry:
    key, value = (None if part is None else part.decode(errors="replace") for part in (message.key(), message.value()))
    name = NAME.search(message.value() or b"")
    position = message.partition(), message.offset()
    return Entry(name[0].decode() if name else "", key, value, message.timestamp()[1], *position)
