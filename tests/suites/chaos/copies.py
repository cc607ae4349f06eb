"""Exactly once under fire: records that go through three topics in transactions, by programs that are killed as well.

A producer fills the first topic. Two copiers of librdkafka, which share its partitions, take them to the second, and one of
the Java client to the third. Every so often one of them is killed, or a second one with its transactional id is started beside it,
half of the time while the first is held, so that its last requests come late. Somebody reads all three topics all the time,
committed records only.
"""

from __future__ import annotations

import os
import random
import signal
import subprocess
import sys
import threading
import time
from collections import Counter
from pathlib import Path
from typing import TYPE_CHECKING

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

from tests.harness.programs import java_program
from tests.harness.waits import holds_within
from tests.suites.chaos.copier import seen_in

if TYPE_CHECKING:
    from tests.suites.chaos.events import Recorder

HERE = os.path.dirname(os.path.abspath(__file__))
TOPICS = ("copied-0", "copied-1", "copied-2")
PARTITIONS = 6
# No other producer has these values: those of `brief` begin above, those of the other clients end below.
FIRST_VALUE = 8 * 10**15
BETWEEN_KILLS_SECONDS = (15, 45)
# A copier that ended before its first transaction did nothing worth breaking: the next fault is for one that has copied.
LEAST_LIFE_SECONDS = 15
BESIDE_SECONDS = 5
# Long enough for the successor's first transactions, shorter than a transaction may take.
HELD_SECONDS = 8
# As long as anything arrives in such a time, the copying is not given up.
STANDS_STILL_SECONDS = 60


class Copies:
    """The producer, the copiers and the reader."""

    def __init__(self, bootstrap: str, recorder: Recorder, home: str, seed: int, rate: float, java: str | None) -> None:
        self.bootstrap = bootstrap
        self.recorder = recorder
        self.home = home
        self.seed = seed
        self.rate = rate
        self.java = java_program(Path(HERE, "java/Copier.java")) if java else None
        self.event_files: list[str] = []
        self.acked = 0
        self.killed = 0
        self.seen: Counter[str] = Counter()
        self._lives: Counter[str] = Counter()
        self._born: dict[str, float] = {}
        self._ends = threading.Event()
        self._stops_sending = threading.Event()
        self._copiers = {name: self._start(name) for name in ("copier-1", "copier-2", "copier-3")}
        self._sending = threading.Thread(target=self._send, daemon=True)
        self._others = [threading.Thread(target=work, daemon=True) for work in (self._kill, self._read)]
        for thread in (self._sending, *self._others):
            thread.start()

    def progress(self) -> dict[str, int]:
        """How many records came to each topic, as its readers see it."""
        return {topic: self.seen[topic] for topic in TOPICS}

    def drain(self) -> bool:
        """Ends the sending. Whether all that was sent comes to the last topic."""
        self._stops_sending.set()
        self._sending.join()

        def is_through() -> bool:
            return self.acked <= self.seen[TOPICS[0]] <= self.seen[TOPICS[-1]]

        seen = -1
        while not is_through() and self.seen.total() > seen:
            seen = self.seen.total()
            holds_within(is_through, STANDS_STILL_SECONDS, pause=0.5)
        return is_through()

    def end(self) -> None:
        self._stops_sending.set()
        self._ends.set()
        for thread in (self._sending, *self._others):
            thread.join()
        for process in self._copiers.values():
            process.kill()
            process.wait()

    def _start(self, name: str) -> subprocess.Popen[bytes]:
        self._lives[name] += 1
        self._born[name] = time.monotonic()
        life = str(self._lives[name])
        path = self._events_of(name)
        self.event_files.append(path)
        stage = 1 if name == "copier-3" else 0
        words = [self.bootstrap, path, str(self.seed), TOPICS[stage], TOPICS[stage + 1], name, life]
        program = [sys.executable, os.path.join(HERE, "copier.py")]
        if stage == 1 and self.java:
            program = self.java
        # One that is killed or fenced is no fault: whether any works is seen by what arrives.
        with open(os.path.join(self.home, f"{name}.err"), "ab") as errors:
            return subprocess.Popen([*program, *words], stdin=subprocess.DEVNULL, stdout=errors, stderr=errors)

    def _kill(self) -> None:
        dice = random.Random(f"{self.seed}-copiers")
        while self._live(dice.uniform(*BETWEEN_KILLS_SECONDS)):
            born_before = time.monotonic() - LEAST_LIFE_SECONDS
            names = [name for name in sorted(self._copiers) if self._born[name] < born_before and self._has_copied(name)]
            if not names:
                continue
            name = dice.choice(names)
            old = self._copiers[name]
            ending = dice.choice(("killed", "killed", "replaced", "held"))
            old.send_signal({"killed": signal.SIGKILL, "replaced": 0, "held": signal.SIGSTOP}[ending])
            self._copiers[name] = self._start(name)
            if ending == "held":
                self._ends.wait(HELD_SECONDS)
                old.send_signal(signal.SIGCONT)
            if ending != "killed":
                self._ends.wait(BESIDE_SECONDS)
            old.kill()
            old.wait()
            self.killed += 1

    def _has_copied(self, name: str) -> bool:
        with open(self._events_of(name), "rb") as events:
            return b'"committed"' in events.read()

    def _events_of(self, name: str) -> str:
        return os.path.join(self.home, f"{name}.{self._lives[name]}.events")

    def _live(self, seconds: float) -> bool:
        """Whether it goes on after so long, in which whoever ended is started anew."""
        until = time.monotonic() + seconds
        while not self._ends.wait(1):
            for name, process in self._copiers.items():
                if process.poll() is not None:
                    self._copiers[name] = self._start(name)
            if time.monotonic() >= until:
                return True
        return False

    def _send(self) -> None:
        producer = Producer({
            "bootstrap.servers": self.bootstrap,
            "enable.idempotence": True,
            "acks": "all",
            "linger.ms": 5,
            "message.timeout.ms": 0,
            "topic.metadata.refresh.interval.ms": 5_000,
            "log_level": 0,
        })
        began, sent = time.monotonic(), 0
        while not self._stops_sending.is_set():
            for _ in range(int((time.monotonic() - began) * self.rate) - sent):
                self._send_one(producer, sent)
                sent += 1
            producer.poll(0.05)
        producer.flush()

    def _send_one(self, producer: Producer, seq: int) -> None:
        def delivered(error: object, message: object) -> None:
            if error is None:
                self.acked += 1
                self.recorder.note("acked", client="original", seq=seq, offset=message.offset())  # type: ignore[attr-defined]
            else:
                self.recorder.note("unknown", client="original", seq=seq)

        topic, partition, value = TOPICS[0], seq * 7 % PARTITIONS, FIRST_VALUE + seq
        self.recorder.note("send", client="original", seq=seq, topic=topic, partition=partition, value=value)
        producer.produce(topic, f"{value}:".encode(), partition=partition, on_delivery=delivered)

    def _read(self) -> None:
        consumer = Consumer({
            "bootstrap.servers": self.bootstrap,
            "group.id": "copies-reader",
            "isolation.level": "read_committed",
            "enable.auto.commit": False,
            "auto.offset.reset": "error",
            "topic.metadata.refresh.interval.ms": 5_000,
            "log_level": 0,
        })
        places = [TopicPartition(topic, p, OFFSET_BEGINNING) for topic in TOPICS for p in range(PARTITIONS)]
        for at in places:
            self.recorder.note("assigned", consumer="copies-reader", topic=at.topic, partition=at.partition)
        consumer.assign(places)
        while not self._ends.is_set():
            polled: dict[tuple[str, int], list[tuple[int, int]]] = {}
            for message in consumer.consume(1000, timeout=0.2):
                if message.error() is None:
                    key, offset, value = seen_in(message)
                    polled.setdefault(key, []).append((offset, value))
            for (topic, partition), records in polled.items():
                self.recorder.note("poll", consumer="copies-reader", topic=topic, partition=partition, records=records)
                self.seen[topic] += len(records)
        consumer.close()
