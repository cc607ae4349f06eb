"""The clients of the migration test: an idempotent and a transactional producer, and a group of each protocol."""

import functools
import itertools
import threading
import time
from collections import Counter
from collections.abc import Callable, Sequence
from typing import Any, Self

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer

from tests.harness import holds_within

TOPICS = ("plain", "transactional")
GROUPS = ("classic", "consumer")
MAX_PAUSE_SECONDS = 5
WAIT_SECONDS = 90


class Load:
    def __init__(
        self,
        config: dict[str, str],
        log: Callable[[str], None],
        groups: Sequence[str] = GROUPS,
        max_pause_seconds: float = MAX_PAUSE_SECONDS,
    ) -> None:
        # librdkafka waits up to ten seconds between attempts to reconnect, which would hide the cluster's own pauses.
        self.config: dict[str, Any] = {**config, "log_level": 0, "reconnect.backoff.max.ms": 1000}
        self.log, self.max_pause_seconds = log, max_pause_seconds
        self.acknowledged: set[str] = set()
        self.read: dict[str, Counter[str]] = {group: Counter() for group in groups}
        self.longest_pause = dict.fromkeys(TOPICS, 0.0)
        self.problems: list[str] = []
        self.is_warm = False
        self.stop_producing, self.stop_consuming = threading.Event(), threading.Event()
        self.producers = [self.thread(self.produce), self.thread(self.produce_transactions)]
        self.consumers = [self.thread(functools.partial(self.consume, group)) for group in groups]

    def __enter__(self) -> Self:
        """Waits for the first records, because creating the internal topics is no part of the migration."""
        holds_within(
            lambda: all({value[0] for value in list(read)} == {"p", "t"} for read in self.read.values()), WAIT_SECONDS
        )
        self.is_warm = True
        return self

    def __exit__(self, *_: object) -> None:
        self.stop_producing.set()
        self.stop_consuming.set()

    def thread(self, client: Callable[[], None]) -> threading.Thread:
        def run() -> None:
            try:
                client()
            except KafkaException as error:
                self.problems.append(f"a client failed: {error}")
                self.log(self.problems[-1])

        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        return thread

    def record_pause(self, topic: str, since: float) -> None:
        pause = time.monotonic() - since
        if self.is_warm and pause > self.longest_pause[topic]:
            if pause > max(2, self.longest_pause[topic] + 0.5):
                self.log(f"the {topic} producer waited {pause:.1f}s")
            self.longest_pause[topic] = pause

    def delivered(self, sent_at: float, error: KafkaError | None, message: Message) -> None:
        if error is not None:
            self.problems.append(f"a record was not delivered: {error}")
        else:
            self.acknowledged.add((message.value() or b"").decode())
            self.record_pause("plain", sent_at)

    def produce(self) -> None:
        producer = Producer({**self.config, "enable.idempotence": True})
        for number in itertools.takewhile(lambda _: not self.stop_producing.wait(0.02), itertools.count()):
            on_delivery = functools.partial(self.delivered, time.monotonic())
            producer.produce("plain", f"p{number}", partition=number % 3, on_delivery=on_delivery)
            producer.poll(0)
        producer.flush(WAIT_SECONDS)

    def produce_transactions(self) -> None:
        """Aborts every fifth transaction."""
        producer = Producer({**self.config, "transactional.id": "app"})
        producer.init_transactions(WAIT_SECONDS)
        for number in itertools.takewhile(lambda _: not self.stop_producing.wait(0.2), itertools.count()):
            began, values = time.monotonic(), [f"t{number}-{partition}" for partition in range(3)]
            producer.begin_transaction()
            for partition, value in enumerate(values):
                producer.produce("transactional", value, partition=partition)
            if number % 5 == 4:
                producer.flush(WAIT_SECONDS)
                producer.abort_transaction(WAIT_SECONDS)
            else:
                producer.commit_transaction(WAIT_SECONDS)
                self.acknowledged.update(values)
            self.record_pause("transactional", began)

    def consume(self, group: str) -> None:
        config = {**self.config, "group.id": group, "group.protocol": group, "auto.offset.reset": "earliest"}
        consumer = Consumer({**config, "fetch.wait.max.ms": 500, "fetch.min.bytes": 2000})
        consumer.subscribe(list(TOPICS))
        while not self.stop_consuming.is_set():
            for message in consumer.consume(500, 0.5):
                if error := message.error():
                    raise KafkaException(error)
                self.read[group][(message.value() or b"").decode()] += 1
        consumer.close()

    def finish(self) -> list[str]:
        """Stops the clients, and compares what each group read with what was acknowledged."""
        self.stop_producing.set()
        for producer in self.producers:
            producer.join()
        holds_within(lambda: all(len(read) >= len(self.acknowledged) for read in self.read.values()), WAIT_SECONDS)
        self.stop_consuming.set()
        for consumer in self.consumers:
            consumer.join(WAIT_SECONDS)
        pauses = ", ".join(f"{topic} {pause:.1f}s" for topic, pause in self.longest_pause.items())
        self.log(f"{len(self.acknowledged)} records acknowledged; longest pauses: {pauses}")
        if max(self.longest_pause.values()) > self.max_pause_seconds:
            self.problems.append(f"a producer paused for more than {self.max_pause_seconds}s: {pauses}")
        for group, read in self.read.items():
            wrong = {
                "lost": self.acknowledged - set(read),
                "read although not acknowledged": set(read) - self.acknowledged,
                "read twice": {value for value, count in read.items() if count > 1},
            }
            self.problems += [f"group {group}: {len(v)} {what}, as {min(v)}" for what, v in wrong.items() if v]
        return self.problems
