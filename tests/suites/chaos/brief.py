"""A topic that retention empties between writes, and what the cluster says of its offsets: they never go back.

Whoever reads at the end of an empty partition waits for the next offset. If that is given a second time, the reader misses
what stands there. All that is told of offsets goes into the history, where `logbus sim check` judges it.
"""

from __future__ import annotations

import threading
from collections import Counter
from typing import TYPE_CHECKING

from confluent_kafka import KafkaException, Producer

from tests.harness.isolated.network import address
from tests.harness.isolated.nodes import KAFKA
from tests.harness.waits import holds_within
from tests.suites.chaos.protocol import log_starts

if TYPE_CHECKING:
    from tests.harness.isolated.nodes import Node
    from tests.suites.chaos.cluster_view import Cluster
    from tests.suites.chaos.events import Recorder

TOPIC = "brief"
PARTITIONS = 10
RETENTION_MS = 1500
# Long enough for retention to come by, as often as `log.retention.check.interval.ms` says.
PAUSE_SECONDS = 6
LOOK_SECONDS = 1
# No other producer has values as high.
FIRST_VALUE = 9 * 10**15
CONFIG = {"retention.ms": str(RETENTION_MS), "file.delete.delay.ms": "1000"}


class Brief:
    """Writes a record to each partition now and then, and asks where they begin and end."""

    def __init__(self, cluster: Cluster, recorder: Recorder) -> None:
        self.cluster = cluster
        self.recorder = recorder
        self.acked = 0
        self._sent = 0
        self._lives: Counter[int] = Counter()
        self._writes = threading.Event()
        self._writes.set()
        self._ends = threading.Event()
        # Held while a round of records is written.
        self._round = threading.Lock()
        self._threads = [threading.Thread(target=work, daemon=True) for work in (self._write, self._look)]
        for thread in self._threads:
            thread.start()

    def begin_anew(self, *nodes: Node) -> None:
        """What a node has from now on is another copy, which may begin elsewhere."""
        self._lives.update(node.id for node in nodes)

    def is_empty(self) -> bool:
        """Whether retention took every record of every partition, and there were some."""
        try:
            ends = self.cluster.ends({TOPIC: PARTITIONS})
        except KafkaException:
            return False
        return all(start == end > 0 for start, end in ends.values())

    def rest(self, seconds: float) -> bool:
        """Writes nothing more until `go_on`. Whether retention empties the topic in that time."""
        self._writes.clear()
        # A round that had begun is to be emptied, too.
        with self._round:
            pass
        return holds_within(self.is_empty, seconds, pause=0.5)

    def go_on(self) -> None:
        self._writes.set()

    def end(self) -> None:
        self._ends.set()
        self._writes.set()
        for thread in self._threads:
            thread.join()

    def _write(self) -> None:
        settings = {
            "bootstrap.servers": self.cluster.bootstrap,
            "enable.idempotence": True,
            "acks": "all",
            "message.timeout.ms": 60_000,
            "log_level": 0,
        }
        life = 0
        while not self._ends.is_set():
            with self._round:
                if self._writes.is_set():
                    # A producer of its own each time: it knows nothing of offsets from before.
                    producer, client = Producer(settings), f"brief.{life}"
                    life += 1
                    for partition in range(PARTITIONS):
                        self._send(producer, client, partition)
                    producer.flush()
            self._ends.wait(PAUSE_SECONDS)
            self._writes.wait()

    def _send(self, producer: Producer, client: str, partition: int) -> None:
        value = FIRST_VALUE + self._sent
        self._sent += 1

        def delivered(error: object, message: object) -> None:
            if error is None:
                self.acked += 1
                self.recorder.note("acked", client=client, seq=partition, offset=message.offset())  # type: ignore[attr-defined]
            else:
                self.recorder.note("unknown", client=client, seq=partition)

        self.recorder.note("send", client=client, seq=partition, topic=TOPIC, partition=partition, value=value)
        producer.produce(TOPIC, f"{value}:".encode(), partition=partition, on_delivery=delivered)

    def _look(self) -> None:
        while not self._ends.wait(LOOK_SECONDS):
            try:
                ends = self.cluster.ends({TOPIC: PARTITIONS}, seconds=5)
            except KafkaException:
                ends = {}
            for (topic, partition), (_, end) in ends.items():
                # Retention is each replica's own: the next leader may still have what the last one had deleted.
                self.recorder.note("bounds", by="leader", topic=topic, partition=partition, end=end)
            for node in self.cluster.nodes:
                self._look_at(node)

    def _look_at(self, node: Node) -> None:
        by = f"node {node.id}, copy {self._lives[node.id]}"
        try:
            starts = log_starts(address(node.id), KAFKA, TOPIC, PARTITIONS) if node.runs() else {}
        except OSError:
            return
        if by != f"node {node.id}, copy {self._lives[node.id]}":
            return
        for partition, start in starts.items():
            self.recorder.note("bounds", by=by, topic=TOPIC, partition=partition, start=start)
