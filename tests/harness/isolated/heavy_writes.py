"""A burst of large writes with acks=all, which is more than a broker's budget for requests.

    with HeavyWrites(topic, {leader: partition}) as load:
        ...
        assert load.wait(seconds=25)
    assert load.took_effect

Start it just after a follower has vanished. The writes then wait for that follower, like those that pile up on a busy
cluster. The setting `heavy-writes` gives the nodes a small budget, so a few MB stand in for a high rate.
"""

import contextlib
import socket
import struct
import time
from collections.abc import Mapping
from concurrent import futures
from typing import NamedTuple, Self

from crc32c import crc32c

from .. import wire
from .network import address
from .nodes import KAFKA
from .site import SMALL_BUDGET_BYTES

VALUE_BYTES = 512 << 10
# Longer than any test waits, so that no stall ends because the writes time out.
TIMEOUT_SECONDS = 120
# A write that takes this long counts as one that has waited.
MIN_WAIT_SECONDS = 1


class Outcome(NamedTuple):
    # None if the connection ended without a response.
    error: int | None
    seconds: float


class HeavyWrites:
    """Sends one and a half times the budget to each leader. Each write has its own connection, and is not retried."""

    def __init__(self, topic: str, partitions: Mapping[int, int], budget_bytes: int = SMALL_BUDGET_BYTES) -> None:
        """`partitions` has one partition of the topic for each leader."""
        self._topic = topic
        self._partitions = partitions
        self._budget_bytes = budget_bytes
        self._writes_per_leader = 3 * budget_bytes // (2 * VALUE_BYTES)
        self._pool = futures.ThreadPoolExecutor(len(partitions) * self._writes_per_leader)
        self._connections: list[socket.socket] = []
        self._writes: dict[int, list[futures.Future[Outcome]]] = {leader: [] for leader in partitions}

    def __enter__(self) -> Self:
        for leader, partition in self._partitions.items():
            request = produce_request(self._topic, partition, VALUE_BYTES)

            for _ in range(self._writes_per_leader):
                connection = wire.connect(f"{address(leader)}:{KAFKA}", TIMEOUT_SECONDS)
                self._connections.append(connection)
                self._writes[leader].append(self._pool.submit(produce, connection, request))
        return self

    def __exit__(self, *_: object) -> None:
        for connection in self._connections:
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)
        self._pool.shutdown()

        for connection in self._connections:
            connection.close()

    def wait(self, seconds: float) -> bool:
        """Returns whether every write gets a response in time."""
        done, pending = futures.wait([write for writes in self._writes.values() for write in writes], seconds)
        return not pending and all(write.result().error is not None for write in done)

    @property
    def took_effect(self) -> bool:
        """Whether more than the budget has waited at each leader. Read it after the block."""

        def waiting_bytes(leader: int) -> int:
            return VALUE_BYTES * sum(write.result().seconds >= MIN_WAIT_SECONDS for write in self._writes[leader])

        return all(waiting_bytes(leader) > self._budget_bytes for leader in self._partitions)


def produce_request(topic: str, partition: int, value_bytes: int) -> bytes:
    """Returns the body of a request that writes one record with acks=all."""
    batch = _batch(value_bytes)
    head = struct.pack(">hhii", -1, -1, 1000 * TIMEOUT_SECONDS, 1) + wire.string(topic)
    return head + struct.pack(">iii", 1, partition, len(batch)) + batch


def produce(connection: socket.socket, request: bytes) -> Outcome:
    began = time.monotonic()
    try:
        response = wire.Response(wire.exchange(connection, wire.PRODUCE, 7, request))
    except OSError:
        return Outcome(None, time.monotonic() - began)

    _topics, _name, _partitions, _index = response.int32(), response.string(), response.int32(), response.int32()
    return Outcome(response.int16(), time.monotonic() - began)


def _varint(number: int) -> bytes:
    """Encodes a number that is not negative."""
    rest = number << 1
    encoded = b""
    while rest >= 0x80:
        encoded += bytes([rest & 0x7F | 0x80])
        rest >>= 7
    return encoded + bytes([rest])


def _batch(value_bytes: int) -> bytes:
    # The record has no attributes or deltas, a null key, and no headers.
    record = bytes([0, 0, 0, 1]) + _varint(value_bytes) + bytes(value_bytes) + b"\0"
    now = time.time_ns() // 10**6
    checked = struct.pack(">hiqqqhii", 0, 0, now, now, -1, -1, -1, 1) + _varint(len(record)) + record
    return struct.pack(">qiibI", 0, len(checked) + 9, -1, 2, crc32c(checked)) + checked
