"""Copies one topic to another, each poll with its offsets in one transaction; librdkafka's part of the load of `copies`.

usage: copier.py BOOTSTRAP EVENTS SEED FROM TO NAME LIFE

NAME is its transactional id, which it keeps for all its lives; LIFE counts these. A tenth of the transactions is aborted, and
done again. It runs until it is killed, until another one has taken its place, or until librdkafka stands still.
"""

from __future__ import annotations

import os
import random
import sys
import threading
from collections.abc import Callable

from confluent_kafka import Consumer, KafkaException, Message, Producer, TopicPartition

from tests.suites.chaos.events import Recorder

# Enough to catch up after an outage, however long a transaction takes then.
AT_ONCE = 1000
# librdkafka may wait for good for a coordinator that it has given up (its issue 5511), whatever time limit it was given.
STANDS_STILL_SECONDS = 20
ABORTED = 0.1
# Numbers of transactions and values are unique in a history: each life of each copier has a million million of its own.
ROOM = 10**12


class Copier:
    """One life of a copier."""

    def __init__(self, bootstrap: str, events: str, seed: str, source: str, target: str, name: str, life: int) -> None:
        self.target = target
        self.client = f"{name}.{life}"
        self.recorder = Recorder(events)
        self.dice = random.Random(f"{seed}-{self.client}")
        self.txn = self.value = first_number(name, life)
        self.seq = 0
        common = {
            "bootstrap.servers": bootstrap,
            "reconnect.backoff.max.ms": 2_000,
            "topic.metadata.refresh.interval.ms": 5_000,
            "log_level": 0,
        }
        self.consumer = Consumer({
            **common,
            "group.id": f"to-{target}",
            "isolation.level": "read_committed",
            "enable.auto.commit": False,
            "auto.offset.reset": "earliest",
            "session.timeout.ms": 10_000,
            "heartbeat.interval.ms": 1_000,
        })
        self.producer = Producer({**common, "transactional.id": name, "transaction.timeout.ms": 20_000})
        insist(self.producer.init_transactions)
        self.consumer.subscribe([source], on_assign=lambda _, assigned: self.begin_at(assigned))

    def begin_at(self, partitions: list[TopicPartition]) -> None:
        for at in partitions:
            self.recorder.note("assigned", consumer=self.client, topic=at.topic, partition=at.partition)

    def run(self) -> None:
        while True:
            polled = [message for message in self.consumer.consume(AT_ONCE, timeout=0.2) if message.error() is None]
            if polled:
                # Only another life helps then.
                still = threading.Timer(STANDS_STILL_SECONDS, os._exit, [1])
                still.daemon = True
                still.start()
                self.copy(polled)
                still.cancel()

    def copy(self, polled: list[Message]) -> None:
        self.txn += 1
        txn = self.txn
        ends: dict[tuple[str, int], int] = {}
        starts: dict[tuple[str, int], int] = {}
        records: dict[tuple[str, int], list[tuple[int, int]]] = {}
        for message in polled:
            key, offset, value = seen_in(message)
            starts.setdefault(key, offset)
            ends[key] = offset + 1
            records.setdefault(key, []).append((offset, value))
        for (topic, partition), seen in records.items():
            self.recorder.note("poll", consumer=self.client, topic=topic, partition=partition, records=seen, txn=txn)
        begun = [(partition, *self.begin(partition, value, txn)) for (_, partition), seen in records.items() for _, value in seen]
        # Of a program that is killed everything must be told that it may have done.
        self.recorder.flush()
        self.producer.begin_transaction()
        try:
            for partition, seq, value in begun:
                self.producer.produce(self.target, f"{value}:".encode(), partition=partition, on_delivery=self.outcome(seq))
                self.producer.poll(0)
            offsets = [TopicPartition(topic, partition, end) for (topic, partition), end in ends.items()]
            insist(self.producer.send_offsets_to_transaction, offsets, self.consumer.consumer_group_metadata())
            if self.dice.random() >= ABORTED:
                self.recorder.note("commit", client=self.client, txn=txn)
                self.recorder.flush()
                insist(self.producer.commit_transaction)
                self.recorder.note("committed", client=self.client, txn=txn)
                return
        except KafkaException as refused:
            if not refused.args[0].txn_requires_abort():
                raise
        self.recorder.note("abort", client=self.client, txn=txn)
        insist(self.producer.abort_transaction)
        self.recorder.note("aborted", client=self.client, txn=txn)
        self.go_back([TopicPartition(topic, partition, start) for (topic, partition), start in starts.items()])

    def begin(self, partition: int, original: int, txn: int) -> tuple[int, int]:
        """Notes a send that is to come; gives its number and its value."""
        seq, self.seq = self.seq, self.seq + 1
        self.value += 1
        where = {"topic": self.target, "partition": partition}
        self.recorder.note("send", client=self.client, seq=seq, **where, value=self.value, txn=txn, copy_of=original)
        return seq, self.value

    def outcome(self, seq: int) -> Callable[[object, Message], None]:
        def delivered(error: object, message: Message) -> None:
            if error is None:
                self.recorder.note("acked", client=self.client, seq=seq, offset=message.offset())
            else:
                self.recorder.note("unknown", client=self.client, seq=seq)

        return delivered

    def go_back(self, places: list[TopicPartition]) -> None:
        """What was aborted is read again. Who has the partition now begins where the group committed."""
        owned = {(at.topic, at.partition) for at in self.consumer.assignment()}
        for at in places:
            if (at.topic, at.partition) in owned:
                self.begin_at([at])
                self.consumer.seek(at)


def first_number(name: str, life: int) -> int:
    """Names end with their number."""
    return (10_000 * int(name.rsplit("-", 1)[1]) + life) * ROOM


def seen_in(message: Message) -> tuple[tuple[str, int], int, int]:
    """The partition, offset and value of a record that was polled."""
    topic, partition, offset, payload = message.topic(), message.partition(), message.offset(), message.value()
    assert topic is not None and partition is not None and offset is not None and payload is not None
    return (topic, partition), offset, int(payload.split(b":", 1)[0])


def insist(call: Callable[..., object], *arguments: object) -> None:
    """Until it is done, or refused for good."""
    while True:
        try:
            call(*arguments)
            return
        except KafkaException as error:
            if not error.args[0].retriable():
                raise


if __name__ == "__main__":
    bootstrap, events, seed, source, target, name, life = sys.argv[1:]
    Copier(bootstrap, events, seed, source, target, name, int(life)).run()
