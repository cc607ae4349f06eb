"""Produces the flights at a steady rate. The key of a record is its sequence number, and the value is a flight."""

import functools
import threading
import time
from typing import Any

from confluent_kafka import Producer

from tests.harness.flights import flight_records

FLIGHTS = 10_000


@functools.cache
def flights() -> list[str]:
    return [value for _, value in flight_records(FLIGHTS)]


def flight(key: int) -> str:
    """Returns the value of the record with this key. A long run repeats the flights."""
    return flights()[key % FLIGHTS]


class Feed:
    def __init__(self, bootstrap: str, rate: float) -> None:
        # The keys are spread over these partitions, and a test may add more.
        self.partitions: list[tuple[str, int]] = []
        # The topic, partition and offset of each acknowledged key.
        self.acked: dict[int, tuple[str, int, int]] = {}
        self.errors: list[str] = []
        self.sent = 0
        self._rate = rate
        self._paused = threading.Event()
        self._thread: threading.Thread | None = None
        self._producer = Producer(
            {
                "bootstrap.servers": bootstrap,
                "enable.idempotence": True,
                # If a batch fails and the next in flight succeeds, librdkafka reports the first without its offsets.
                "max.in.flight": 1,
                "linger.ms": 50,
                "message.timeout.ms": 0,
                "reconnect.backoff.max.ms": 1000,
                "topic.metadata.refresh.interval.ms": 5000,
                "log_level": 0,
            }
        )

    def resume(self) -> None:
        self._paused.clear()
        self._thread = threading.Thread(target=self._send, daemon=True)
        self._thread.start()

    def pause(self) -> None:
        self._paused.set()
        if self._thread:
            self._thread.join()

    def is_flushed(self) -> bool:
        return self._producer.flush(0.1) == 0

    def _send(self) -> None:
        flights()
        started, first = time.monotonic(), self.sent
        while not self._paused.wait(0.2):
            while self.sent - first < (time.monotonic() - started) * self._rate:
                topic, partition = self.partitions[self.sent % len(self.partitions)]
                self._producer.produce(topic, flight(self.sent), str(self.sent), partition, on_delivery=self._delivered)
                self.sent += 1
            self._producer.poll(0)

    def _delivered(self, error: object, message: Any) -> None:
        if error:
            self.errors.append(f"producing flight {int(message.key())} failed: {error}")
        else:
            self.acked[int(message.key())] = (message.topic(), message.partition(), message.offset())
