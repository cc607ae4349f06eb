"""A cluster with what its applications need: topics, traffic, consumers and background threads."""

import random
import threading
import time
import traceback
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, closing, suppress
from typing import Any, Self

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from tests.harness import Cluster, create_topic, wait_until
from tests.suites.healthy.record import Record

# The defaults of logbus. A limit that the user sets has other rules, so the suite cannot shorten it.
LIMIT_S = 15 * 60
ALERT_DELAY_S = 2 * 60
HOUR_S = 3600
# Several JVMs start at once.
START_S = 420
# Connect commits once a minute, and a short retry delay is up to a minute.
MAX_HEALTHY_LAG_S = 180


class Closed(Exception):
    """Ends a background thread when the run is over."""


class Site:
    """Applications also record here what is true about them, which is the suite's oracle."""

    def __init__(self, logbus: str, cluster: Cluster, seed: int, record: Record) -> None:
        # Closed when the run ends.
        self.stack = ExitStack()
        self.logbus = logbus
        self.cluster = cluster
        self.record = record
        self.connect_url: str | None = None
        # Groups that have left for good. A warning is right if it has the command that declares the group.
        self.abandoned_groups: set[str] = set()
        # Groups that are behind on purpose. A warning that they fall behind is right.
        self.retry_groups: set[str] = set()
        self._seed = seed
        self._rates: dict[str, float] = {}
        self._partitions: dict[str, int] = {}
        self._services: dict[str, str] = {}
        self._config: dict[str, Any] = cluster.librdkafka_config() | {"log_level": 0}
        self._producer = Producer(self._config)
        self._closing = threading.Event()
        self._threads: list[threading.Thread] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._closing.set()
        for thread in self._threads:
            thread.join(60)
        self.stack.close()

    def dice(self, purpose: str) -> random.Random:
        """Returns a generator whose numbers do not depend on the order in which threads run."""
        return random.Random(f"{self._seed} {purpose}")

    def sleep(self, seconds: float) -> None:
        if self._closing.wait(seconds):
            raise Closed

    def spawn(self, name: str, work: Callable[[], object]) -> threading.Thread:
        """Runs `work` in the background. An exception fails the run."""

        def guarded() -> None:
            try:
                work()
            except Closed:
                pass
            except Exception:  # noqa: BLE001
                self.record.fault(f"{name} did not run to its end", traceback.format_exc())

        thread = threading.Thread(target=guarded, name=name, daemon=True)
        self._threads.append(thread)
        thread.start()
        return thread

    def launch(self, name: str, command: Sequence[str]) -> None:
        self.cluster.processes.start(command, self.cluster.home / f"{name}.log")

    def create_topic(self, topic: str, partitions: int | None = None) -> None:
        self._partitions[topic] = partitions or self.dice(f"partitions of {topic}").randint(1, 4)
        brokers = self.cluster.brokers
        create_topic(self.logbus, brokers[0].address, topic, self._partitions[topic], replicas=len(brokers))

    def produce(self, topic: str, records: int, age_s: float = 0) -> None:
        """Writes records that were created this long ago, to all partitions in turn."""
        timestamp = int((time.time() - age_s) * 1000)
        for number in range(records):
            self._send(topic, number, timestamp)
        assert self._producer.flush(60) == 0, f"cannot write to {topic}"

    def start_traffic(self, topic: str, rate: float | None = None) -> None:
        """Writes about `rate` records a second until the run ends."""
        dice = self.dice(f"traffic of {topic}")
        mean = self._rates[topic] = rate or dice.uniform(0.5, 2)

        def write() -> None:
            while True:
                self._send(topic, dice.randrange(100), int(time.time() * 1000))
                self.sleep(dice.uniform(0.5, 1.5) / mean)

        self.spawn(f"the traffic of {topic}", write)

    def _send(self, topic: str, number: int, timestamp: int) -> None:
        word = f"word-{number % 100}"
        self._producer.produce(topic, word, word, partition=number % self._partitions[topic], timestamp=timestamp)
        self._producer.poll(0)

    def consumer(self, group: str, configs: Mapping[str, Any] | None = None) -> closing[Consumer]:
        return closing(Consumer(self._config | {"group.id": group, "auto.offset.reset": "earliest", **(configs or {})}))

    def committed(self, group: str, topic: str) -> int:
        """Returns the sum of the committed offsets, as librdkafka reads them."""
        partitions = [TopicPartition(topic, index) for index in range(self._partitions[topic])]
        with self.consumer(group) as consumer:
            return sum(max(0, each.offset) for each in consumer.committed(partitions, timeout=60))

    def written(self, topic: str) -> int:
        """Returns the sum of the log end offsets."""
        indexes = self.cluster.metadata(topics=[topic]).topics[topic]
        with self.consumer("unused") as consumer:
            return sum(consumer.get_watermark_offsets(TopicPartition(topic, index), 60)[1] for index in indexes)

    def wait_for_commit(self, group: str, topic: str) -> None:
        def has_committed() -> bool:
            # The coordinator of a new cluster may still be loading.
            with suppress(KafkaException):
                return self.committed(group, topic) > 0
            return False

        wait_until(f"{group} commits {topic}", has_committed, START_S, pause=3)

    def wait_for_changelog(self, group: str) -> None:
        def has_state() -> bool:
            topics = self.cluster.metadata().topics
            return any(group in topic and "changelog" in topic and self.written(topic) > 0 for topic in topics)

        wait_until(f"{group} writes its changelog", has_state, START_S, pause=3)

    def add_service(self, group: str, topic: str) -> None:
        """Waits until the group works. It must then keep up until the run ends."""
        self.wait_for_commit(group, topic)
        self._services[group] = topic

    def check_services(self) -> None:
        """Checks that the planted truth has held, so that a finding about a service was a false one."""
        for group, topic in self._services.items():
            lag = self.written(topic) - self.committed(group, topic)
            if lag > self._rates[topic.removesuffix("-retry")] * MAX_HEALTHY_LAG_S:
                self.record.fault(f"the suite's own service {group} did not keep up", f"its lag is {lag}")
