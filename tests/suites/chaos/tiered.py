"""Tiered topics for `run.py --tiered`: a store that fails, a reader of old records, and the checks at the end."""

from __future__ import annotations

import functools
import glob
import os
import random
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition
from confluent_kafka.admin import ConfigResource, ResourceType

from tests.harness import Failure, FaultProxy, SeaweedFS
from tests.harness.isolated.network import address
from tests.harness.waits import holds_within
from tests.suites.chaos.cluster_view import value_of
from tests.suites.chaos.process_faults import kill_leader
from tests.suites.chaos.red import Red

if TYPE_CHECKING:
    from tests.suites.chaos.run import Run

REQUEST_TIMEOUT_SECONDS = 5
# The load is too small to fill segments, so local retention rolls them.
LOCAL_RETENTION_MS = 8000
BROKER_CONFIG = {
    "logbus.remote.storage.request.timeout.ms": 1000 * REQUEST_TIMEOUT_SECONDS,
    "remote.log.manager.task.interval.ms": 1000,
    "rlmm.config.remote.log.metadata.topic.num.partitions": 5,
}
HIT_SECONDS = 30
DRAIN_SECONDS = 180
BETWEEN_READS_SECONDS = 3
READER = "remote-reader"


class Tiered:
    """SeaweedFS behind a proxy on the run's bridge, so a node that is cut off from the clients also loses the store."""

    def __init__(self, run: Run) -> None:
        self.run = run
        self.topics: list[str] = []
        self.reread = 0
        self._servers = ExitStack()
        self.store = self._servers.enter_context(SeaweedFS(Path(run.home)))
        self.proxy = self._servers.enter_context(FaultProxy(self.store.port, host=address(0)))
        # The brokers inherit this. An HTTP proxy in the environment is not reachable from their namespaces.
        os.environ["NO_PROXY"] = os.environ["no_proxy"] = address(0)
        self._ends = threading.Event()
        self._reader = threading.Thread(target=self._read_old_records, daemon=True)

    def broker_config(self, nodes: int) -> dict[str, object]:
        replicas = {"rlmm.config.remote.log.metadata.topic.replication.factor": min(3, nodes)}
        return {**BROKER_CONFIG, **replicas, **self.store.broker_configs("chaos/", self.proxy)}

    def start(self) -> None:
        """Switches tiering on for every topic that is neither internal nor compacted."""
        cluster = self.run.cluster
        names = sorted({topic for topic, _ in cluster.states() if not topic.startswith("__")})
        described = cluster.admin.describe_configs([ConfigResource(ResourceType.TOPIC, name) for name in names])
        for resource, future in described.items():
            configs = {name: entry.value for name, entry in future.result().items()}
            if "compact" in configs["cleanup.policy"]:
                continue
            retention = int(configs["retention.ms"])
            local = LOCAL_RETENTION_MS if retention < 0 else min(LOCAL_RETENTION_MS, retention // 3)
            changes = f"remote.storage.enable=true,local.retention.ms={local},segment.ms={LOCAL_RETENTION_MS}"
            changes += ",file.delete.delay.ms=1000"
            cluster.tool("kafka-configs", "--alter", "--topic", resource.name, "--add-config", changes)
            self.topics.append(resource.name)
        if not holds_within(self.store.objects, DRAIN_SECONDS, pause=1):
            raise Red("no segment is copied to the bucket")
        self.run.say(f"{len(self.topics)} topics are tiered")
        self._reader.start()

    def drain(self) -> None:
        """Waits until no replica of the main topics has a record on disk, so that the final read uses the bucket."""
        self._stop_reader()
        if not self.reread:
            self.run.red("the reader of old records has read nothing")
        if not holds_within(lambda: not self._local_segments(), DRAIN_SECONDS, pause=1):
            left = self._local_segments()
            self.run.red(f"{len(left)} segments stay on disk after their local retention, such as {left[:3]}")
        objects = self.store.objects()
        self.run.say(f"the bucket has {len(objects):,} objects, {sum(objects.values()):,} bytes")
        self.run.say(f"{self.reread:,} old records were read again during the faults")

    def delete_topics(self) -> None:
        """Deletes the tiered topics, and requires an empty bucket."""
        for deleted in self.run.cluster.admin.delete_topics(self.topics, request_timeout=60).values():
            deleted.result()

        def leftovers() -> list[str]:
            return [*self.store.objects(), *self.store.unfinished_uploads()]

        def shrinks(count: int) -> bool:
            return bool(holds_within(lambda: len(leftovers()) < count, DRAIN_SECONDS, pause=2))

        # The time depends on the length of the run, so only a deletion that stalls is a failure.
        while left := leftovers():
            time.sleep(2)
            if not shrinks(len(left)):
                raise Red(f"{len(left)} objects or uploads stay after their topics were deleted, such as {left[:3]}")
        for node in self.run.nodes:
            if not node.runs() or node.panics():
                raise Red(f"node {node.id} exited or panicked\n{node.log_tail()}")
        self.run.say("the topics are deleted, and the bucket is empty")

    def close(self) -> None:
        self._stop_reader()
        self._servers.close()

    def _stop_reader(self) -> None:
        self._ends.set()
        if self._reader.is_alive():
            self._reader.join()

    def _local_segments(self) -> list[str]:
        found = []
        for disk in (disk for node in self.run.nodes for disk in node.log_disks):
            for topic, count in self.run.topics.items():
                for index in range(count):
                    for path in glob.glob(f"{disk.path}/data/{topic}-{index}/*.log"):
                        with suppress(FileNotFoundError):
                            found += [path] if os.path.getsize(path) else []
        return found

    def _read_old_records(self) -> None:
        """Reads one partition after another from its beginning. The other consumers stay near the end."""
        dice, events = random.Random(f"{self.run.given.seed}-{READER}"), self.run.events
        partitions = [(topic, index) for topic, count in self.run.topics.items() for index in range(count)]
        consumer = Consumer(
            {
                "bootstrap.servers": self.run.cluster.bootstrap,
                "group.id": READER,
                "isolation.level": "read_committed",
                "auto.offset.reset": "error",
                "enable.auto.commit": False,
                "enable.partition.eof": True,
                "topic.metadata.refresh.interval.ms": 5_000,
                "log_level": 0,
            }
        )
        while not self._ends.wait(BETWEEN_READS_SECONDS):
            topic, index = dice.choice(partitions)
            events.note("assigned", consumer=READER, topic=topic, partition=index)
            consumer.assign([TopicPartition(topic, index, OFFSET_BEGINNING)])
            errors: dict[int, KafkaError] = {}
            while not errors.keys() & {KafkaError._PARTITION_EOF, KafkaError._AUTO_OFFSET_RESET}:
                if self._ends.is_set():
                    break
                messages = consumer.consume(1000, timeout=0.2)
                errors = {error.code(): error for message in messages if (error := message.error())}
                if records := [(m.offset(), value_of(m.value())) for m in messages if m.error() is None]:
                    events.note("poll", consumer=READER, topic=topic, partition=index, records=records)
                    self.reread += len(records)
            if (error := errors.get(KafkaError._AUTO_OFFSET_RESET)) and not self.run.may_lose:
                self.run.red(f"an offset of {topic}-{index} is out of range although nothing expires: {error}")
            consumer.unassign()
        consumer.close()


def _fail_store(failure: Failure, run: Run, meanwhile: Callable[[Run], bool] = lambda _: True) -> bool:
    """Fails the store for longer than a request's timeout. Writes and local reads must go on meanwhile."""
    proxy = run.tiered.proxy
    before = proxy.affected[failure]
    with proxy.failing(failure):
        hit = holds_within(lambda: proxy.affected[failure] > before, HIT_SECONDS) and meanwhile(run)
        run.pause(REQUEST_TIMEOUT_SECONDS + 1, min(40, run.seconds / 20))
        run.probe.check(f"while the store fails ({failure.value})")
    return bool(hit)


STORE_FAULTS = {
    "store refuses": functools.partial(_fail_store, Failure.REFUSE),
    "store resets": functools.partial(_fail_store, Failure.RESET),
    "store hangs": functools.partial(_fail_store, Failure.HANG),
    "store loses responses": functools.partial(_fail_store, Failure.LOSE_RESPONSES),
    "store hangs, kill -9": functools.partial(_fail_store, Failure.HANG, meanwhile=kill_leader),
}
