"""Decodes the records of `__remote_log_metadata`, without any of the broker's code."""

import io
import struct
import uuid
from typing import Any

from kafka.partitioner.default import murmur2

from tests.suites.tiering.raw_client import Client, Failed, Partition, batches, expect_success

TOPIC = "__remote_log_metadata"
TYPES = ("segment", "update", "partition delete")
SEGMENT_STATES = ("COPY_STARTED", "COPY_FINISHED", "DELETE_STARTED", "DELETE_FINISHED")
PARTITION_STATES = ("DELETE_MARKED", "DELETE_STARTED", "DELETE_FINISHED")


class Reader(io.BytesIO):
    """Reads the types of a flexible message."""

    def integer(self, size: int) -> int:
        return int.from_bytes(self.read(size), signed=True)

    def varint(self) -> int:
        byte = self.read(1)[0]
        return byte if byte < 0x80 else byte & 0x7F | self.varint() << 7

    def nullable_hex(self) -> str | None:
        return self.read(size - 1).hex() if (size := self.varint()) else None

    def tags(self) -> dict[str, str]:
        return {str(self.varint()): self.read(self.varint()).hex() for _ in range(self.varint())}

    def end_struct(self) -> None:
        if tags := self.tags():
            raise Failed(f"a nested structure in {TOPIC} has the unknown tags {tags}")


def decode(value: bytes) -> dict[str, Any]:
    data = Reader(value)
    frame, kind, version = data.varint(), data.varint(), data.varint()
    event: dict[str, Any] = {"type": TYPES[kind], "versions": [frame, version]}
    event |= {"topic": data.read(data.varint() - 1).decode(), "topic_id": uuid.UUID(bytes=data.read(16))}
    event["partition"] = data.integer(4)
    data.end_struct()
    if kind != 2:
        event["segment_id"] = data.read(16)
        data.end_struct()
    if kind == 0:
        event |= {"start": data.integer(8), "end": data.integer(8), "broker": data.integer(4)}
        event |= {"max_timestamp": data.integer(8), "event_time": data.integer(8), "epochs": []}
        for _ in range(data.varint() - 1):
            event["epochs"].append([data.integer(4), data.integer(8)])
            data.end_struct()
        event["size"] = data.integer(4)
    else:
        event |= {"broker": data.integer(4), "event_time": data.integer(8)}
    if kind != 2:
        event["custom"] = data.nullable_hex()
    event["state"] = (PARTITION_STATES if kind == 2 else SEGMENT_STATES)[data.integer(1)]
    event["tags"] = data.tags()
    if data.read():
        raise Failed(f"a record of {TOPIC} has bytes after its last field: {value.hex()}")
    return event


def partition_for(topic_id: uuid.UUID, partition: int, count: int) -> int:
    """Returns the metadata partition of a user partition, as `RemoteLogMetadataTopicPartitioner` does."""
    high, low = struct.unpack(">QQ", topic_id.bytes)
    code = 1
    for part in (low ^ low >> 32, high ^ high >> 32, partition):
        code = (31 * code + part) & 0xFFFFFFFF
    return int(murmur2(code.to_bytes(4)) & 0x7FFFFFFF) % count


def events_of(client: Client, user: Partition) -> list[dict[str, Any]]:
    """Returns the events in the metadata partition where those of `user` belong, in order."""
    described = client.describe(TOPIC)
    if not described.partitions:
        return []
    source = Partition(client, TOPIC, partition_for(user.topic_id, user.index, len(described.partitions)))
    events, position = [], 0
    while True:
        fetched = expect_success(f"fetching {TOPIC}", lambda at=position: source.fetch(at))  # type: ignore[misc]
        for batch in batches(fetched):
            position = batch.next_offset
            for record in batch:
                events.append(decode(record.value) | {"key": record.key and record.key.hex()})
        if position >= fetched.high_watermark:
            return [e for e in events if (e["topic_id"], e["partition"]) == (user.topic_id, user.index)]
