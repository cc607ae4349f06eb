"""Fills a broker with many topics and groups, and keeps some of the groups busy."""

import json
import socket
import struct
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from benches.compare.support import brokers
from benches.compare.support.progress import say
from tests.harness import wire

PRODUCE, OFFSET_COMMIT = 0, 8
# Partitions of a topic. Each group reads one topic.
WIDE = 20
# Partitions that a broker makes for one request, at most.
AT_ONCE = 8_000
# The records that each partition has at the start. No group ever consumes them all.
BACKLOG = 3


def commit(sock: socket.socket, group: str, topic: str, offset: int = 0) -> bool:
    """Commits an offset for all partitions of a topic. Returns whether the commit succeeded."""
    partitions = b"".join(struct.pack(">iqh", index, offset, -1) for index in range(WIDE))
    body = wire.string(group) + struct.pack(">i", -1) + wire.string("") + struct.pack(">qi", -1, 1)
    answer = wire.exchange(sock, OFFSET_COMMIT, 2, body + wire.string(topic) + struct.pack(">i", WIDE) + partitions)
    return answer.endswith(struct.pack(">h", 0))


def create_offsets_topic(broker: brokers.Broker, topic: str, group: str = "first") -> None:
    """Commits for one group with a client that waits until the broker has created `__consumer_offsets`."""
    undo = f"{broker.directory}/{group}-{topic}.undo"
    broker.tool("groups", "reset-offsets", group, "--topic", topic, "--to-earliest", "--create", "--execute", "--backup", undo)


def fill(broker: brokers.Broker, partitions: int, groups: int) -> list[str]:
    """Creates the topics and the groups, and returns the names of the topics."""
    for at in range(0, partitions, AT_ONCE):
        count = min(AT_ONCE, partitions - at)
        topics = ["--topics", count // WIDE, "--prefix", f"wide-{at}-", "--keep"]
        broker.tool(
            "bench", "partitions", count, *topics, "--hold", "1s", "--broker-pid", broker.pid, "--timeout", "5m"
        )
    names = json.loads(broker.tool("topics", "list", "-o", "json"))["data"]
    wide = [topic["name"] for topic in names if topic["name"].startswith("wide-")]
    say(f"{partitions} partitions in {len(wide)} topics")
    create_offsets_topic(broker, wide[0])
    with wire.connect(broker.address) as sock:
        for number in range(groups):
            if not commit(sock, f"group-{number}", wide[number % len(wide)]):
                raise RuntimeError(f"the offsets of group-{number} were refused")
    say(f"{groups} groups")
    return wide


def record_batch() -> bytes:
    """Returns a batch with one record that has no key and a value of 50 bytes."""
    record = bytes([0, 0, 0, 1, 50 * 2]) + b"x" * 50 + b"\0"
    now = int(time.time() * 1000)
    body = struct.pack(">hiqqqhii", 0, 0, now, now, -1, -1, -1, 1) + bytes([len(record) * 2]) + record
    return struct.pack(">qiibI", 0, len(body) + 9, -1, 2, wire.crc32c(body)) + body


def produce(sock: socket.socket, topics: list[str]) -> None:
    """Appends a record to every partition of the topics."""
    batch = record_batch()
    partitions = b"".join(struct.pack(">ii", index, len(batch)) + batch for index in range(WIDE))
    for topic in topics:
        head = struct.pack(">hhii", -1, 1, 30_000, 1) + wire.string(topic) + struct.pack(">i", WIDE)
        response = wire.exchange(sock, PRODUCE, 3, head + partitions)
        if error := struct.unpack_from(">h", response, 4 + len(wire.string(topic)) + 8)[0]:
            raise RuntimeError(f"producing to {topic} failed with error code {error}")


def produce_to(address: str, topic: str, partitions: list[int]) -> dict[int, int]:
    """Sends a record to each partition with acks=all, and returns the offsets of those that were acknowledged."""
    batch = record_batch()
    request = struct.pack(">hhii", -1, -1, 30_000, 1) + wire.string(topic) + struct.pack(">i", len(partitions))
    request += b"".join(struct.pack(">ii", index, len(batch)) + batch for index in partitions)
    with suppress(OSError), wire.connect(address) as connection:
        response = wire.Response(wire.exchange(connection, PRODUCE, 3, request))
        _topics, _name = response.int32(), response.string()
        results = response.array(lambda: struct.unpack(">ihqq", response.take(22)))
        return {index: offset for index, error, offset, _append_time in results if error == 0}
    return {}


class Traffic:
    """Gives every group a lag, and lets some groups advance as fast as their topics grow."""

    def __init__(self, sock: socket.socket, topics: list[str], active_groups: int) -> None:
        self.sock, self.topics, self.active_groups, self.offset = sock, topics, active_groups, 0
        for _ in range(BACKLOG):
            produce(sock, topics)

    def advance(self) -> None:
        self.offset += 1
        produce(self.sock, self.topics[: self.active_groups])
        for number in range(self.active_groups):
            if not commit(self.sock, f"group-{number}", self.topics[number % len(self.topics)], self.offset):
                raise RuntimeError(f"the commit of group-{number} failed")


@contextmanager
def again_and_again(what: Callable[[], object], every: float) -> Iterator[None]:
    """Does something meanwhile."""
    ends = threading.Event()

    def work() -> None:
        while not ends.wait(every):
            what()

    thread = threading.Thread(target=work)
    thread.start()
    try:
        yield
    finally:
        ends.set()
        thread.join()
