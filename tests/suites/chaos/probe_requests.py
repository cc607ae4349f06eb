"""Requests to one chosen broker. A client library would choose the broker itself, and hide errors behind retries."""

import struct
from typing import NamedTuple

from tests.harness.isolated.network import address
from tests.harness.isolated.nodes import KAFKA
from tests.harness.wire import Response, string
from tests.suites.chaos.protocol import _ask

METADATA, OFFSET_COMMIT, INIT_PRODUCER_ID = 3, 8, 22

Partition = tuple[str, int]


class PartitionState(NamedTuple):
    leader: int
    replicas: list[int]
    isr: list[int]


def send(broker: int, api: int, version: int, body: bytes) -> Response:
    """Returns the response after its correlation ID. Raises OSError if the broker cannot be reached."""
    return Response(_ask(address(broker), KAFKA, struct.pack(">hhih", api, version, 7, -1) + body)[4:])


def metadata(broker: int) -> dict[Partition, PartitionState]:
    """Returns every partition as this broker knows it, including those of internal topics."""
    response = send(broker, METADATA, 1, struct.pack(">i", -1))
    _brokers = response.array(lambda: (response.int32(), response.string(), response.int32(), response.string()))
    _controller = response.int32()
    partitions = {}
    for _ in range(response.int32()):
        _error, topic, _is_internal = response.int16(), response.string(), response.take(1)
        for _ in range(response.int32()):
            _error, index, leader = response.int16(), response.int32(), response.int32()
            replicas, isr = response.array(response.int32), response.array(response.int32)
            partitions[topic, index] = PartitionState(leader, replicas, isr)
    return partitions


def commit_offset(broker: int, group: str, topic: str) -> int:
    """Commits offset 0 of a topic's first partition for a group without members, and returns the error code."""
    member = string(group) + struct.pack(">i", -1) + string("")
    offsets = struct.pack(">i", 1) + string(topic) + struct.pack(">iiq", 1, 0, 0) + string("")
    response = send(broker, OFFSET_COMMIT, 5, member + offsets)
    _throttle, _topics, _topic = response.int32(), response.int32(), response.string()
    _partitions, _index = response.int32(), response.int32()
    return response.int16()


def init_producer_id(broker: int, transactional_id: str) -> int:
    """Bumps the epoch of a transactional ID, and returns the error code."""
    response = send(broker, INIT_PRODUCER_ID, 1, string(transactional_id) + struct.pack(">i", 60_000))
    _throttle = response.int32()
    return response.int16()
