"""Mock brokers that serve the metadata of a very large cluster, each on its own loopback port.

They store no records, and support one version of each API that the read-only tools need.
"""

import asyncio
import enum
import functools
import io
import random
import socket
import struct
import time
from collections.abc import Iterable

RACKS = 3
PARTITIONS_PER_TOPIC = 50
END_OFFSET = 1_000
HOST = "127.0.0.1"
UNKNOWN_TOPIC_OR_PARTITION = 3
NOT_COORDINATOR = 16
UNSUPPORTED_VERSION = 35
SECURITY_DISABLED = 54
ALL_OPERATIONS = 0x1FF8
NO_TAGS = COMPACT_NULL = b"\0"
NULL = b"\xff\xff"


class State(enum.Enum):
    HEALTHY = "healthy"
    RACK_FENCED = "a rack is fenced"
    NO_CONTROLLER = "no controller"


def pack(layout: str, *values: int) -> bytes:
    return struct.pack(f">{layout}", *values)


def varint(value: int) -> bytes:
    return bytes([value]) if value < 0x80 else bytes([value & 0x7F | 0x80]) + varint(value >> 7)


def text(value: str) -> bytes:
    return pack("h", len(value)) + value.encode()


def compact_text(value: str) -> bytes:
    return varint(len(value) + 1) + value.encode()


def array(items: Iterable[bytes]) -> bytes:
    listed = list(items)
    return pack("i", len(listed)) + b"".join(listed)


def compact_structs(items: Iterable[bytes]) -> bytes:
    listed = [item + NO_TAGS for item in items]
    return varint(len(listed) + 1) + b"".join(listed)


def ids(values: list[int]) -> bytes:
    return pack(f"i{len(values)}i", len(values), *values)


class Request(io.BytesIO):
    def number(self, size: int) -> int:
        return int.from_bytes(self.read(size), signed=True)

    def text(self) -> str:
        return self.read(max(self.number(2), 0)).decode()

    def items(self) -> range:
        return range(self.number(4))


class MockCluster:
    """Each partition has one replica per rack. The last 3% of the brokers are new, and have none."""

    def __init__(self, listeners: list[socket.socket], partitions: int, state: State) -> None:
        self.listeners, self.state = listeners, state
        self.fenced = set(range(1, len(listeners), RACKS) if state is State.RACK_FENCED else [])
        used, rng = len(listeners) * 97 // 100, random.Random(1)
        self.topics: dict[str, bytes] = {}
        self.sizes: list[dict[str, list[bytes]]] = [{} for _ in listeners]
        for number in range(partitions // PARTITIONS_PER_TOPIC):
            name, described = f"topic-{number}", []
            for index in range(PARTITIONS_PER_TOPIC):
                replicas = [rng.randrange((number + index + rack) % RACKS, used, RACKS) for rack in range(RACKS)]
                isr = [node for node in replicas if node not in self.fenced]
                described.append(pack("hii", 0, index, isr[0]) + ids(replicas) + ids(isr))
                for node in replicas:
                    self.sizes[node].setdefault(name, []).append(pack("iqqb", index, 1 << (20 + number % 12), 0, 0))
            self.topics[name] = pack("h", 0) + text(name) + b"\0" + array(described)
        self.ports = [listener.getsockname()[1] for listener in listeners]
        live = [(node, port) for node, port in enumerate(self.ports) if node not in self.fenced]
        self.brokers = array(
            pack("i", n) + text(HOST) + pack("i", port) + text(f"rack-{n % RACKS}") for n, port in live
        )
        # By API key: the version, whether it is flexible, and the handler.
        self.apis = {
            2: (2, False, self.list_offsets),
            3: (4, False, self.metadata),
            15: (0, False, self.describe_groups),
            16: (0, False, lambda *_: pack("h", 0) + array([])),
            18: (0, False, self.api_versions),
            29: (1, False, lambda *_: pack("ih", 0, SECURITY_DISABLED) + NULL + array([])),
            32: (1, False, self.describe_configs),
            35: (4, True, self.describe_log_dirs),
            46: (0, True, lambda *_: pack("ih", 0, 0) + COMPACT_NULL + compact_structs([])),
            55: (1, True, self.describe_quorum),
            60: (2, True, self.describe_cluster),
        }
        # One process stands in for all brokers, so it must not spend time on a request that it has seen.
        self.responses: dict[tuple[int, int, bytes], bytes] = {}

    def api_versions(self, node: int, request: Request) -> bytes:
        # Only the unsupported versions have a body.
        error = UNSUPPORTED_VERSION if request.read() else 0
        return pack("h", error) + array(pack("hhh", key, api[0], api[0]) for key, api in self.apis.items())

    def metadata(self, node: int, request: Request) -> bytes:
        count = request.number(4)
        names = list(self.topics) if count < 0 else [request.text() for _ in range(count)]
        unknown = pack("h", UNKNOWN_TOPIC_OR_PARTITION)
        topics = (self.topics.get(name) or unknown + text(name) + b"\0" + array([]) for name in names)
        return pack("i", 0) + self.brokers + text("mock") + pack("i", 0) + array(topics)

    def list_offsets(self, node: int, request: Request) -> bytes:
        request.read(5)
        found = pack("hqq", 0, -1, END_OFFSET)
        return pack("i", 0) + array(
            text(request.text()) + array(request.read(12)[:4] + found for _ in request.items()) for _ in request.items()
        )

    def describe_groups(self, node: int, request: Request) -> bytes:
        empty = text("") * 3 + array([])
        return array(pack("h", NOT_COORDINATOR) + text(request.text()) + empty for _ in request.items())

    def describe_configs(self, node: int, request: Request) -> bytes:
        defaults = {"min.insync.replicas": "2", "cleanup.policy": "delete"}
        configs = array(text(name) + text(value) + pack("bbbi", 0, 5, 0, 0) for name, value in defaults.items())
        results = []
        for _ in request.items():
            results.append(pack("h", 0) + NULL + request.read(1) + text(request.text()) + configs)
            for _ in request.items():
                request.text()
        return pack("i", 0) + array(results)

    def describe_log_dirs(self, node: int, request: Request) -> bytes:
        topics = compact_structs(
            compact_text(name) + compact_structs(sizes) for name, sizes in self.sizes[node].items()
        )
        directory = pack("h", 0) + compact_text("/data") + topics + pack("qq", 4 << 40, 3 << 40)
        return pack("ih", 0, 0) + compact_structs([directory])

    def describe_quorum(self, node: int, request: Request) -> bytes:
        now = int(time.time() * 1e3)
        voters = compact_structs(pack("iqqq", voter, END_OFFSET, now, now) for voter in (100_000, 100_001, 100_002))
        partition = pack("ihiiq", 0, 0, 100_000, 1, END_OFFSET) + voters + compact_structs([])
        return pack("h", 0) + compact_structs([compact_text("__cluster_metadata") + compact_structs([partition])])

    def describe_cluster(self, node: int, request: Request) -> bytes:
        brokers = compact_structs(
            pack("i", n)
            + compact_text(HOST)
            + pack("i", port)
            + compact_text(f"rack-{n % RACKS}")
            + pack("b", n in self.fenced)
            for n, port in enumerate(self.ports)
        )
        header = pack("ih", 0, 0) + COMPACT_NULL + b"\1" + compact_text("mock") + pack("i", 0)
        return header + brokers + pack("i", ALL_OPERATIONS)

    async def serve_connection(self, node: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while True:
                request = Request(await reader.readexactly(int.from_bytes(await reader.readexactly(4))))
                key, _, correlation_id, _ = request.number(2), request.number(2), request.read(4), request.text()
                (_, is_flexible, handler), body = self.apis[key], request.read()
                if handler == self.describe_quorum and self.state is State.NO_CONTROLLER:
                    # A broker holds this request while the quorum has no leader.
                    await reader.read()
                    continue
                if (node, key, body) not in self.responses:
                    tags = NO_TAGS if is_flexible else b""
                    self.responses[node, key, body] = tags + handler(node, Request(body)) + tags
                response = self.responses[node, key, body]
                writer.write(pack("i", 4 + len(response)) + correlation_id + response)
        except (asyncio.IncompleteReadError, ConnectionError):
            writer.close()

    async def serve(self) -> None:
        """Serves until the process ends."""
        for node, listener in enumerate(self.listeners):
            await asyncio.start_server(functools.partial(self.serve_connection, node), sock=listener)
        await asyncio.Event().wait()
