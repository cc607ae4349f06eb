"""Reads a topic to its end with the Java client and with librdkafka."""

import subprocess
import time
from pathlib import Path
from typing import NamedTuple

from confluent_kafka import OFFSET_STORED, Consumer, KafkaError, TopicPartition

from tests.harness import Cluster
from tests.harness.java import java
from tests.harness.programs import java_classes
from tests.suites.tiering.raw_client import Failed

COMMITTED, UNCOMMITTED = ISOLATION_LEVELS = ("read_committed", "read_uncommitted")
READ_TIMEOUT_S = 600
# It has no committed offsets, so it reads from the beginning.
NEW_GROUP = "new"


class Record(NamedTuple):
    partition: int
    offset: int
    timestamp: int
    key: str
    value: str


def read_with_java(cluster: Cluster, topic: str, group: str) -> dict[str, list[Record]]:
    """Returns the records by isolation level, in the order in which they were delivered."""
    source = Path(__file__).with_name("ReadToEnd.java")
    classes = java_classes(source)
    jvm = java(cluster.release, f"{cluster.release.class_path()}:{classes}", cluster.home, "WARN", "256m")
    arguments = [cluster.bootstrap, topic, group, "earliest" if group == NEW_GROUP else "none", str(cluster.home)]
    command = [*jvm, source.stem, *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=READ_TIMEOUT_S, check=False)
    if done.returncode != 0:
        raise Failed(f"the Java consumer exited with {done.returncode}:\n{done.stderr[-3000:]}")

    def parse(line: str) -> Record:
        partition, offset, timestamp, key, value = line.split("\t")
        return Record(int(partition), int(offset), int(timestamp), key, value)

    return {level: list(map(parse, (cluster.home / level).read_text().splitlines())) for level in ISOLATION_LEVELS}


def read_with_librdkafka(cluster: Cluster, topic: str, group: str) -> dict[str, list[Record]]:
    """Returns the records by isolation level, in the order in which they were delivered."""
    return {level: _read_level(cluster, topic, group, level) for level in ISOLATION_LEVELS}


def _read_level(cluster: Cluster, topic: str, group: str, level: str) -> list[Record]:
    consumer = Consumer(
        {
            **cluster.librdkafka_config(),
            "group.id": group,
            "auto.offset.reset": "earliest" if group == NEW_GROUP else "error",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "check.crcs": True,
            "isolation.level": level,
            "log_level": 0,
        }
    )
    try:
        unfinished = set(consumer.list_topics(topic, timeout=60).topics[topic].partitions)
        consumer.assign([TopicPartition(topic, partition, OFFSET_STORED) for partition in unfinished])
        records, deadline = [], time.monotonic() + READ_TIMEOUT_S
        while unfinished:
            if time.monotonic() > deadline:
                raise Failed(f"librdkafka did not reach the end of the partitions {unfinished} with {level}")
            for message in consumer.consume(5000, timeout=0.2):
                partition, offset = message.partition() or 0, message.offset() or 0
                if (error := message.error()) is None:
                    key, value = (message.key() or b"").decode(), (message.value() or b"").decode()
                    records.append(Record(partition, offset, message.timestamp()[1], key, value))
                elif error.code() == KafkaError._PARTITION_EOF:
                    unfinished.discard(partition)
                else:
                    raise Failed(f"librdkafka reports {error} at offset {offset} of partition {partition}")
        return records
    finally:
        consumer.close()


READERS = {"Java": read_with_java, "librdkafka": read_with_librdkafka}
