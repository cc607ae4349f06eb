"""Many healthy groups that fill `__consumer_offsets`, at the cost of a few connections."""

import socket
import struct
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Self

from . import wire
from .cluster import Cluster
from .commands import run
from .configs import SUPER_USER
from .waits import wait_until

OFFSET_COMMIT, FIND_COORDINATOR = 8, 10
TOPIC = "busy"
GROUPS = [f"busy-{number}" for number in range(200)]
PARTITIONS = 20
# A lag of one record could be a transaction marker.
LAG = 2
# A commit waits for its replication, so one connection could not keep the pace.
THREADS = 20
# The most commits that a run of `health` reads in release 0.6.0.
HISTORY_BUDGET = 200_000
# Kafka's default, which decides how many groups share a partition.
BROKER_CONFIGS = {"offsets.topic.num.partitions": "50"}


class Committer:
    """Commits without a membership, as consumers that use `assign()` do."""

    def __init__(self, cluster: Cluster, groups: list[str]) -> None:
        self._cluster, self._groups = cluster, groups
        self._coordinators: dict[str, str] = {}
        self._connections: dict[str, socket.socket] = {}

    def close(self) -> None:
        for connection in self._connections.values():
            connection.close()
        self._connections.clear()

    def commit(self, offset: int) -> int:
        """Returns the number of groups that have committed. The others find their coordinator in the next round."""
        committed = 0
        for group in self._groups:
            try:
                self._commit(group, offset)
                committed += 1
            except OSError:
                self._coordinators.pop(group, None)
        return committed

    def _commit(self, group: str, offset: int) -> None:
        if group not in self._coordinators:
            self._coordinators[group] = self._find_coordinator(group)

        no_member = struct.pack(">i", -1) + wire.string("")
        topic = struct.pack(">qi", -1, 1) + wire.string(TOPIC) + struct.pack(">i", PARTITIONS)
        partitions = b"".join(struct.pack(">iqh", index, offset, -1) for index in range(PARTITIONS))
        request = wire.string(group) + no_member + topic + partitions
        response = self._exchange(self._coordinators[group], OFFSET_COMMIT, 2, request)
        if error := wire.Response(response[-2:]).int16():
            raise ConnectionError(f"the commit of {group} failed with error code {error}")

    def _find_coordinator(self, group: str) -> str:
        address = self._cluster.brokers[0].address
        response = wire.Response(self._exchange(address, FIND_COORDINATOR, 0, wire.string(group)))
        if error := response.int16():
            raise ConnectionError(f"finding the coordinator of {group} failed with error code {error}")
        return self._cluster.nodes[response.int32()].address

    def _exchange(self, address: str, api_key: int, version: int, body: bytes) -> bytes:
        if address not in self._connections:
            self._connections[address] = connect(self._cluster, address)
        try:
            return wire.exchange(self._connections[address], api_key, version, body)
        except OSError:
            self._connections.pop(address).close()
            raise


class BusyGroups:
    """200 groups that keep up with one topic on broker 1, and commit all of its partitions every `interval` seconds.

    `commits` counts the records that they have written to `__consumer_offsets`.
    """

    def __init__(self, logbus: str, cluster: Cluster, interval: float) -> None:
        self.commits = 0
        self._logbus, self._cluster, self._interval = logbus, cluster, interval
        self._committers = [Committer(cluster, GROUPS[index::THREADS]) for index in range(THREADS)]
        self._pool = ThreadPoolExecutor(THREADS + 1)
        self._done = threading.Event()

    def __enter__(self) -> Self:
        assignment = ",".join(["1"] * PARTITIONS)
        run(self._logbus, "topics", "create", TOPIC, "--assignment", assignment, *self._cluster.connection())
        wait_until("the busy groups' topic has leaders", lambda: self._cluster.metadata().has_leaders(TOPIC))
        wait_until("every busy group has committed", lambda: self._commit(0) == len(GROUPS), pause=1)
        self._running = self._pool.submit(self._run)
        return self

    def __exit__(self, *_: object) -> None:
        self._done.set()
        try:
            self._running.result()
        finally:
            self._pool.shutdown()
            for committer in self._committers:
                committer.close()

    def _commit(self, offset: int) -> int:
        groups = sum(self._pool.map(lambda committer: committer.commit(offset), self._committers))
        self.commits += groups * PARTITIONS
        return groups

    def _run(self) -> None:
        end = 0
        with connect(self._cluster, self._cluster.brokers[0].address) as connection:
            while not self._done.is_set():
                started = time.monotonic()
                produce(connection)
                end += 1
                self._commit(max(0, end - LAG))
                self._done.wait(started + self._interval - time.monotonic())


def produce(connection: socket.socket) -> None:
    """Appends one record to every partition."""
    batch = wire.empty_record_batch()
    topic = struct.pack(">hhii", -1, 1, 60_000, 1) + wire.string(TOPIC) + struct.pack(">i", PARTITIONS)
    partitions = b"".join(struct.pack(">ii", index, len(batch)) + batch for index in range(PARTITIONS))
    response = wire.Response(wire.exchange(connection, wire.PRODUCE, 3, topic + partitions))

    _topics, _name = response.int32(), response.string()
    for index, error, _offset, _append_time in response.array(lambda: struct.unpack(">ihqq", response.take(22))):
        if error:
            raise ConnectionError(f"producing to {TOPIC}-{index} failed with error code {error}")


def connect(cluster: Cluster, address: str) -> socket.socket:
    return wire.connect(address, user=SUPER_USER if cluster.users else None)
