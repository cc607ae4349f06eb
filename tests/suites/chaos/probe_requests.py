"""Requests to one chosen broker. A client library would choose the broker itself, and hide errors behind retries."""

import struct
from collections.abc import Callable
from typing import NamedTuple, TypeVar

from network import address
from nodes import KAFKA
from protocol import _ask, _text

METADATA, OFFSET_COMMIT, INIT_PRODUCER_ID = 3, 8, 22

T = TypeVar("T")
Partition = tuple[str, int]


class PartitionState(NamedTuple):
    leader: int
    replicas: list[int]
    isr: list[int]


class Response:
    """Reads the fields of a response in order."""

    def __init__(self, data: bytes) -> None:
        self._data, self._position = data, 0

    def take(self, size: int) -> bytes:
        self._position += size
        return self._data[self._position - size : self._position]

    def int16(self) -> int:
        return int.from_bytes(self.take(2), "big", signed=True)

    def int32(self) -> int:
        return int.from_bytes(self.take(4), "big", signed=True)

    def string(self) -> str:
        return self.take(max(0, self.int16())).decode()

    def array(self, element: Callable[[], T]) -> list[T]:
        return [element() for _ in range(self.int32())]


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
    member = _text(group) + struct.pack(">i", -1) + _text("")
    offsets = struct.pack(">i", 1) + _text(topic) + struct.pack(">iiq", 1, 0, 0) + _text("")
    response = send(broker, OFFSET_COMMIT, 5, member + offsets)
    _throttle, _topics, _topic = response.int32(), response.int32(), response.string()
    _partitions, _index = response.int32(), response.int32()
    return response.int16()


def init_producer_id(broker: int, transactional_id: str) -> int:
    """Bumps the epoch of a transactional ID, and returns the error code."""
    response = send(broker, INIT_PRODUCER_ID, 1, _text(transactional_id) + struct.pack(">i", 60_000))
    _throttle = response.int32()
    return response.int16()
