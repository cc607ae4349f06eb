"""librdkafka clients that write, commit offsets and run transactions on a schedule, and time each operation.

They have default configs, apart from idempotence. So they leave a broker only when it returns an error or times out.
"""

import contextlib
import functools
import itertools
import math
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Self

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

from tests.harness import wait_until

TOPIC = "steady"
PARTITIONS = 12
RECORDS_PER_SECOND = 200
VALUE = bytes(100)
# Of each kind: groups and transactional producers. With so many, every broker coordinates some.
CLIENTS = 12
CALL_TIMEOUT_SECONDS = 60


@dataclass(slots=True)
class Operation:
    due: float
    # Infinite until the operation has succeeded.
    seconds: float = math.inf

    def succeed(self) -> None:
        self.seconds = time.monotonic() - self.due


class SteadyClients:
    """Entering it starts the clients, and waits until each has succeeded once."""

    def __init__(self, bootstrap: str) -> None:
        self.writes: list[Operation] = []
        self.commits: list[Operation] = []
        self.transactions: list[Operation] = []
        self._config = {"bootstrap.servers": bootstrap, "log_level": "0"}
        self._stop = threading.Event()
        self._working: set[threading.Thread] = set()
        self._threads = [threading.Thread(target=self._write, daemon=True)]
        for work, number in itertools.product((self._commit, self._transact), range(CLIENTS)):
            self._threads.append(threading.Thread(target=work, args=(number,), daemon=True))

    def __enter__(self) -> Self:
        for thread in self._threads:
            thread.start()
        wait_until("every client has succeeded", lambda: len(self._working) == 2 * CLIENTS)
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        for thread in self._threads:
            thread.join()

    def _write(self) -> None:
        def delivered(write: Operation, error: KafkaError | None, _: Message) -> None:
            if error is None:
                write.succeed()

        producer = Producer({**self._config, "enable.idempotence": True})
        due = time.monotonic()
        for partition in itertools.cycle(range(PARTITIONS)):
            if self._stop.is_set():
                break

            write = Operation(time.monotonic())
            producer.produce(TOPIC, VALUE, partition=partition, on_delivery=functools.partial(delivered, write))
            self.writes.append(write)

            due += 1 / RECORDS_PER_SECOND
            while (left := due - time.monotonic()) > 0:
                # A timeout below a millisecond would not wait at all.
                producer.poll(max(left, 0.001))
        producer.purge()

    def _commit(self, number: int) -> None:
        consumer = Consumer({**self._config, "group.id": f"steady-{number}", "enable.auto.commit": False})
        offsets = itertools.count()

        def commit() -> None:
            position = TopicPartition(TOPIC, number % PARTITIONS, next(offsets))
            for committed in consumer.commit(offsets=[position], asynchronous=False):
                if committed.error:
                    raise KafkaException(committed.error)

        self._every_second(number / CLIENTS, self.commits, commit)
        consumer.close()

    def _transact(self, number: int) -> None:
        producer = Producer({**self._config, "transactional.id": f"steady-{number}"})
        _retry(producer.init_transactions)
        # Otherwise the first transaction would wait a second for the topic's metadata.
        producer.list_topics(TOPIC, CALL_TIMEOUT_SECONDS)
        partitions = itertools.count(number)

        def transact() -> None:
            producer.begin_transaction()
            try:
                producer.produce(TOPIC, VALUE, partition=next(partitions) % PARTITIONS)
                _retry(producer.commit_transaction)
            except KafkaException:
                _retry(producer.abort_transaction)
                raise

        self._every_second((number + 0.5) / CLIENTS, self.transactions, transact)

    def _every_second(self, phase: float, operations: list[Operation], perform: Callable[[], None]) -> None:
        """Skips the turns that pass while an operation waits."""
        while True:
            due = math.floor(time.monotonic() - phase) + 1 + phase
            if self._stop.wait(due - time.monotonic()):
                return

            operation = Operation(due)
            operations.append(operation)
            with contextlib.suppress(KafkaException):
                perform()
                operation.succeed()
                self._working.add(threading.current_thread())


def _retry(call: Callable[[float], object]) -> None:
    """Repeats a call of the transactional API for as long as librdkafka asks for that."""
    while True:
        try:
            call(CALL_TIMEOUT_SECONDS)
            return
        except KafkaException as error:
            if not error.args[0].retriable():
                raise
