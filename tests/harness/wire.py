"""Sends a Metadata request, to learn whether a broker serves clients and which brokers and topics it knows."""

import io
import socket
import struct
from dataclasses import dataclass

METADATA, SASL_HANDSHAKE, SASL_AUTHENTICATE = 3, 17, 36


@dataclass(frozen=True)
class Metadata:
    brokers: frozenset[int]
    cluster_id: str
    controller: int
    topics: frozenset[str]


def metadata(port: int, user: str | None) -> Metadata:
    """Raises `OSError` if the broker does not serve clients."""
    with socket.create_connection(("127.0.0.1", port), timeout=5) as connection:
        if user is not None:
            token = f"\0{user}\0{user}".encode()
            request(connection, SASL_HANDSHAKE, 1, struct.pack(">h5s", 5, b"PLAIN"))
            response = request(connection, SASL_AUTHENTICATE, 0, struct.pack(">i", len(token)) + token)
            if error := integer(response, 2):
                raise ConnectionError(f"authentication as {user} failed with error code {error}")
        response = request(connection, METADATA, 4, struct.pack(">i?", -1, False))
    _throttle_ms = integer(response, 4)
    brokers = set()
    for _ in range(integer(response, 4)):
        brokers.add(integer(response, 4))
        _host, _port, _rack = string(response), integer(response, 4), string(response)
    cluster_id, controller = string(response), integer(response, 4)
    topics = frozenset(topic_name(response) for _ in range(integer(response, 4)))
    return Metadata(frozenset(brokers), cluster_id, controller, topics)


def topic_name(response: io.BytesIO) -> str:
    """Reads a topic's entry, and skips its partitions."""
    _error, name, _is_internal = integer(response, 2), string(response), integer(response, 1)
    for _ in range(integer(response, 4)):
        _error, _index, _leader = integer(response, 2), integer(response, 4), integer(response, 4)
        for _replicas_then_isr in range(2):
            response.read(4 * integer(response, 4))
    return name


def request(connection: socket.socket, api_key: int, version: int, body: bytes) -> io.BytesIO:
    message = struct.pack(">hhih8s", api_key, version, 1, 8, b"launcher") + body
    connection.sendall(struct.pack(">i", len(message)) + message)
    with connection.makefile("rb") as stream:
        size = int.from_bytes(stream.read(4))
        response = stream.read(size)
    if size == 0 or len(response) < size:
        raise ConnectionError("the broker closed the connection")
    return io.BytesIO(response[4:])


def integer(response: io.BytesIO, size: int) -> int:
    return int.from_bytes(response.read(size), signed=True)


def string(response: io.BytesIO) -> str:
    return response.read(max(integer(response, 2), 0)).decode()
